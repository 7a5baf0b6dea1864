package check

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/repository"
)

// This file gathers the parts of a round that come from the members and their hosts.

const (
	// electionTimeout is how long members that run without a leader may be electing one. It is longer than etcd's
	// election timeout, 1 s unless configured.
	electionTimeout = 5 * time.Second
	// HostsTimeout limits the wait for the members' own hosts, which may be unreachable.
	HostsTimeout = 40 * time.Second
	// repairHostsTimeout replaces it with [Target].Repair. It leaves time for an election after a host has used its part.
	repairHostsTimeout = 3 * time.Minute
)

// A surveyDepth is when a survey includes the hosts, their disks and the agents.
type surveyDepth int

const (
	hostsNever    surveyDepth = iota
	hostsInOutage             // if a member is stopped, or none serves
	hostsAlways
)

// CheckMembers returns what [Run] finds about the members without their hosts and without the stores. It returns an
// error if no member can be asked, because of a file of the login.
func (t Target) CheckMembers(ctx context.Context) (*Result, error) {
	c := &Result{Cluster: t.Name}
	client, err := t.Connect(nil)
	if err != nil {
		return c, err
	}
	defer client.Close()

	c.Survey = (&Observer{target: t, client: client}).survey(ctx)
	j := Round{Survey: c.Survey, Facts: c.Survey.Facts(t.Name)}.Judge(t.Thresholds)
	c.Diagnosis = j.Diagnosis
	c.add(j.Observed...)
	c.finish(t.Command)
	return c, nil
}

// survey asks the members and, as deep as the observer looks, their hosts.
func (ob *Observer) survey(ctx context.Context) (o diagnosis.Survey) {
	endpoints := ob.client.Endpoints()
	if ob.depth == hostsAlways {
		if o = ob.surveyHosts(ctx, o, endpoints); len(o.Members) > 0 {
			return o
		}
	}

	hosts := o.Hosts
	o = ob.surveyMembers(ctx)
	o.Hosts = hosts
	isStopped := func(m diagnosis.ObservedMember) bool { return m.Answer() == diagnosis.Closed }
	isOutage := o.Serving() != decide.QuorumYes || slices.ContainsFunc(o.Members, isStopped)
	if ob.depth == hostsInOutage && isOutage {
		return ob.surveyHosts(ctx, o, endpoints)
	}
	return o
}

// surveyMembers asks only the endpoints. While members may be electing a leader, it asks again, unless the hosts or the
// next round follow.
func (ob *Observer) surveyMembers(ctx context.Context) diagnosis.Survey {
	hostsFollow := ob.depth == hostsInOutage && ob.target.Restorer != nil
	if hostsFollow {
		ctx = etcd.WithoutElectionWait(ctx)
	}
	client, first := ob.client, time.Now()
	var reading sync.WaitGroup
	if first.Sub(ob.details.At) >= ob.DetailsValid || len(ob.details.Peeks) != len(client.Endpoints()) {
		// At the same time, so that a silent member is waited for once.
		reading.Go(func() { ob.details = diagnosis.ReadDetails(ctx, client, first) })
	}

	for now := first; ; now = time.Now() {
		o := diagnosis.Ask(ctx, client, now)
		reading.Wait()
		o = o.Complete(ctx, client, ob.details)
		mayWait := !hostsFollow && ob.series == nil && now.Sub(first) <= electionTimeout
		if !mayWait || !o.Electing() || timeout.Sleep(ctx, time.Second) != nil {
			return ob.compareMembers(ctx, client, o)
		}
	}
}

// compareMembers adds the configured names to a survey, and how the data of its members differs. Hashes are expensive,
// so a series reads them with the details, and after each sign that members were restarted or replaced.
func (ob *Observer) compareMembers(ctx context.Context, client *etcd.Client, o diagnosis.Survey) diagnosis.Survey {
	o.Rename(ob.target.MemberNames)
	was := ob.previous
	if o.Healthy == 0 {
		ob.previous, ob.hasSign = diagnosis.Survey{}, false
		return o
	}
	ob.previous = o
	ob.hasSign = o.Healthy != was.Healthy || o.Revision < was.Revision || raftIndex(o) < raftIndex(was) ||
		o.RaftTerm != was.RaftTerm || !slices.Equal(o.ClusterIDs, was.ClusterIDs) || !slices.Equal(o.Alarms, was.Alarms)

	isDue := ob.series == nil || ob.hasSign || ob.details.At.Equal(o.Time)
	if isDue {
		ob.difference = client.CompareData(ctx, o.Statuses)
	}
	if o.Difference = ob.difference; !isDue && o.Difference.What == "" {
		o.Difference = client.CompareRevisions(ctx, o.Statuses)
	}
	return o
}

// raftIndex returns the highest one of the members.
func raftIndex(o diagnosis.Survey) (index uint64) {
	for _, s := range o.Statuses {
		index = max(index, s.RaftIndex)
	}
	return index
}

// surveyHosts surveys the cluster with its hosts, in a limited time. If that fails, it returns the earlier survey of
// the endpoints, which can be empty, with the reason.
func (ob *Observer) surveyHosts(ctx context.Context, earlier diagnosis.Survey, endpoints []string) diagnosis.Survey {
	t := ob.target
	if t.Restorer == nil {
		earlier.Hosts.Hosts = diagnosis.Hosts{Access: diagnosis.NoMembers, Distribution: t.Distribution}
		return earlier
	}
	limit := HostsTimeout
	if t.Repair != nil {
		limit = repairHostsTimeout
	}
	ctx, cancel := timeout.Limit(ctx, limit, fmt.Errorf("hosts and stores have not answered within %s", limit))
	defer cancel()

	o, err := ob.surveyAsRestore(ctx, earlier, endpoints)
	if first := o.Hosts; err == nil && first.NeedsSecondReading() {
		if o, err = ob.surveyAsRestore(ctx, o, endpoints); err == nil {
			o.Hosts = o.Hosts.ConfirmedBy(first)
		}
	}
	if err != nil {
		earlier.Hosts.Hosts = diagnosis.Hosts{Access: diagnosis.HostsFail, Why: err.Error()}
		return earlier
	}

	if t.Agents != nil {
		if _, err := t.Agents(); err != nil { // they were not asked; a restore reports why
			o.Hosts.Agents.Promote, o.Hosts.Agents.PrimariesWait = true, false
		}
	}
	return o
}

// surveyAsRestore returns the survey of a restore, and keeps the history that the restore has loaded. Earlier answers
// of the endpoints stay unless a member has recovered since, because they were waited for to the end.
func (ob *Observer) surveyAsRestore(ctx context.Context, earlier diagnosis.Survey, endpoints []string) (
	diagnosis.Survey, error) {
	t := ob.target
	r, err := t.Restorer(ctx)
	if err != nil {
		return earlier, err
	}
	client, err := t.Connect(nil) // an earlier one would repeat its last error until it dials again
	if err != nil {
		return earlier, err
	}
	defer client.Close()

	var reading sync.WaitGroup
	defer reading.Wait()
	peeking, stopPeeking := context.WithCancel(ctx)
	defer stopPeeking()
	details := sync.OnceValue(func() diagnosis.Details { return diagnosis.ReadDetails(peeking, client, time.Now()) })
	isFirst := len(earlier.Members) == 0
	if isFirst {
		reading.Go(func() { details() })
	}

	complete := func(o diagnosis.Survey) diagnosis.Survey {
		if !isFirst && o.Healthy <= earlier.Healthy {
			return earlier
		}
		if o.IsCut {
			stopPeeking()
		}
		ctx := etcd.WithoutElectionWait(ctx)
		return ob.compareMembers(ctx, client, o.Complete(ctx, client, details()))
	}
	found, stored, err := r.Survey(ctx, restore.SurveyRequest{Endpoints: endpoints, Gone: t.Gone, Complete: complete})
	if err != nil {
		return earlier, err
	}
	if repo, ok := r.Repository.(*repository.Repository); ok && ob.stores.repo == nil {
		ob.stores.keepHistory(repo, stored)
	}
	return found, nil
}
