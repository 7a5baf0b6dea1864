package check

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// This file joins what the endpoints, the hosts and the stores have shown into the facts of the diagnosis.

// judgeRound completes the facts of the round, and adds its problems before all others. refusals are those of a
// forecast.
func (t Target) judgeRound(ctx context.Context, r *Result, refusals []message.Finding) {
	isSurveyed := len(r.Survey.Members) > 0
	if isSurveyed {
		t.addFreeSpace(ctx, r)
		t.compareWithQueue(ctx, r)
	}
	if isSurveyed && t.Repair != nil {
		t.Repair(&r.Facts)
	}

	r.round.Facts = r.Facts
	j := r.round.Judge(t.Thresholds)
	if r.Diagnosis = j.Diagnosis; isSurveyed {
		r.Serving = j.Diagnosis.Quorum
	}
	r.Problems = slices.Insert(r.Problems, 0, j.Unsettled...)
	r.addRefusals(refusals, time.Now())

	ofEtcd := slices.Concat(j.Proven, j.Observed)
	slices.SortStableFunc(ofEtcd, func(a, b message.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	r.Problems = slices.Insert(r.Problems, 0, ofEtcd...)
	r.addExcused(j.Excused)
}

// addExcused adds notes for the findings that maintenance explains.
func (r *Result) addExcused(excused []message.Finding) {
	for _, f := range excused {
		r.Notes = append(r.Notes, "in maintenance: "+f.What)
	}
}

// compareWithQueue reports a cluster that lacks queued changes. It asks the members again first, because clients have
// written while the store was waited for. A repair prints the result among all that was not compared.
func (t Target) compareWithQueue(ctx context.Context, r *Result) {
	if r.Facts.CompareWithQueue() == "" {
		return
	}
	if client, err := t.Connect(nil); err == nil { // else the earlier answers stay
		defer client.Close()
		statuses, _ := client.Status(ctx) // the error is that of ctx
		for _, s := range statuses {
			isIt := func(m diagnosis.Member) bool { return m.Name == s.Label() && m.ClusterID == etcd.HexID(s.ClusterID) }
			if i := slices.IndexFunc(r.Facts.Members, isIt); i >= 0 && s.Err == nil {
				r.Facts.Members[i].Revision = s.Revision
			}
		}
	}
	if behind := r.Facts.CompareWithQueue(); behind != "" && t.Repair == nil {
		r.add(NewFinding(message.Critical, ProblemWentBack, behind, "").
			Offering(message.Run("repair", t.Name).After(history.AdviseUnlisted(r.Facts.Stores.Unlisted))))
	}
}

// rank puts what is wrong with the cluster as a whole before the members, and these before the stores.
func rank(p message.Finding) int {
	if p.Name == ProblemWentBack || p.Name == ProblemQuorum || p.Name == ProblemAccess && p.Subject == "" {
		return 0
	}
	if p.Name == ProblemTwoWriters {
		return 2
	}
	return 1
}

// UnseenHosts returns which hosts and disks were asked for, and have not answered.
func (r *Result) UnseenHosts() (unseen []string) {
	switch hosts := r.Facts.Hosts; hosts.Access {
	case diagnosis.NoMembers:
		return []string{"the hosts, because no configuration names them"}
	case diagnosis.HostsFail:
		return []string{"the hosts: " + hosts.Why}
	case diagnosis.HostsAsked:
		for _, m := range r.Facts.Members {
			if m.Disk.State == diagnosis.Unread && !slices.Contains(r.Facts.Gone, m.Name) {
				unseen = append(unseen, "the disk of "+m.Name+": "+m.Disk.Why)
			}
		}
	}
	return unseen
}
