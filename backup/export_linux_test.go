package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcdtest"
)

// cachedBytes returns how much of the first size bytes of a file is in the kernel's cache.
func cachedBytes(t *testing.T, f *os.File, size int64) int64 {
	t.Helper()
	var stat unix.Cachestat_t
	if err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Len: uint64(size)}, &stat, 0); err != nil {
		t.Skipf("this kernel does not report its cache: %v", err)
	}
	return int64(stat.Cache) * int64(os.Getpagesize())
}

// skipUnlessCacheDrops skips a test if the files in dir always stay in memory.
func skipUnlessCacheDrops(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, "probe")
	if err := os.WriteFile(path, make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// Not writeback.DropCache, because a fault in it would then skip the test.
	if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	if cachedBytes(t, f, 1<<20) > 0 {
		t.Skipf("files in %s stay in the cache", dir)
	}
}

// openUnnamed opens the file in dir that this process is writing.
func openUnnamed(t *testing.T, dir string) *os.File {
	t.Helper()
	links, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	for _, link := range links {
		if target, _ := os.Readlink(link); strings.HasPrefix(target, dir+"/") {
			if f, err := os.Open(link); err == nil {
				return f
			}
		}
	}
	t.Fatalf("no file in %s is open", dir)
	return nil
}

// TestExportLeavesTheCacheWhileItArrives fails unless the check reads the file before it is complete, and the synced
// part then leaves the kernel's cache.
func TestExportLeavesTheCacheWhileItArrives(t *testing.T) {
	dir := t.TempDir()
	skipUnlessCacheDrops(t, dir)
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	admin, value := servers.Client(t), strings.Repeat("v", 1<<20)
	for i := range 110 { // more than one step of package writeback
		etcdtest.Put(t, admin, fmt.Sprint("/large/", i), value)
	}
	b := newBed(t, servers, directory(t), directory(t))
	taken := b.take(t)
	snap := b.listed(t, taken.ID)

	progress := &stages{onStart: func(stage string) {
		if stage != backup.StageCheck { // when it starts, the child does not know yet that the file is complete
			return
		}
		f := openUnnamed(t, dir)
		defer f.Close()
		for deadline := time.Now().Add(time.Minute); cachedBytes(t, f, 32<<20) > 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Error("the start of the file stays in the cache")
				return
			}
		}
	}}
	f, _ := b.fetch(t, taken.Manifest)
	want, wantErr := os.ReadFile(f.Name())
	export := func(name string, progress backup.Progress) {
		path := filepath.Join(dir, name)
		exportErr := backup.Export(t.Context(), snap, path, backup.ExportOptions{Repository: b.repo, Progress: progress})
		got, err := os.ReadFile(path)
		if err := errors.Join(wantErr, exportErr, err); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes that differ from the %d of the backup, %v", name, len(got), len(want), err)
		}
	}
	export("intact", progress)
	replace(t, b.stores[0].Store, "dcs/"+taken.Data.Key, func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
	export("written again from the second store", nil)
}
