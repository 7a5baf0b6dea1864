package etcdtest

import (
	"os"
	"testing"
)

// MemoryDir is t.TempDir for a simulation that syncs thousands of small files. It is in memory where that is possible.
func MemoryDir(t testing.TB) string {
	dir, err := os.MkdirTemp("/dev/shm", "requorum-test-")
	if err != nil {
		return t.TempDir()
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // a reboot removes the rest
	return dir
}
