package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// logFileSize is what etcd allocates for the next file of its raft log.
	logFileSize = 64_000_000
	// slowFsync is etcd's default election timeout.
	slowFsync = time.Second
)

// findObstacles finds what only a person can change on a machine.
func (f Facts) findObstacles() (causes []Cause) {
	for _, m := range f.Members {
		add := func(kind Kind, what string, choices []advice.Choice) {
			causes = append(causes, Cause{Kind: kind, Members: []string{m.Name}, What: what, Otherwise: choices})
		}
		machine, isReached := f.disks().Machines[m.Name]
		if !isReached {
			machine = f.Local[m.Name]
		}
		where := m.Name + " on host " + machine.Name
		if len(machine.Certificates) > 0 && (!m.Healthy || m.PeerExpired) {
			add(Certificate, where+" cannot use a TLS file: "+strings.Join(machine.Certificates, "; "),
				f.byHand("do not restore; renew this file, and restart etcd there"))
		}
		if machine.UnusedData != "" {
			add(Settings, where+": "+machine.UnusedData, decide.AdviseUnusedData(f.Cluster))
		} else if len(machine.Settings) > 0 && !m.Healthy {
			add(Settings, where+" has wrong settings: "+strings.Join(machine.Settings, "; "), f.byHand("correct them"))
		}
		if machine.Free != nil && *machine.Free < logFileSize {
			choices := f.byHand("make room there, and delete no file of etcd's database or raft log")
			if len(machine.Kept) > 0 {
				choices = append(choices, f.run("runs prune").Noting("removes the old data dirs of "+list(machine.Kept)))
			}
			add(DiskFull, fmt.Sprintf("the disk of %s is full: the file system of %s has %s free, and etcd needs %s for "+
				"its next log file", where, machine.DataDir, catalog.Size(*machine.Free), catalog.Size(logFileSize)), choices)
		}
		if m.Fsync >= slowFsync {
			add(SlowDisk, fmt.Sprintf("the disk of %s is slow: each fsync of its raft log takes %.1f s", m.Name,
				m.Fsync.Seconds()), f.byHand("stop what else uses this disk, or move the data dir to a faster one"))
		}
	}
	return causes
}

func (f Facts) hasUnusedData(m Member) bool { return f.disks().Machines[m.Name].UnusedData != "" }

// isBlocked reports whether a member has one of the obstacles.
func isBlocked(name string, obstacles []Cause) bool {
	return slices.ContainsFunc(obstacles, func(c Cause) bool { return slices.Contains(c.Members, name) })
}

// isUnreachable reports whether neither the etcd of a member nor its host has answered.
func (f Facts) isUnreachable(m Member) bool {
	_, isReached := f.disks().Machines[m.Name]
	return f.Disks != nil && !isReached && m.Silent
}
