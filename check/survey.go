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

// This file decides how deep a check surveys the cluster.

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
	if err := t.survey(ctx, c, hostsNever); err != nil {
		return c, err
	}
	c.Diagnosis = diagnosis.Find(c.Survey.Facts(t.Name))
	c.add(Judge(c.Diagnosis, c.Survey, t.Thresholds)...)
	c.finish(t.Command)
	return c, nil
}

// survey sets c.Survey. It returns an error if no member can be asked, because of a file of the login.
func (t Target) survey(ctx context.Context, r *Result, d surveyDepth) error {
	client, err := t.Connect(nil)
	if err != nil {
		return err
	}
	defer client.Close()
	endpoints := client.Endpoints()

	if d == hostsAlways {
		t.surveyHosts(ctx, r, endpoints)
	}
	if len(r.Survey.Members) > 0 {
		return nil
	}

	hosts := r.Survey.Hosts
	r.Survey = t.surveyMembers(ctx, client, d == hostsInOutage && t.Restorer != nil)
	r.Survey.Hosts = hosts
	isStopped := func(m diagnosis.ObservedMember) bool { return m.Answer() == diagnosis.Closed }
	isOutage := r.Survey.Serving() != decide.QuorumYes || slices.ContainsFunc(r.Survey.Members, isStopped)
	if d == hostsInOutage && isOutage {
		t.surveyHosts(ctx, r, endpoints)
	}
	return nil
}

// surveyMembers asks only the endpoints. While members may be electing a leader, it asks again, unless the hosts are
// asked next.
func (t Target) surveyMembers(ctx context.Context, client *etcd.Client, hostsFollow bool) diagnosis.Survey {
	if hostsFollow {
		ctx = etcd.WithoutElectionWait(ctx)
	}
	first := time.Now()
	details := sync.OnceValue(func() diagnosis.Details { return diagnosis.ReadDetails(ctx, client, first) })
	var reading sync.WaitGroup
	defer reading.Wait()
	reading.Go(func() { details() }) // at the same time, so that a silent member is waited for once

	for {
		o := diagnosis.Ask(ctx, client, time.Now()).Complete(ctx, client, details())
		if hostsFollow || !o.Electing() || o.Time.Sub(first) > electionTimeout || timeout.Sleep(ctx, time.Second) != nil {
			return t.compareMembers(ctx, client, o)
		}
	}
}

// compareMembers adds the configured names to a survey, and how the data of its members differs.
func (t Target) compareMembers(ctx context.Context, client *etcd.Client, o diagnosis.Survey) diagnosis.Survey {
	o.Rename(t.MemberNames)
	if o.Healthy > 0 {
		o.Difference = client.CompareData(ctx, o.Statuses)
	}
	return o
}

// surveyHosts surveys the cluster with its hosts, in a limited time. If that fails, c.Survey only gets the reason.
func (t Target) surveyHosts(ctx context.Context, r *Result, endpoints []string) {
	if t.Restorer == nil {
		r.Survey.Hosts.Hosts = diagnosis.Hosts{Access: diagnosis.NoMembers, Distribution: t.Distribution}
		return
	}
	limit := HostsTimeout
	if t.Repair != nil {
		limit = repairHostsTimeout
	}
	ctx, cancel := timeout.Limit(ctx, limit, fmt.Errorf("hosts and stores have not answered within %s", limit))
	defer cancel()
	if err := t.surveyAsRestore(ctx, r, endpoints); err != nil {
		r.Survey.Hosts.Hosts = diagnosis.Hosts{Access: diagnosis.HostsFail, Why: err.Error()}
		return
	}
	if t.Agents != nil {
		if _, err := t.Agents(); err != nil { // they were not asked; a restore reports why
			r.Survey.Hosts.Agents.Promote, r.Survey.Hosts.Agents.PrimariesWait = true, false
		}
	}
}

// surveyAsRestore sets c.Survey to the survey of a restore, and keeps the history that the restore has loaded. Earlier
// answers of the endpoints stay unless a member has recovered since, because they were waited for to the end.
func (t Target) surveyAsRestore(ctx context.Context, res *Result, endpoints []string) error {
	r, err := t.Restorer(ctx)
	if err != nil {
		return err
	}
	client, err := t.Connect(nil) // an earlier one would repeat its last error until it dials again
	if err != nil {
		return err
	}
	defer client.Close()

	var reading sync.WaitGroup
	defer reading.Wait()
	peeking, stopPeeking := context.WithCancel(ctx)
	defer stopPeeking()
	details := sync.OnceValue(func() diagnosis.Details { return diagnosis.ReadDetails(peeking, client, time.Now()) })
	isFirst := len(res.Survey.Members) == 0
	if isFirst {
		reading.Go(func() { details() })
	}

	complete := func(o diagnosis.Survey) diagnosis.Survey {
		if !isFirst && o.Healthy <= res.Survey.Healthy {
			return res.Survey
		}
		if o.IsCut {
			stopPeeking()
		}
		ctx := etcd.WithoutElectionWait(ctx)
		return t.compareMembers(ctx, client, o.Complete(ctx, client, details()))
	}
	found, stored, err := r.Survey(ctx, restore.SurveyRequest{Endpoints: endpoints, Gone: t.Gone, Complete: complete})
	if err != nil {
		return err
	}
	if repo, ok := r.Repository.(*repository.Repository); ok && res.repo == nil {
		res.keepHistory(repo, stored)
	}
	res.Survey = found
	return nil
}
