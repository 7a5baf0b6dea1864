package bench

import (
	"path/filepath"
	"testing"
)

// compareDataDirs compares writing the data dir of one member from an encrypted backup. restorePeak is the memory that
// a restore of three members has needed, or 0.
func compareDataDirs(b *testing.B, s settings, from backupStore, holds contents, id string,
	restorePeak int64) *comparison {
	b.Helper()
	dir := workDir(b)
	dataDir, snapshot := filepath.Join(dir, "data"), filepath.Join(dir, "snapshot")
	cleanUp := func() {
		removeAll(b, filepath.Join(dir, "*"))
		settle(b)
	}
	cleanUp()

	withRequorum := func() execution {
		defer cleanUp()
		t := newTask(b, from.program, "-q", "restore", "--store", from.dir, "--identity-file", from.identityFile,
			"--spool-dir", from.spool, "--allow-tmpfs-spool", "--data-dir", dataDir)
		t.watch = true
		return t.run(b)
	}
	byHand := func() execution {
		defer cleanUp()
		unpacked := from.decrypt(b, id, snapshot)
		restored := run(b, etcdutl(b), "snapshot", "restore", snapshot, "--data-dir", dataDir)
		return execution{seconds: unpacked.seconds + restored.seconds, cpu: unpacked.cpu + restored.cpu}
	}

	c := &comparison{what: "one data dir", of: holds, oursIs: "restore --data-dir", baseIs: "age, zstd, etcdutl",
		unit: "s"}
	c.compareRuns(s.pairs, withRequorum, byHand)
	if restorePeak > 0 {
		c.remark("%-26s %s", "memory, to a whole restore", number(float64(c.peak)/float64(restorePeak)))
	}
	return c
}
