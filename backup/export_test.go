package backup_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// TestExportOfALargeBackup fails if a file that is synced while it grows differs from the backup, also when the copy in
// the first store turns out to be damaged at its end.
func TestExportOfALargeBackup(t *testing.T) {
	need.Tier(t, need.Nightly)
	dir := t.TempDir()
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	admin, value := servers.Client(t), strings.Repeat("v", 1<<20)
	for i := range 110 { // more than one step of package writeback
		etcdtest.Put(t, admin, fmt.Sprint("/large/", i), value)
	}
	b := newBed(t, servers, directory(t), directory(t))
	taken := b.take(t)
	snap := b.listed(t, taken.ID)

	f, _ := b.fetch(t, taken.Manifest)
	want, wantErr := os.ReadFile(f.Name())
	export := func(name string) {
		path := filepath.Join(dir, name)
		exportErr := backup.Export(t.Context(), snap, path, backup.ExportOptions{Repository: b.repo})
		got, err := os.ReadFile(path)
		if err := errors.Join(wantErr, exportErr, err); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes that differ from the %d of the backup, %v", name, len(got), len(want), err)
		}
	}
	export("intact")
	replace(t, b.stores[0].Store, "dcs/"+taken.Data.Key, func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
	export("written again from the second store")
}
