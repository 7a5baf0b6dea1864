package check

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/requorum/requorum/internal/history/deletion"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/repository"
)

// addDisks adds what the hosts have shown to the facts. d is nil if they were not read; then why is the reason.
func (t Target) addDisks(f *diagnosis.Facts, o health.Observation, d *restore.Diagnosis, why error) {
	if d == nil {
		if t.ReadsHosts {
			f.Unseen = append(f.Unseen, "the hosts: "+why.Error())
		}
		return
	}
	f.Disks, f.Serves = &d.Outage, f.Serves || d.Outage.Serves
	// Endpoints can differ from the client URLs of the members. Then a member that does not answer has no name.
	configured := slices.Sorted(maps.Values(t.MemberNames))
	f.Members = slices.DeleteFunc(f.Members, func(m diagnosis.Member) bool {
		return !m.Healthy && !slices.Contains(configured, m.Name)
	})
	for _, name := range configured {
		if !slices.ContainsFunc(f.Members, func(m diagnosis.Member) bool { return m.Name == name }) {
			serves := slices.Contains(d.Outage.Serving, name)
			isRemoved := !serves && o.IsUnlisted(name) // the client no longer asks such a member
			f.Members = append(f.Members, diagnosis.Member{Name: name, Healthy: serves, Unlisted: isRemoved})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(d.Outage.Unread)) {
		f.Unseen = append(f.Unseen, "the disk of "+name+": "+d.Outage.Unread[name])
	}
}

// addDisksAfterGoingBack reads the hosts of a cluster that went back, because they can show that a restore is the wrong
// remedy. If they cannot be read, the restore that is offered reads them itself.
func (t Target) addDisksAfterGoingBack(ctx context.Context, c *Result) {
	wentBack := slices.ContainsFunc(c.found, func(p health.Finding) bool { return p.Name == health.WentBack })
	if !wentBack || t.Restorer == nil || c.askedHosts {
		return
	}
	if d, err := t.diagnose(ctx); err == nil {
		c.Facts.Disks = &d.Outage
	}
}

// findDeletion adds to the facts whether the running cluster lacks many keys that its line had.
func (t Target) findDeletion(ctx context.Context, repo *repository.Repository, finder *state.Finder, line string,
	c *Result) {
	history, err := deletion.Find(ctx, finder, repo, line, nil)
	keys, countErr := t.countKeys(ctx, c.Members)
	if countErr == nil {
		c.Facts.Deletion, c.Facts.Missing = history.CompareRunning(keys)
	}
	if err = cmp.Or(err, countErr); err != nil {
		c.addUnseen("whether keys were deleted: " + err.Error())
	}
}

// countKeys counts the keys on the healthy member with the highest revision.
func (t Target) countKeys(ctx context.Context, members []Member) (int64, error) {
	var newest Member
	for _, m := range members {
		if m.Healthy && m.Revision >= newest.Revision {
			newest = m
		}
	}
	if !newest.Healthy {
		return 0, errors.New("no member answers")
	}
	client, err := t.Connect([]string{newest.Endpoint})
	if err != nil {
		return 0, err
	}
	defer client.Close()
	return client.CountKeys(ctx, newest.Endpoint)
}

// addCauses completes the facts, and lets the diagnosis correct the problems whose symptoms alone mislead.
func (c *Result) addCauses() {
	for _, p := range c.found {
		switch {
		case p.Offer == nil:
		case p.Name == health.WentBack:
			c.Facts.WentBack = &diagnosis.Comparison{What: p.What, Choices: p.Offer.Choices}
		case p.Name == health.Diverged:
			c.Facts.Diverged = &diagnosis.Comparison{What: p.What, Choices: p.Offer.Choices}
		}
	}
	causes := diagnosis.Find(c.Facts)
	hasRemedy := slices.ContainsFunc(causes, func(cause diagnosis.Cause) bool { return cause.Remedy != nil })
	for _, cause := range causes {
		switch cause.Kind {
		case diagnosis.Deletion:
			c.warn(health.Deletion, cause.What, cause.Choices()...)
		case diagnosis.Moved:
			c.explain(health.Quorum, "", cause)
		case diagnosis.Removed:
			if disks := c.Facts.Disks; disks != nil && disks.Unfit[cause.Members[0]] == "" { // else a restore has left it out
				c.explain(health.MemberDown, c.endpointOf(cause.Members[0]), cause)
			}
		case diagnosis.DataLost:
			if disks := c.Facts.Disks; !slices.Contains(disks.Empty, cause.Members[0]) { // only its crashes show it
				c.explain(health.MemberDown, c.endpointOf(cause.Members[0]), cause)
			}
		case diagnosis.Certificate, diagnosis.Settings, diagnosis.DiskFull:
			isDown := c.explain(health.MemberDown, c.endpointOf(cause.Members[0]), cause)
			if cause.Kind == diagnosis.DiskFull && !isDown { // it serves until its log file ends
				c.add(warning(health.DiskFull, cause.What, cause.Choices()...).About(cause.Members[0]))
			}
			if cause.Kind == diagnosis.Settings && !hasRemedy {
				c.explain(health.WentBack, "", cause)
			}
			if !c.Facts.Serves && !hasRemedy { // neither a start nor a restore would help
				c.explain(health.Quorum, "", diagnosis.Cause{What: cause.Members[0] + " needs a repair by hand first"})
			}
		}
	}
}

// explain adds a cause to the problem with a name and a subject, and replaces its advice. It reports whether there is
// such a problem.
func (c *Result) explain(name, subject string, cause diagnosis.Cause) (exists bool) {
	for i, p := range c.found {
		if p.Name == name && p.Subject == subject {
			c.found[i].What += "; " + cause.What
			c.found[i].Advise(cause.Choices()...)
			exists = true
		}
	}
	return exists
}

func (c *Result) endpointOf(member string) string {
	for _, m := range c.Members {
		if m.Name == member {
			return m.Endpoint
		}
	}
	return ""
}
