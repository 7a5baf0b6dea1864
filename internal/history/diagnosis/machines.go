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
		switch settings := strings.Join(machine.Settings, "; "); {
		case machine.UnusedData != "":
			add(Settings, where+": "+machine.UnusedData, decide.UnusedData{Cluster: f.Cluster, Serves: f.Serves}.Advise())
		case settings == "":
		case !m.Healthy:
			add(Settings, where+" has wrong settings: "+settings, f.byHand("correct them"))
		case f.WentBack != nil:
			add(Settings, where+" lacks data of the backups, and has settings that a restore refuses: "+settings,
				f.adviseSettings(machine))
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

// adviseSettings returns the choices for a member that serves with other settings than the configured ones. An update
// would forget the configured data dir, so it is offered only if that has no data.
func (f Facts) adviseSettings(machine decide.Machine) []advice.Choice {
	correct := f.byHand("correct etcd's settings, and restart etcd")
	if !machine.Blank {
		return correct
	}
	update := f.run("config update").OnlyIf("etcd's settings are right")
	update.Then = new(f.run("repair"))
	return append([]advice.Choice{update}, correct...)
}

// needsOtherSettings reports whether the settings of a member must change before any remedy: it has left behind what
// may be the newest data, or the restore of a cluster that went back would refuse them.
func (f Facts) needsOtherSettings(m Member) bool {
	machine := f.disks().Machines[m.Name]
	return machine.UnusedData != "" || f.WentBack != nil && len(machine.Settings) > 0
}

// isBlocked reports whether a member has one of the obstacles.
func isBlocked(name string, obstacles []Cause) bool {
	return slices.ContainsFunc(obstacles, func(c Cause) bool { return slices.Contains(c.Members, name) })
}

// isUnreachable reports whether neither the etcd of a member nor its host has answered.
func (f Facts) isUnreachable(m Member) bool {
	_, isReached := f.disks().Machines[m.Name]
	return f.Disks != nil && !isReached && m.Silent
}
