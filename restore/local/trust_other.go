//go:build unix && !linux

package local

import (
	"context"
	"os"
)

// Without /proc nothing is learned from other processes.

func readUnchecked(int) (process, bool) { return process{}, false }

func (process) isInContainerOfRoot() bool { return false }

func (process) unit() string { return "" }

func (process) serves(context.Context, string) bool { return false }

func (account) openAsUser(string) (*os.File, error) { return nil, errOtherUser }

func hasOtherNamespace(int, string) bool { return false }
