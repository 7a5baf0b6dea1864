package local

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/internal/hosts/docker"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/restore"
)

// describeUnusedData returns that the configured data dir has writes which the container has left behind, as after a
// change of its mounts; or "". now are the container's present settings.
func (d dockerContainer) describeUnusedData(ctx context.Context, volumes docker.Volumes, now *restore.Flags) string {
	mayBeUsed := volumes.Contains(d.data) && (now.DataDir == "" || disk.IsSameFile(now.DataDir, d.data))
	if mayBeUsed {
		return ""
	}
	if running, _ := d.processes(); len(running) > 0 { // the configuration names the wrong container or directory
		return ""
	}
	old := readLogOf(ctx, d.member, 0).Log
	if old == nil || old.Change == 0 || d.hasLastChange(ctx, now, old) {
		return ""
	}
	return fmt.Sprintf("container %s no longer uses %s, and the last writes in that directory were not found in the "+
		"container", d.name, d.data)
}

// hasLastChange reports whether the container's present data continues another raft log, as a complete copy does.
func (d dockerContainer) hasLastChange(ctx context.Context, now *restore.Flags, old *restore.RaftLog) bool {
	if now.DataDir == "" {
		return false
	}
	moved := d.member
	moved.DataDir, moved.WALDir = now.DataDir, now.WALDir
	s := readLogOf(ctx, moved, old.Change)
	if s.EntrySum != nil {
		return *s.EntrySum == old.ChangeSum
	}
	return s.Log != nil && s.Log.Index > old.Change // etcd has removed that part of its log since
}

// readLogOf returns a state with only the raft log of a member, and the checksum of an entry unless that is 0. Both are
// nil if they cannot be read.
func readLogOf(ctx context.Context, m restore.Member, entry uint64) (s restore.State) {
	p, err := newMemberDirs(m, "")
	if err != nil || p.inspectLog(ctx, restore.InspectRequest{Entry: entry}, &s) != nil {
		return restore.State{}
	}
	return s
}
