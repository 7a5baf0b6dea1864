package diagnosis

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has the causes that only a person can remove.

const (
	// logFileSize is what etcd allocates for the next file of its raft log.
	logFileSize = 64_000_000
	// slowFsync is etcd's default election timeout.
	slowFsync = time.Second
	// kubeadmDir has the certificates that kubeadm renews.
	kubeadmDir = "/etc/kubernetes/pki/"
)

// refuses reports whether a member may be healthy, and only keeps requorum out.
func (m Member) refuses() bool {
	return m.Failure != nil && (m.Failure.IsRefusal || m.Answer == Serves)
}

// findRefusals finds the members that do not let requorum in, by their reasons. An expired file on a member's host is
// the more exact cause.
func (c *cluster) findRefusals() (causes []Cause) {
	var reasons []Failure
	for _, m := range c.Members {
		if m.refuses() && !slices.Contains(reasons, *m.Failure) && !c.hasObstacle(m.Name, Certificate) {
			reasons = append(reasons, *m.Failure)
		}
	}
	for _, reason := range reasons {
		names := c.membersWith(func(m Member) bool { return m.refuses() && *m.Failure == reason })
		step := cmp.Or(reason.Advice, "correct tls, username or password_file in the configuration")
		if isOfKubeadm(reason.ExpiredFile) {
			step = renewWithKubeadm
		}
		what := "requorum cannot log in to etcd on " + list(names)
		if !reason.IsRefusal {
			what = "etcd serves on " + list(names) + ", but cannot be asked from here"
		}
		causes = append(causes, Cause{Kind: Refused, Members: names, What: what + ": " + reason.What,
			Otherwise: c.byHand(step)})
	}
	return causes
}

// withholdUnlessAdmitted returns a cause without its remedy while a member refuses requorum, unless that is a start.
// What such a member has is unknown, and no remedy could be proven there.
func (c *cluster) withholdUnlessAdmitted(cause Cause) Cause {
	refusing := c.membersWith(Member.refuses)
	if len(refusing) > 0 && cause.Remedy != nil && cause.Remedy.Action != StartMembers {
		cause.Remedy, cause.Otherwise = nil, c.byHand("let requorum log in to etcd on "+list(refusing))
	}
	return cause
}

func (c *cluster) findObstacles() []Cause { return c.obstacles }

// findObstaclesOf finds what keeps etcd from working on the machine of a member, whatever its data is.
func (c *cluster) findObstaclesOf(m Member) (causes []Cause) {
	add := func(kind Kind, what string, choices []message.Choice) {
		causes = append(causes, Cause{Kind: kind, Members: []string{m.Name}, What: what, Otherwise: choices})
	}
	if m.Fsync >= slowFsync {
		add(SlowDisk, fmt.Sprintf("the disk of %s is slow: each fsync of its raft log takes %.1f s", m.Name,
			m.Fsync.Seconds()), c.byHand("stop what else uses this disk, or move the data dir to a faster one"))
	}
	machine, where := machineOf(m)
	isAffected := m.Answer != Serves || m.refuses() || m.PeerExpired
	if files := strings.Join(machine.Certificates, "; "); files != "" && isAffected {
		step := "do not restore; renew this file, and restart etcd there"
		if slices.ContainsFunc(machine.TLSFiles, isOfKubeadm) {
			step = renewWithKubeadm
		}
		add(Certificate, where+" cannot use a TLS file: "+files, c.byHand(step))
	}
	if len(machine.Settings) > 0 && m.Answer != Serves && !c.hasHarmfulSettings(m) {
		add(Settings, where+" has wrong settings: "+strings.Join(machine.Settings, "; "), c.byHand("correct them"))
	}
	if machine.Free != nil && *machine.Free < logFileSize {
		choices := c.byHand("make room there, and delete no file of etcd's database or raft log")
		if len(machine.Kept) > 0 {
			choices = append(choices, c.run("runs prune").Noting("removes the old data dirs of "+list(machine.Kept)))
		}
		add(DiskFull, fmt.Sprintf("the disk of %s is full: the file system of %s has %s free, and etcd needs %s for "+
			"its next log file", where, machine.DataDir, catalog.Size(*machine.Free), catalog.Size(logFileSize)), choices)
	}
	if machine.TakenPort != "" && m.Answer != Serves && m.Answer != NoLeader {
		add(StartFails, "the etcd of "+where+" cannot start: "+machine.TakenPort, c.byHand("remove this cause there"))
	}

	death := c.deathOf(m)
	isHeldUp := !machine.IsLockShared || machine.Running || death != nil
	if machine.Locked != "" && isHeldUp && m.Answer != Serves && m.Answer != NoLeader {
		add(StartFails, "the etcd of "+where+" cannot start: "+machine.Locked,
			c.byHand("do not restore; end that process there, or wait until it has ended"))
	}
	if blamesMachine(death, m.Disk) && len(causes) == 0 {
		step := "remove this cause there"
		if machine.Running { // its service may wait for minutes before the next attempt
			step += ", and restart etcd"
		}
		add(StartFails, "the etcd of "+where+" crashes on start: "+death.Line, c.byHand(step))
	}
	return causes
}

// blamesMachine reports whether an end, which can be nil, has its cause in the machine. Damage that was found on the
// disk outranks a guess from etcd's words.
func blamesMachine(end *etcd.Termination, disk Disk) bool {
	if end == nil || end.Fault != etcd.FaultMachine {
		return false
	}
	isDamaged := disk.State == Read && (disk.IsDamaged() || disk.Log.Damage != "")
	return !end.IsGuess || !isDamaged
}

// isOfKubeadm reports whether kubeadm renews the certificate at a path.
func isOfKubeadm(path string) bool { return strings.Contains(path, kubeadmDir) }

const renewWithKubeadm = "do not restore; on each control plane node, run kubeadm certs renew all, and restart the " +
	"pods etcd, kube-apiserver, kube-controller-manager and kube-scheduler: move their manifests away, and back"

// machineOf returns the machine of a member, which is zero if that is unknown, and both names for a person.
func machineOf(m Member) (machine decide.Machine, where string) {
	if m.Machine == nil {
		return decide.Machine{}, m.Name
	}
	return *m.Machine, m.Name + " on host " + m.Machine.Name
}

// hasHarmfulSettings reports whether the settings of a member must change before any remedy: it has left behind what
// may be the newest data, its next start would remove the other members, or the restore of a cluster that went back
// would refuse them.
func (f Facts) hasHarmfulSettings(m Member) bool {
	machine, _ := machineOf(m)
	return machine.UnusedData != "" || machine.ForcesNewCluster != "" || f.WentBack != nil && len(machine.Settings) > 0
}

func (c *cluster) findHarmfulSettings() (causes []Cause) {
	for _, m := range c.Members {
		machine, where := machineOf(m)
		found := Cause{Kind: Settings, Members: []string{m.Name}}
		switch {
		case !c.hasHarmfulSettings(m):
			continue
		case machine.UnusedData != "":
			found.What = where + ": " + machine.UnusedData
			found.Otherwise = decide.UnusedData{Cluster: c.Cluster, Serves: c.serves()}.Advise()
		case machine.ForcesNewCluster != "":
			found.What = where + " has force-new-cluster in its settings (" + machine.ForcesNewCluster + "), so its " +
				"next start removes all other members"
			found.Otherwise = c.byHand("remove force-new-cluster there, and restart that etcd")
		default:
			found.What = where + " lacks data of the backups, and has settings that a restore refuses: " +
				strings.Join(machine.Settings, "; ")
			found.Otherwise = c.adviseSettings(m)
		}
		causes = append(causes, found)
	}
	return causes
}

// adviseSettings returns the choices for a member that serves with other settings than the configured ones. An update
// would forget the configured data dir, so it is offered only if that has no data.
func (c *cluster) adviseSettings(m Member) []message.Choice {
	correct := c.byHand("correct etcd's settings, and restart etcd")
	if !m.Machine.Blank {
		return correct
	}
	update := c.run("config update").OnlyIf("etcd's settings are right")
	update.Then = new(c.run("repair"))
	return append([]message.Choice{update}, correct...)
}

// isBlocked reports whether a member has an obstacle.
func (c *cluster) isBlocked(name string) bool {
	return slices.ContainsFunc(c.obstacles, func(o Cause) bool { return o.Members[0] == name })
}

func (c *cluster) hasObstacle(name string, kind Kind) bool {
	return slices.ContainsFunc(c.obstacles, func(o Cause) bool { return o.Members[0] == name && o.Kind == kind })
}

// deathOf returns why the etcd of a member crashes on start, or nil. An end before this repair counts while the
// service repeats it, and if a start has failed on the present data. Of any other, a person may have removed the cause.
func (f Facts) deathOf(m Member) *etcd.Termination {
	failure, isStarted := f.Started[m.Name]
	machine, _ := machineOf(m)
	last := machine.LastEnd
	hasEnded := m.Machine != nil && (!machine.Running || machine.Exits > 0)
	hasFailedOnData := last.IsStartOnBadData()
	if isDead := machine.Crashing || hasEnded && (isStarted || hasFailedOnData); m.Answer == Serves || !isDead {
		return nil
	}
	quoted := etcd.QuoteTermination(failure)
	switch isRefused := quoted.Fault == etcd.FaultMachine; { // then the last end may be that of an earlier run
	case last != nil && (last.Fault == etcd.FaultMachine || !isRefused):
		return last
	case failure != "":
		return &quoted
	}
	return &etcd.Termination{Line: withDetail("its output cannot be read", etcd.PrintableLine(machine.Status))}
}

// HasDied reports whether the etcd of a member crashes on start.
func (f Facts) HasDied(m Member) bool { return f.deathOf(m) != nil }
