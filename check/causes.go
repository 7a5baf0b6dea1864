package check

import (
	"cmp"
	"context"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// This file joins what the endpoints, the hosts and the stores have shown into the facts of the diagnosis.

// diagnose completes the facts, and adds the problems of etcd before all others.
func (t Target) diagnose(ctx context.Context, c *Result) {
	if c.Facts.WentBack != nil && c.Survey.Hosts.Hosts.Access == diagnosis.NotAsked {
		t.surveyHosts(ctx, c, nil) // they can show that a restore is the wrong remedy
	}
	c.Survey.AddTo(&c.Facts)
	c.Facts.IsRepairedOnNode = t.IsRepairedOnNode
	t.addFreeSpace(ctx, c)
	t.compareWithQueue(ctx, c)
	if t.Repair != nil {
		t.Repair(&c.Facts)
	}
	c.Diagnosis = diagnosis.Find(c.Facts)
	c.Serving = c.Diagnosis.Quorum
	ofEtcd := slices.Concat(JudgeHistory(c.Diagnosis), Judge(c.Diagnosis, c.Survey, t.Thresholds))
	slices.SortStableFunc(ofEtcd, func(a, b message.Finding) int { return cmp.Compare(rank(a), rank(b)) })
	c.Problems = slices.Insert(c.Problems, 0, ofEtcd...)
}

// compareWithQueue reports a cluster that lacks queued changes. It asks the members again first, because clients have
// written while the store was waited for. A repair prints the result among all that was not compared.
func (t Target) compareWithQueue(ctx context.Context, c *Result) {
	if c.Facts.CompareWithQueue() == "" {
		return
	}
	if client, err := t.Connect(nil); err == nil { // else the earlier answers stay
		defer client.Close()
		statuses, _ := client.Status(ctx) // the error is that of ctx
		for _, s := range statuses {
			isIt := func(m diagnosis.Member) bool { return m.Name == s.Label() && m.ClusterID == etcd.HexID(s.ClusterID) }
			if i := slices.IndexFunc(c.Facts.Members, isIt); i >= 0 && s.Err == nil {
				c.Facts.Members[i].Revision = s.Revision
			}
		}
	}
	if behind := c.Facts.CompareWithQueue(); behind != "" && t.Repair == nil {
		c.add(NewFinding(message.Critical, ProblemWentBack, behind, "").
			Offering(message.Run("repair", t.Name).After("bring the store back")))
	}
}

// rank puts what is wrong with the cluster as a whole before the members.
func rank(p message.Finding) int {
	if p.Name == ProblemWentBack || p.Name == ProblemQuorum || p.Name == ProblemAccess && p.Subject == "" {
		return 0
	}
	return 1
}

// UnseenHosts returns which hosts and disks were asked for, and have not answered.
func (c *Result) UnseenHosts() (unseen []string) {
	switch hosts := c.Facts.Hosts; hosts.Access {
	case diagnosis.NoMembers:
		return []string{"the hosts, because no configuration names them"}
	case diagnosis.HostsFail:
		return []string{"the hosts: " + hosts.Why}
	case diagnosis.HostsAsked:
		for _, m := range c.Facts.Members {
			if m.Disk.State == diagnosis.Unread && !slices.Contains(c.Facts.Gone, m.Name) {
				unseen = append(unseen, "the disk of "+m.Name+": "+m.Disk.Why)
			}
		}
	}
	return unseen
}
