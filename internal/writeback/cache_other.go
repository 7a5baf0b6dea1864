//go:build !linux

package writeback

import "os"

// DropCache does nothing on this system.
func DropCache(*os.File, int64) {}
