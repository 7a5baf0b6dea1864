package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/sys/clock"
	"github.com/requorum/requorum/internal/sys/loopback"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/restore"
)

const (
	// electionPatience is how long members that run without a leader may be electing one. It is longer than etcd's
	// election timeout, 1 s unless configured.
	electionPatience = 5 * time.Second
	// HostPatience limits the wait for the members' own hosts, which may be unreachable.
	HostPatience = 40 * time.Second
	// repairPatience replaces it with [Target].ReadsHosts. It leaves time for an election after a host has used its part.
	repairPatience = 3 * time.Minute
)

// checkMembers asks every member, and reports whether any is healthy.
func (t Target) checkMembers(ctx context.Context, c *Result) (serving bool) {
	client, err := t.Connect(nil)
	if err != nil {
		c.add(health.Failure(problem.Unknown, health.Access, "members", err))
		return false
	}
	defer client.Close()
	o, err := t.observe(ctx, client)
	if err != nil {
		return false // interrupted
	}
	var unnamed []string
	var diagnosis *restore.Diagnosis
	unread := errNoMembers // why there is no diagnosis
	switch {
	case o.Serving() == health.ServingYes:
		isStopped := func(m health.Member) bool { return m.Proves == cluster.AnswerNothingListens }
		needsDisks := t.ReadsHosts || slices.ContainsFunc(o.Members, isStopped) // its disk decides whether it may start
		if t.Restorer != nil && needsDisks {
			diagnosis, unread = t.diagnose(ctx)
		}
	case t.Restorer != nil:
		diagnosis, unread = t.diagnose(ctx)
		if diagnosis != nil && diagnosis.State == restore.StateServing { // perhaps it was an election, which has ended
			if again, err := t.observe(ctx, client); err == nil && again.Healthy > 0 {
				o = again
			}
		}
	default:
		o, unnamed = t.observeListed(ctx, client, o)
	}
	for _, m := range o.Members {
		c.Members = append(c.Members, Member{Name: m.Name, Endpoint: m.Endpoint, Healthy: m.Healthy,
			Leader:  m.Leader,
			Learner: m.Learner,
			Version: m.Version, Revision: m.Revision, DBBytes: m.DBBytes, Error: m.Error})
	}
	c.Serving, c.statuses = o.Serving(), o.Statuses
	c.Facts = o.Facts(t.Name)
	c.Facts.Kubernetes = t.Kubernetes
	c.askedHosts = !errors.Is(unread, errNoMembers)
	t.addDisks(&c.Facts, o, diagnosis, unread)
	t.addFreeSpace(ctx, c)
	problems := health.Judge(c.Cluster, o, t.Thresholds)
	if diagnosis == nil {
		adviseUnread(c.Cluster, problems, unread)
	}
	whole := slices.IndexFunc(problems, func(p health.Finding) bool {
		return p.Name == health.Quorum || p.Name == health.Access && p.Subject == ""
	})
	if whole >= 0 { // what is wrong with the cluster as a whole comes before the members
		p := problems[whole]
		switch {
		case diagnosis == nil:
		case c.Serving != health.ServingYes:
			p = c.diagnosed(*diagnosis, o)
		case p.NeedsDisks:
			p.Advise() // each member has its own advice
		}
		c.add(p)
		problems = slices.Delete(problems, whole, whole+1)
	}
	if diagnosis != nil {
		adviseStopped(problems, o.Members, *diagnosis)
	}
	c.add(problems...)
	if len(unnamed) > 0 {
		c.add(health.NewFinding(problem.Warning, health.Unasked,
			"the newest backup names members that the configuration does not: "+strings.Join(unnamed, ", "),
			"add the client URL of every member to endpoints"))
	}
	return o.Healthy > 0
}

// observe asks the members for their state. While members may be electing a leader, it asks again, unless diagnose
// follows. The only error is that of ctx.
func (t Target) observe(ctx context.Context, client *cluster.Client) (health.Observation, error) {
	details := sync.OnceValue(func() health.Details { return health.ReadDetails(ctx, client, time.Now()) })
	for first := time.Now(); ; {
		now := time.Now()
		o, err := health.ObserveWhile(ctx, client, details, now)
		if err != nil || !o.Electing() || t.Restorer != nil || now.Sub(first) > electionPatience {
			o.Rename(t.MemberNames)
			if o.Healthy > 0 {
				o.Difference = client.CompareData(ctx, o.Statuses)
			}
			return o, err
		}
		if err := clock.Sleep(ctx, time.Second); err != nil {
			return o, err
		}
	}
}

// observeListed observes the cluster again, including members that are in the newest backup but not in the
// configuration: after a replacement, they may be the cluster. Without such members, it returns o.
func (t Target) observeListed(ctx context.Context, client *cluster.Client,
	o health.Observation) (all health.Observation, unnamed []string) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return o, nil
	}
	var stored health.Stored
	stored.Snapshots, _ = repo.Marked(ctx) // checkBackups reports what cannot be listed
	newest, ok := stored.Newest()
	if !ok {
		return o, nil
	}
	manifest, err := repo.Manifest(ctx, newest)
	if err != nil {
		return o, nil
	}
	endpoints := client.Endpoints()
	here := slices.ContainsFunc(endpoints, loopback.URL)
	for _, m := range manifest.Members {
		if slices.ContainsFunc(m.ClientURLs, func(u string) bool { return slices.Contains(endpoints, u) }) {
			continue
		}
		// On this machine another etcd may have the port of a member that is elsewhere.
		if i := slices.IndexFunc(m.ClientURLs, func(u string) bool { return here || !loopback.URL(u) }); i >= 0 {
			unnamed = append(unnamed, m.ClientURLs[i])
		}
	}
	if len(unnamed) == 0 {
		return o, nil
	}
	more, err := t.Connect(slices.Concat(endpoints, unnamed))
	if err != nil {
		return o, nil
	}
	defer more.Close()
	if all, err = t.observe(ctx, more); err != nil {
		return o, nil
	}
	return all, unnamed
}

// errNoMembers is why no disk can be read if only endpoints are configured.
var errNoMembers = errors.New("the configuration has no members")

// diagnose asks the hosts of the members whether the cluster serves, and reads their disks, in a limited time.
func (t Target) diagnose(ctx context.Context) (*restore.Diagnosis, error) {
	r, err := t.Restorer(ctx)
	if err != nil {
		return nil, err
	}
	limit := HostPatience
	if t.ReadsHosts {
		limit = repairPatience
	}
	ctx, cancel := patience.Limit(ctx, limit,
		fmt.Errorf("hosts and stores have not answered within %s", limit))
	defer cancel()
	d, err := r.Diagnose(ctx)
	if err != nil {
		return nil, err
	}
	return &d, nil
}

// adviseUnread replaces the advice to run check, which has just failed to read the disks.
func adviseUnread(name string, problems []health.Finding, why error) {
	step := "repair what keeps requorum from the disks"
	if errors.Is(why, errNoMembers) {
		step = "look at all data dirs as docs/alerts.md shows, or add members to the configuration"
	}
	again := decide.Outage{Cluster: name}.Check().After("before you start a member, " + step)
	for i, p := range problems {
		if !p.NeedsDisks {
			continue
		}
		problems[i].Advise(append([]advice.Choice{again}, p.Offer.Choices[1:]...)...)
		if p.Name == health.MemberDown {
			problems[i].What += fmt.Sprintf(", and its disk was not read (%v)", why)
		}
	}
}

// adviseStopped gives each stopped member the advice that follows from the disks.
func adviseStopped(problems []health.Finding, members []health.Member, d restore.Diagnosis) {
	for _, m := range members {
		i := slices.IndexFunc(problems, func(p health.Finding) bool {
			return p.Name == health.MemberDown && p.Subject == m.Endpoint
		})
		if i < 0 || m.Proves != cluster.AnswerNothingListens {
			continue
		}
		found, choices := d.Outage.AdviseMember(m.Name)
		if found != "" {
			problems[i].What += ", and " + found
		}
		problems[i].Advise(choices...)
	}
}

// diagnosed returns the problem that a diagnosis describes.
func (c *Result) diagnosed(d restore.Diagnosis, o health.Observation) health.Finding {
	p := health.NewFinding(problem.Critical, health.Quorum, d.What, d.Advice)
	p.Offer = d.Offer
	switch d.State {
	case restore.StateServing:
		c.Serving = health.ServingYes
		p = health.NewFinding(problem.Unknown, health.Access, d.What, "").Offering(advice.CheckConfig())
	case restore.StateStopped, restore.StateLost:
		c.Serving = health.ServingNo
	case restore.StateUnknown:
		c.Serving = health.ServingUnknown
		if !o.Electing() { // no member reports that it has lost the quorum
			p.Severity = problem.Unknown
		}
	}
	return p
}
