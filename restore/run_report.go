package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file describes what a run has done, and what can follow.

// outcome returns the report and the error of a run that has done all its steps.
func (x *execution) outcome() (Report, error) {
	report := x.report(nil)
	switch {
	case slices.ContainsFunc(x.verdicts, func(v agents.Verdict) bool { return v.Verdict == agents.DataLossSuspected }):
		return report, &message.Error{Err: suspectedLoss{}, Offer: message.Of(message.Choice{Command: x.command("check")}.
			After("do not restore again; follow the advice below the mark NO"))}
	case !x.areAgentsBack():
		return report, ErrAgents
	case x.isLive && !x.plan.reverts() && x.plan.Live != nil && x.plan.Live.Failure != "":
		return report, errors.New(x.plan.Live.Failure)
	case slices.Equal(report.PartlyKinds, []string{"left_out"}):
		return report, x.offerAdding(x.plan.Without)
	case len(report.Partly) > 0:
		return report, x.partlyError(report)
	}
	return report, nil
}

// partlyError returns the error of a run that has left something out.
func (x *execution) partlyError(report Report) error {
	note := progress.FailureNote{Text: strings.Join(report.Partly, "; ")}
	for _, o := range x.partly {
		note.Err = errors.Join(note.Err, o.err)
	}
	return fmt.Errorf("%w: %w", ErrPartly, note.AsError())
}

// An omission is an entry of [Report].Partly, with its kind.
type omission struct {
	kind, what string
	err        error  // that what quotes, or nil
	store      string // that lacks records, or ""
}

func omit(kind, format string, args ...any) omission {
	note := progress.FailureNotef(format, args...)
	return omission{kind: kind, what: note.Text, err: note.Err}
}

// describeLeftOut returns which members a complete run has not rebuilt, and how to add them.
func (x *execution) describeLeftOut() (partly []omission) {
	out := slices.DeleteFunc(slices.Clone(x.plan.Without), func(name string) bool {
		return slices.Contains(x.plan.Lost, name)
	})
	switch {
	case x.plan.Kind == PlanReplace:
	case x.isHostless && len(out) > 0:
		partly = append(partly, omit("other", "%s left out; add each later with etcdctl member add, on an empty data dir, "+
			"and after etcdctl member remove if the cluster lists it", strings.Join(out, ", ")))
	case x.plan.retires():
		var names []string
		for _, m := range x.targets() {
			names = append(names, m.Name)
		}
		next := "add it to the present one with " + x.addCommands(names)
		if x.lacksQuorum {
			next = "the present one has no quorum: " + x.commandLine("restore")
		}
		partly = append(partly, omit("other", "%s has left the replaced cluster: its old data dir is "+
			"back, its etcd stopped, and starts are forbidden; %s", strings.Join(names, ", "), next))
	case len(out) > 0:
		how := x.addCommands(out)
		if x.stopsControlPlane() {
			how += newControlPlane
		}
		partly = append(partly, omit("left_out", "%s left out; add them later with %s", strings.Join(out, ", "), how))
	}
	if len(x.plan.Lost) > 0 {
		partly = append(partly, omit("other", "%s could not be reached and is as run %s left it; when it is back: %s",
			strings.Join(x.plan.Lost, ", "), cmp.Or(x.plan.Of, x.plan.Run), x.commandLine("rollback")))
	}
	return partly
}

// describeUnheld returns the agents that a complete run has opened without a hold.
func (x *execution) describeUnheld() (partly []omission) {
	for _, v := range x.verdicts {
		if why := x.plan.Gate[v.Name].Unheld; why != "" {
			partly = append(partly, omit("other", "%s", message.SafeLine(v.Name+": "+why)))
		}
	}
	return partly
}

// addCommands returns the commands that add members to a cluster that serves.
func (x *execution) addCommands(names []string) string {
	var commands []string
	for _, name := range names {
		commands = append(commands, x.replaceCommand(name))
	}
	return strings.Join(commands, " and ")
}

// reportStop ends this process's work on an unfinished run: it saves the plan, unlocks the members, and returns their
// state and the next commands.
func (x *execution) reportStop(ctx context.Context, at StepKind, err error) (Report, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if serr := x.savePlan(ctx); serr != nil {
		x.Log.Warn("save the plan", "error", serr)
	}
	s := x.describeStop(ctx, at, err)
	report := x.report(err)
	if rerr := x.Repository.Record(ctx, x.runRecord(report, err.Error())); rerr != nil {
		x.Log.Warn("write the record of this run", "error", rerr)
	}
	x.releaseLocks(ctx, x.targets())
	return report, s
}

// describeStop returns the state of every member, and the next commands.
func (x *execution) describeStop(ctx context.Context, at StepKind, err error) *Stopped {
	s := &Stopped{Run: x.plan.Run, Step: at, Err: err}
	states, errs, ierr := x.fleet.inspectHosts(ctx, x.plan.Run, false, true)
	if ierr == nil {
		x.states = states
	}
	begun := false
	for _, m := range x.targets() {
		state := fmt.Sprintf("unknown: %v", errs[m.Name])
		if st, ok := states[m.Name]; ok {
			_, mayStart := x.mayStart.Load(m.Name)
			st.Inhibited = st.Inhibited && !mayStart // the marker alone stops only requorum
			state = describeState(st)
			begun = begun || st.Journal != nil
		}
		s.Members = append(s.Members, Standing{Member: m.Name, Host: m.Host, State: state})
	}
	next := x.plan.kind().next(x, begun || len(states) == 0)
	if len(errs) > 0 && begun && x.plan.Kind == PlanRestore && !x.plan.retires() {
		next = append(next, x.nextWithout(slices.Sorted(maps.Keys(errs)), states)...)
	}
	return s.offering(next...)
}

// describeState describes the state of a member for the operator.
func describeState(s hostapi.State) string {
	var parts []string
	switch s.Place {
	case hostapi.PlaceOld:
		switch {
		case !s.Exists:
			parts = append(parts, s.DataDir+" holds no member, as before the run")
		default:
			parts = append(parts, s.DataDir+" is as before the run")
		}
		if s.Staged != "" {
			parts = append(parts, "the new one is staged beside it")
		}
	case hostapi.PlaceNew:
		parts = append(parts, s.DataDir+" is the new one")
		if s.Before != "" {
			parts = append(parts, "the old one is kept as "+s.Before)
		}
	case hostapi.PlaceHalf:
		parts = append(parts, "the exchange of "+s.DataDir+" was cut off, either command completes it")
	case hostapi.PlaceUnknown:
		parts = append(parts, s.Detail)
	}
	switch {
	case s.Stopped():
		parts = append(parts, "etcd is stopped")
	case s.Journal != nil && s.Journal.Here.Stopping:
		parts = append(parts, "etcd is being stopped, and can end at any moment")
	case !s.Active && len(s.Running) == 0 && s.Ports[0].PID != 0:
		parts = append(parts, fmt.Sprintf("etcd does not run, but process %d (%s) serves %s", s.Ports[0].PID,
			s.Ports[0].Owner, s.Ports[0].URL))
	case s.Exits >= hostapi.EndsAgain && len(s.Running) == 0:
		parts = append(parts, fmt.Sprintf("etcd has ended %d times and is started again each time", s.Exits))
	case len(s.Running) == 0 && len(s.Ports) == 0:
		parts = append(parts, "its service is active, but no etcd process was found")
	default:
		parts = append(parts, "etcd runs")
	}
	if s.Inhibited {
		parts = append(parts, "starts are forbidden")
	}
	return strings.Join(parts, "; ")
}

// report returns what was done and proven so far.
func (x *execution) report(failure error) Report {
	now := x.Now()
	p := x.plan
	omitted := x.partly
	if failure == nil {
		omitted = slices.Concat(omitted, x.describeLeftOut(), x.describeUnheld())
	}
	var partly, kinds []string
	for _, o := range omitted {
		partly, kinds = append(partly, o.what), append(kinds, o.kind)
	}
	routine := slices.Concat(x.background, x.describeWatches())
	r := Report{Run: p.Run, Kind: p.Kind, Resumed: x.resumed, Elsewhere: p.Elsewhere, TargetRevision: p.TargetRevision,
		Bump: p.Bump, Effect: p.Effect,
		Source: ReportSource{Kind: p.Source.Kind, ID: p.Source.ID, Revision: p.Source.Revision, Past: p.Source.Past,
			Captured: p.Source.Captured, Time: p.Source.Time, Note: p.Source.Note},
		Ghosts: []ReportGhost{}, Edits: p.Edits, Waiting: x.waiting, Members: x.members, Proof: x.proof,
		Agents:  x.verdicts,
		Backup:  x.backup,
		Without: p.Without, Discarded: p.Discards, Partly: partly,
		Notes: slices.Concat(p.Notes, routine, partly), Routine: routine,
		PartlyKinds: kinds, Gone: x.goneMachines(x.plan), Started: p.Started,
		Ended: now.UTC(), Unrecorded: x.unrecorded}
	if p.reverts() || p.abandons() {
		r.Kind, r.Effect = PlanRollback, nil
	}
	if p.Replace != nil && p.Abandoned { // the other members serve, and were not left out
		r.Without = nil
	}
	r.OK = failure == nil && (!x.healthyAt.IsZero() && x.areAgentsBack() || x.reverted())
	if failure != nil {
		r.Error = failure.Error()
	}
	if p.Prepared != nil {
		r.ClusterID = p.Prepared.ClusterID
	}
	for _, g := range p.Ghosts {
		r.Ghosts = append(r.Ghosts, ReportGhost{Prefix: g.Prefix, Count: g.Count})
	}
	for _, s := range p.Steps {
		r.Stages = append(r.Stages, ReportStage{Name: string(s.Kind), Seconds: s.Seconds})
		for _, n := range s.Notes {
			r.Notes = append(r.Notes, string(s.Kind)+": "+n)
		}
	}
	until, basis := p.lostUntil()
	r.RPOBasis = basis
	if r.HasRPO() {
		r.RPOSeconds = max(0, until.Sub(p.Source.Time).Seconds())
	}
	x.addTimes(&r)
	r.Members, r.Proof, r.Agents = orEmpty(r.Members), orEmpty(r.Proof), orEmpty(r.Agents)
	return r
}

// lostUntil returns until when writes can be lost that are newer than the source, and how this is known. The last
// moment that the cluster is known to have served counts only if that was its end.
func (p *Plan) lostUntil() (until time.Time, basis string) {
	until, basis = p.Started, "up to the start of this run, because no disk shows the last write"
	last := p.LastServed
	showsLastWrite := last.Kind == MomentLastWrite && !p.lacksWitness()
	showsEnd := last.Kind == MomentServing || showsLastWrite
	if showsEnd && last.Time.After(p.Source.Time) {
		until, basis = last.Time, last.Basis
	}
	if p.Kind == PlanReplace {
		until, basis = p.Source.Time, "the cluster serves all the while"
	}

	loss := p.Loss()
	e := loss.Effect
	isForked := e != nil && e.Forked
	isDiskInDoubt := e != nil && p.Source.Kind == "survivor" && e.Doubt+e.Later != ""
	stop := p.step(StepStop)
	switch {
	case e != nil && e.AfterPlan != "" && stop != nil && !stop.Done.IsZero():
		until, basis = stop.Done, "up to the stop of etcd, because clients wrote after the plan"
	case loss.Gap != "": // the other members can have served for longer
		until, basis = p.Started, "the start of this run; "+loss.Gap
	case p.Live != nil && p.Source.Index > 0 && loss.IsNone():
		until, basis = p.Source.Time, "a raft log was restored up to the stop"
	case isForked, isDiskInDoubt:
		until, basis = p.Started, "the start of this run, and not proven: see the effect"
	case !loss.IsNone() && until.Sub(p.Source.Time) < time.Second/10: // it would be printed as 0
		until, basis = p.Started, "the start of this run: see the effect"
	case loss.After.EndOfDisk && loss.IsNone() && !p.lacksWitness():
		until, basis = p.Source.Time, "the freshest raft log on the members' disks, restored to its last entry"
		isRead := func(name string) bool { return !p.Disks[name].Disk().IsBlank() }
		if unread := slices.DeleteFunc(append(p.memberNames(), p.Without...), isRead); len(unread) > 0 &&
			p.Disks != nil && p.Elsewhere == "" {
			basis += "; unless " + strings.Join(unread, ", ") + ", whose data was not read, has run as a cluster of its own"
		}
		for _, c := range p.Source.Candidates {
			if c.Kind == "survivor" && c.isAheadOf(p.Source) && !c.Time.Before(until) {
				until, basis = c.Time, "last write in the raft log of "+c.ID+", which goes further than the one that "+
					"was asked for"
			}
		}
	}
	return until, basis
}

// addTimes adds how long the run took until etcd was healthy, agents were back, and writes were possible. Waiting for
// people and agents, and between two attempts, does not count.
func (x *execution) addTimes(r *Report) {
	p := x.plan
	if x.resumed {
		r.Waiting.Away = max(0, x.begun.Sub(p.Started).Seconds()-x.before)
	}
	if x.healthyAt.IsZero() {
		return
	}
	total := func(at time.Time) float64 {
		return max(0, at.Sub(p.Started).Seconds()-r.Waiting.Person-r.Waiting.Gate-r.Waiting.Away)
	}
	r.HealthySeconds = total(x.healthyAt)
	r.RTOSeconds = r.HealthySeconds
	if s := p.step(StepAgents); s != nil && !s.Done.IsZero() {
		r.RTOSeconds = total(s.Done)
	}

	// If an earlier attempt had opened the cluster, it is unknown when clients began to work.
	if s := p.step(StepStart); x.resumed && s != nil && !s.Done.IsZero() && s.Done.Before(x.begun) {
		return
	}
	if after, known := x.writable(); known {
		r.WritableSeconds = new(total(x.healthyAt.Add(after)))
	}
	if after, known := x.apiAnswers(); known {
		r.APISeconds = new(total(x.healthyAt.Add(after)))
	}
}

// reverted reports whether the run has put the old dirs back, or has given a replacement up.
func (x *execution) reverted() bool {
	s := x.plan.step(StepRevert)
	if s == nil && x.plan.abandons() {
		s = x.plan.step(StepRemove)
	}
	return s != nil && !s.Done.IsZero()
}

// isAheadOf reports whether the raft log of a candidate goes further than that of the source.
func (c Candidate) isAheadOf(s Source) bool {
	return history.RaftLog{Term: c.Term, Index: c.Index}.Compare(history.RaftLog{Term: s.Term, Index: s.Index}) > 0
}

// writable returns how long after etcd was healthy the last of the agents' primaries accepted writes.
func (x *execution) writable() (after time.Duration, known bool) {
	return x.findLatest(func(v agents.Verdict) *float64 { return v.WritableSeconds })
}

// apiAnswers returns how long after etcd was healthy the last control plane had a working API server.
func (x *execution) apiAnswers() (after time.Duration, known bool) {
	return x.findLatest(func(v agents.Verdict) *float64 { return v.APISeconds })
}

// findLatest returns the largest of one of the verdicts' times. known is false if no agent has that time, or if another
// agent of the same kind lacks it.
func (x *execution) findLatest(secondsOf func(agents.Verdict) *float64) (after time.Duration, known bool) {
	kinds := map[string]string{}
	for _, a := range x.agentSet.agentsOf(x.plan) {
		kinds[a.Name] = a.Kind
	}
	withTime := map[string]bool{}
	for _, v := range x.verdicts {
		if secondsOf(v) != nil {
			withTime[kinds[v.Name]] = true
			after = max(after, timeout.Seconds(*secondsOf(v)))
		}
	}
	for _, v := range x.verdicts {
		if withTime[kinds[v.Name]] && secondsOf(v) == nil {
			return 0, false
		}
	}
	return after, len(withTime) > 0
}

// describeWatches returns the notes about watches, if the run has opened a cluster for clients.
func (x *execution) describeWatches() []string {
	if x.healthyAt.IsZero() || !x.servesClients(x.plan) {
		return nil
	}

	notes := []string{"the restore has ended all watches. If an application gets no more watch events, restart it"}
	if x.Commands.Hook == nil && !x.plan.Hostless { // which can lack a configuration
		notes = append(notes, agents.HookHint)
	}
	return notes
}
