package restore

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/k8s/kube"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/internal/text/safetext"
)

// errSlowHost means that a diagnosis has not waited for a host any longer.
var errSlowHost = errors.New("its host has not answered in time")

// A limitedHost cannot use up the time of a diagnosis, so that the other disks are still read.
type limitedHost struct {
	Host
	isSlow atomic.Bool
}

func limitHosts(members []Placed) []Placed {
	members = slices.Clone(members)
	for i, m := range members {
		members[i].On = &limitedHost{Host: m.On}
	}
	return members
}

// Inspect takes at most two thirds of the time that ctx has left. A host that has needed more is not asked again.
func (h *limitedHost) Inspect(ctx context.Context, req InspectRequest) (State, error) {
	if h.isSlow.Load() {
		return State{}, errSlowHost
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = patience.Limit(ctx, time.Until(deadline)/3*2, errSlowHost)
		defer cancel()
	}
	state, err := h.Host.Inspect(ctx, req)
	if err != nil && errors.Is(context.Cause(ctx), errSlowHost) {
		h.isSlow.Store(true)
		return State{}, errSlowHost
	}
	return state, err
}

// describeMachines returns what the hosts have shown, by the names of their members.
func (fl *fleet) describeMachines(ctx context.Context, o *observation, disks []lineage.Disk) map[string]decide.Machine {
	damage := fl.findDamage(ctx, disks)
	machines := map[string]decide.Machine{}
	for name, s := range o.states {
		m := decide.Machine{Name: s.Host, DataDir: s.DataDir, Kept: s.Kept, Running: !s.Stopped(), Status: s.StatusOutput,
			Crashing: o.keepsCrashing(name), Damage: damage[name], WasAt: fl.findOldAddress(ctx, name, s)}
		m.Start = describeStart(fl.member(name).Member)
		m.Blank = !s.Unseen && s.LastWrite.IsZero()
		if i := slices.IndexFunc(disks, func(d lineage.Disk) bool { return d.Name == name }); i >= 0 {
			m.Blank = disks[i].IsWhole() && disks[i].IsBlank()
		}
		if s.Device != "" {
			m.Free = &s.FreeBytes
		}
		if wal := fl.member(name).WALDir; wal != "" && s.WALFree > 0 && s.WALFree < s.FreeBytes {
			m.DataDir, m.Free = wal, &s.WALFree
		}
		for _, p := range s.Problems {
			switch {
			case p.Warn, slices.Contains(m.Certificates, p.Detail): // several flags can name one file
			case p.Check == decide.UnusedDataCheck:
				m.UnusedData = p.Detail
			case p.Check == "tls files":
				m.Certificates = append(m.Certificates, p.Detail)
			case p.Check == "flags" && s.Flags != nil && !strings.Contains(p.Detail, s.Flags.From):
				m.Settings = append(m.Settings, p.Detail+" (see "+s.Flags.From+")")
			case p.Check == "flags", p.Check == "owner":
				m.Settings = append(m.Settings, p.Detail)
			}
		}
		machines[name] = m
	}
	return machines
}

// describeStart returns what a person does to start a member, or "" for the unit etcd and for commands of one's own.
func describeStart(m Member) string {
	pod, isPod := strings.CutPrefix(m.Host, kube.PodScheme)
	switch s := m.Service; {
	case isPod:
		return "let the StatefulSet run the pod " + pod
	case s.StaticPod != "":
		return "let the kubelet on " + m.Name + " run " + s.StaticPod
	case s.Docker != "":
		return safetext.Command("docker", "start", s.Docker) + " on " + m.Name
	case s.Systemd != "" && strings.TrimSuffix(s.Systemd, ".service") != "etcd":
		return safetext.Command("systemctl", "start", s.Systemd) + " on " + m.Name
	}
	return ""
}

// findDamage returns what is wrong with databases, by member. It has every page checked where etcd is stopped.
func (fl *fleet) findDamage(ctx context.Context, disks []lineage.Disk) map[string]string {
	damage := map[string]string{}
	var unchecked []Placed
	for _, d := range disks {
		if damage[d.Name] = d.Log.DBDamage; d.Server == nil && !d.IsDamaged() && d.Log.DBHash == "" {
			unchecked = append(unchecked, fl.member(d.Name))
		}
	}
	states, _, _ := inspectMembers(ctx, unchecked, InspectRequest{Log: true, Hash: true}) // no answer is unknown
	for name, s := range states {
		if s.Log != nil {
			damage[name] = s.Log.DBDamage
		}
	}
	return damage
}

// describeOpenRun returns a run with the command that finishes it, or nil unless it is unfinished.
func describeOpenRun(cluster string, last *HostRun) *decide.OpenRun {
	if last == nil || last.Ended {
		return nil
	}
	return &decide.OpenRun{ID: last.Plan.Run, Resume: last.Plan.resumedBy(decide.Request{Cluster: cluster})}
}
