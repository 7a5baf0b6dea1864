package restore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// errSlowHost means that a diagnosis has not waited for a host any longer.
var errSlowHost = errors.New("its host has not answered in time")

// A limitedHost cannot use up the time of a diagnosis, so that the other disks are still read.
type limitedHost struct {
	hostapi.Host
	isSlow atomic.Bool
}

func limitHosts(members []hostapi.Placed) []hostapi.Placed {
	members = slices.Clone(members)
	for i, m := range members {
		members[i].On = &limitedHost{Host: m.On}
	}
	return members
}

// Inspect takes at most two thirds of the time that ctx has left. A host that has needed more is not asked again.
func (h *limitedHost) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	if h.isSlow.Load() {
		return hostapi.State{}, errSlowHost
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = timeout.Limit(ctx, time.Until(deadline)/3*2, errSlowHost)
		defer cancel()
	}
	state, err := h.Host.Inspect(ctx, req)
	if err != nil && errors.Is(context.Cause(ctx), errSlowHost) {
		h.isSlow.Store(true)
		return hostapi.State{}, errSlowHost
	}
	return state, err
}

// readDisks returns the disks of all configured members, by their names.
func (r *restoration) readDisks(ctx context.Context, g *planInputs) (map[string]diagnosis.Disk, error) {
	o := g.o
	logs, errs, err := r.on(slices.Collect(maps.Keys(o.states))...).disks.readLogs(ctx, o.statuses, "")
	if err != nil {
		return nil, err
	}
	if len(errs) == 0 {
		r.handOver(o, g.history.loaded, logs)
	}

	r.fleet.addDamage(ctx, logs)
	disks, fork := map[string]diagnosis.Disk{}, r.archive.findFork(ctx, g.history)
	for _, m := range r.Members {
		s, isReached := o.states[m.Name]
		i := slices.IndexFunc(logs, func(d history.Disk) bool { return d.Name == m.Name })
		switch failure := cmp.Or(o.errs[m.Name], errs[m.Name]); {
		case failure != nil:
			disks[m.Name] = diagnosis.Disk{Why: failure.Error(), Slow: errors.Is(failure, errSlowHost)}
		case !isReached:
			disks[m.Name] = diagnosis.Disk{Why: "its host was left out"}
		case s.Unseen:
			disks[m.Name] = diagnosis.Disk{Why: "this user may not read " + m.DataDir}
		case i < 0:
			disks[m.Name] = diagnosis.Disk{State: diagnosis.NoData}
		default:
			disks[m.Name] = diagnosis.Disk{State: diagnosis.Read, Disk: logs[i], Voters: r.fleet.nameVoters(ctx, s.Listed),
				Stored: g.history.storedEndOf(logs[i], fork)}
		}
	}
	return disks, nil
}

// nameVoters returns the names of listed members, as the configuration has them.
func (fl *fleet) nameVoters(ctx context.Context, listed []hostapi.ListedMember) (names []string) {
	for _, l := range listed {
		if m := fl.configuredAs(ctx, l); m != nil {
			l.Name = m.Name
		}
		names = append(names, l.Name)
	}
	return names
}

// addEnds inspects the members again that do not serve, and adds how their etcd has last ended. It may have done so
// since the first inspection. If it runs, addEnds adds how it reaches its peers.
func (fl *fleet) addEnds(ctx context.Context, o *observation) {
	idle := slices.DeleteFunc(fl.targets(), func(m hostapi.Placed) bool {
		_, isReached := o.states[m.Name]
		return !isReached || slices.Contains(o.healthy, m.ClientURL)
	})
	states, _, _ := inspectMembers(ctx, idle, hostapi.InspectRequest{End: true, Peers: true}) // no answer is unknown
	for name, s := range states {
		now := o.states[name]
		now.Active, now.StatusOutput, now.Exits, now.Running, now.Ports = s.Active, s.StatusOutput, s.Exits, s.Running,
			s.Ports
		now.Peers, now.LastEnd = s.Peers, printableEnd(s.LastEnd)
		o.states[name] = now
	}
}

// describeMachine returns what the host of a member has shown.
func (fl *fleet) describeMachine(ctx context.Context, o *observation, member hostapi.Member, s hostapi.State,
	disk diagnosis.Disk) *decide.Machine {
	m := &decide.Machine{Name: s.Host, DataDir: s.DataDir, Kept: s.KeptOnFullest, Running: !s.Stopped(),
		Status: s.StatusOutput, Exits: s.Exits, LastEnd: s.LastEnd, Damage: disk.Log.DBDamage, Start: describeStart(member),
		Blank: disk.State == diagnosis.NoData || disk.State == diagnosis.Read && disk.IsWhole() && disk.IsBlank(),
		WasAt: fl.findOldAddress(ctx, member.Name, s)}
	// A service manager that has given up keeps its count, and only a new start shows whether the cause is still there.
	m.Crashing = o.keepsCrashing(member.Name) && (s.Active || s.Exits == 0)
	if taken := checkPorts(member, s); len(taken) > 0 && s.OtherDir == "" && !s.Active && len(s.Running) == 0 {
		m.TakenPort = taken[0].What
	}
	if s.Device != "" {
		m.Free = &s.FreeBytes
	}
	if member.WALDir != "" && s.WALFree > 0 && s.WALFree < s.FreeBytes {
		m.DataDir, m.Free = member.WALDir, &s.WALFree
	}
	// Such an etcd can propose a request that the members which serve no longer know, and of which they die.
	if s.Version != "" && lessVersion(s.Version, disk.Log.Version) && len(o.healthy) > 0 {
		m.Settings = append(m.Settings, "its program is etcd "+s.Version+", and its data needs "+minor(disk.Log.Version))
	}
	m.AwaitsRestart = s.AwaitsRestart()
	m.ForcesNewCluster = findForceNewCluster(s)
	m.Peers, m.Lacks = s.Peers, findMissingFile(s, disk)
	addHostProblems(m, member, s, disk.State)
	return m
}

// findMissingFile returns [decide.Machine].Lacks. Files that are only looked for in the wrong place are not missing.
func findMissingFile(s hostapi.State, disk diagnosis.Disk) decide.MemberFile {
	hasOtherSettings := slices.ContainsFunc(s.Problems, func(p hostapi.Problem) bool {
		return p.Check == hostapi.FlagsCheck
	})
	isMovedAway := len(s.Running) > 0 && !s.Exists && !s.Unseen // etcd names this place, and will soon look there
	if s.Stopped() || s.OtherDir != "" || (hasOtherSettings && !isMovedAway) {
		return ""
	}

	lacksDatabase := disk.State == diagnosis.NoData || disk.Log.DBMissing
	hasLog := !s.LastWrite.IsZero()
	isPlaceProven := len(s.Running) > 0 && s.Flags != nil && s.Flags.Complete
	switch {
	case hasLog && lacksDatabase:
		return decide.DatabaseFile
	case !hasLog && isPlaceProven && (lacksDatabase || disk.Log.Problem != ""):
		return decide.LogFiles
	}
	return ""
}

// addHostProblems adds those problems of a host to its machine that a diagnosis needs.
func addHostProblems(m *decide.Machine, member hostapi.Member, s hostapi.State, disk diagnosis.DiskState) {
	for i, p := range s.Problems {
		isRepeated := slices.Contains(s.Problems[:i], p) // several flags can name one file
		lacksOrigin := s.Flags != nil && p.Origin != s.Flags.From
		// An owner that a restore only warns of still keeps etcd from starting on its present data.
		matters := !p.Warn || disk == diagnosis.Read

		switch {
		case p.Check == decide.OwnerCheck && matters:
			m.Settings = append(m.Settings, p.Detail)
		case p.Check == hostapi.LockCheck:
			m.Locked, m.IsLockShared = p.Detail, p.Warn
		case p.Check == decide.BootCheck:
			m.Enable = message.QuoteCommand("systemctl", "enable", member.Service.Systemd)
		case p.Warn && p.Check == hostapi.ServiceCheck && member.Service.Start != "":
			m.StartWarnings = append(m.StartWarnings, p.Detail)
		case p.Warn:
		case p.Check == decide.UnusedDataCheck:
			m.UnusedData = p.Detail
		case p.Check == hostapi.TLSFilesCheck && !isRepeated:
			m.Certificates = append(m.Certificates, p.Detail)
			m.TLSFiles = append(m.TLSFiles, p.TLSFile)
		case p.Check == hostapi.FlagsCheck && lacksOrigin:
			m.Settings = append(m.Settings, p.Detail+" (see "+s.Flags.From+")")
		case p.Check == hostapi.FlagsCheck:
			m.Settings = append(m.Settings, p.Detail)
		}
	}
}

// describeStart returns what a person does to start a member, or "" for the unit etcd and for commands of one's own.
func describeStart(m hostapi.Member) string {
	s := m.Service
	switch m.ServiceKind() {
	case hostapi.ServiceStatefulSet:
		return "let the StatefulSet run the pod " + strings.TrimPrefix(m.Host, kube.PodScheme)
	case hostapi.ServiceStaticPod:
		return "let the kubelet on " + m.Name + " run " + s.StaticPod
	case hostapi.ServiceDocker:
		return message.QuoteCommand("docker", "start", s.Docker) + " on " + m.Name
	case hostapi.ServiceSystemd:
		if strings.TrimSuffix(s.Systemd, ".service") == "etcd" {
			return ""
		}
		return message.QuoteCommand("systemctl", "start", s.Systemd) + " on " + m.Name
	}
	return ""
}

// addDamage has every page checked in the databases whose etcd is stopped, and adds what is wrong with them.
func (fl *fleet) addDamage(ctx context.Context, disks []history.Disk) {
	var unchecked []hostapi.Placed
	for _, d := range disks {
		if d.Server == nil && !d.IsDamaged() && d.Log.DBHash == "" {
			unchecked = append(unchecked, fl.member(d.Name))
		}
	}
	states, _, _ := inspectMembers(ctx, unchecked, hostapi.InspectRequest{Log: true, Hash: true}) // no answer is unknown
	for i, d := range disks {
		if checked := states[d.Name].Log; checked != nil {
			disks[i].Log.DBDamage, disks[i].Log.DBForeign = checked.DBDamage, checked.DBForeign
		}
	}
}

// describeOpenRun returns a run with the command that finishes it, or nil unless it is unfinished.
func describeOpenRun(cluster string, states map[string]hostapi.State) *decide.OpenRun {
	last := latest(states)
	if last == nil || last.Ended {
		return nil
	}
	isExchanged := func(name string) bool { return !states[name].Journal.Here.SwapBegun.IsZero() }
	journaled := maps.Clone(states)
	for name, s := range journaled { // their files were not compared, which the command does
		s.Intact = true
		journaled[name] = s
	}
	isLost := func(name string) bool { return slices.Contains(last.Plan.Lost, name) }
	action, member := last.Plan.finishingAction()
	return &decide.OpenRun{ID: last.Plan.Run, Action: action, Member: member,
		Resume:  last.Plan.resumedBy(decide.Request{Cluster: cluster}),
		Members: slices.DeleteFunc(last.Plan.memberNames(), isLost), IsOpened: last.Plan.opened(journaled),
		IsNeedless: last.Plan.Live != nil && !last.Plan.Abandoned && !slices.ContainsFunc(last.Members, isExchanged)}
}
