package local

import (
	"context"
	"fmt"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file finds writes in the configured data dir that etcd has left behind for another directory.

// checkUnusedData finds them after a change of etcd's settings. The forecast of a container has its own check.
func (d *memberDirs) checkUnusedData(ctx context.Context, s *hostapi.State) []hostapi.Problem {
	now := hostapi.Flags{DataDir: s.OtherDir}
	if s.Flags != nil && s.Flags.DataDir != "" && (s.OtherDir == "" || disk.IsSameFile(s.OtherDir, s.Flags.DataDir)) {
		now = *s.Flags
	}
	isUsed := now.DataDir == "" || disk.IsSameFile(now.DataDir, d.data) || len(s.Running) > 0
	if d.member.ServiceProperties().HasDockerVolume || isUsed || !d.hasWritesBesides(ctx, &now) {
		return nil
	}
	return []hostapi.Problem{problem(decide.UnusedDataCheck, "etcd no longer uses %s, and the last writes in that "+
		"directory were not found in its new data dir %s", d.data, now.DataDir)}
}

// describeUnusedData finds them after a change of the container's mounts, or returns "". now are the container's
// present settings.
func (d dockerContainer) describeUnusedData(ctx context.Context, volumes docker.Volumes, now *hostapi.Flags) string {
	mayBeUsed := volumes.Contains(d.data) && (now.DataDir == "" || disk.IsSameFile(now.DataDir, d.data))
	if mayBeUsed {
		return ""
	}
	if running, _ := d.processes(); len(running) > 0 { // the configuration names the wrong container or directory
		return ""
	}
	if !d.hasWritesBesides(ctx, now) {
		return ""
	}
	return fmt.Sprintf("container %s no longer uses %s, and the last writes in that directory were not found in the "+
		"container", d.name, d.data)
}

// hasWritesBesides reports whether the configured data dir has a write that the directories in now lack. A complete
// copy continues its raft log.
func (d *memberDirs) hasWritesBesides(ctx context.Context, now *hostapi.Flags) bool {
	old := readLogOf(ctx, d.member, 0).Log
	if old == nil || old.Change == 0 {
		return false
	}
	if now.DataDir == "" {
		return true
	}
	moved := d.member
	moved.DataDir, moved.WALDir = now.DataDir, now.WALDir
	s := readLogOf(ctx, moved, old.Change)
	if s.EntrySum != nil {
		return *s.EntrySum != old.ChangeSum
	}
	return s.Log == nil || s.Log.Index <= old.Change // else etcd has removed that part of its log since
}

// readLogOf returns a state with only the raft log of a member, and the checksum of an entry unless that is 0. Both are
// nil if they cannot be read.
func readLogOf(ctx context.Context, m hostapi.Member, entry uint64) (s hostapi.State) {
	p, err := newMemberDirs(m, "")
	if err != nil || p.inspectLog(ctx, hostapi.InspectRequest{Entry: entry}, &s) != nil {
		return hostapi.State{}
	}
	return s
}
