package local

import (
	"context"
	"slices"
	"strings"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// waitsToJoin returns [hostapi.State].WaitsToJoin. Members that have all lost their data wait for each other in this
// way, for 10 s each.
func (d *memberDirs) waitsToJoin(ctx context.Context, use placeUse) bool {
	if len(use.processes) == 0 || !lastWrite(d.wal).IsZero() || slices.ContainsFunc(use.processes, mayHaveLogOpen) {
		return false
	}

	flags, _ := d.readProcessFlags(ctx, use.processes)
	return flags != nil && flags.InitialState == "existing"
}

// mayHaveLogOpen reports whether a process has a file of a raft log open, or its files cannot be seen. etcd continues
// to serve with a log that was deleted.
func mayHaveLogOpen(process hostapi.Process) bool {
	isSeen, hasLog := false, false
	machine.OpenFiles(process.PID, func(_, target string) bool {
		isSeen, hasLog = true, strings.HasSuffix(strings.TrimSuffix(target, " (deleted)"), ".wal")
		return hasLog
	})
	return hasLog || !isSeen
}
