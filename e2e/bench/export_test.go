package bench

import (
	"path/filepath"
	"testing"
)

// compareExports compares reading a backup into a file: with all checks by requorum, or with only those of the tools.
func compareExports(b *testing.B, s settings, from backupStore, holds contents, id string) *comparison {
	b.Helper()
	path := filepath.Join(workDir(b), "snapshot")
	c := &comparison{what: "read a backup", of: holds, oursIs: "requorum export", baseIs: "age -d | zstd -d", unit: "s",
		target: 1.3}
	c.compareRuns(s.pairs, func() execution { return from.export(b, id) }, func() execution {
		settle(b)
		e := from.decrypt(b, id, path)
		remove(b, path)
		return e
	})
	var synced series // an export waits for the disk, and the tools do not
	for range s.pairs {
		settle(b)
		synced = append(synced, from.decrypt(b, id, path).seconds+run(b, "sync", path).seconds)
		remove(b, path)
	}
	c.remark("%-26s %s; ratio %s", "the tools, then sync", synced.text("s"), number(c.ours.median()/synced.median()))
	return c
}

// export writes the database of a backup to a file with requorum, and removes the file.
func (to backupStore) export(b *testing.B, id string) execution {
	b.Helper()
	settle(b)
	path := filepath.Join(filepath.Dir(to.dir), "exported")
	defer remove(b, path)
	t := newTask(b, to.program, "export", "dcs", id, "-q", "--store", "file://"+to.dir,
		"--identity-file", to.identityFile, "-f", path)
	t.watch = true
	return t.run(b)
}

// decrypt writes the database of a backup to path with the plain tools.
func (to backupStore) decrypt(b *testing.B, id, path string) execution {
	b.Helper()
	stored, err := filepath.Glob(filepath.Join(to.dir, "dcs", "snapshots", "*", "*-"+id, "db.zst.age"))
	if err != nil || len(stored) != 1 {
		b.Fatalf("backup %s is stored as %q, %v", id, stored, err)
	}
	return run(b, "bash", "-c", `set -e -o pipefail; age -d -i "$1" "$2" | zstd -q -d >"$3"`, "bash", to.identityFile,
		stored[0], path)
}
