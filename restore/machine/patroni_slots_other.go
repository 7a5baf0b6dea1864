//go:build !linux

package machine

import (
	"os"
	"time"
)

// createdAt returns the zero time, which means unknown.
func createdAt(*os.File, string) time.Time { return time.Time{} }
