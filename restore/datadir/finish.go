package datadir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// startTime is how long members that a person has started may take to answer, unless the options have a deadline.
	startTime = 30 * time.Second
	// quietTime is how long that may take without a line for the person.
	quietTime = 2 * time.Second
	startPoll = 250 * time.Millisecond
)

// Locate waits until every member of the decision answers, except those in o.Without. It corrects their client URLs in
// the plan, and returns them.
func (d *Decision) Locate(ctx context.Context, o Options) (endpoints []string, _ error) {
	known := append(namesOf(listPlanned(d.Plan.Members)), d.Plan.Without...)
	if err := checkNames("--without", o.Without, known); err != nil {
		return nil, err
	}
	s := &search{plan: &d.Plan, options: o, found: map[string]string{}, failures: map[string]error{}}
	s.addCandidates(o.Endpoints)
	for _, m := range s.missing() {
		s.addCandidates([]string{m.ClientURL})
	}
	if len(s.missing()) == 0 {
		return nil, flagErrorf("--without leaves out every member")
	}

	if err := s.wait(ctx); err != nil {
		return nil, err
	}
	for i, m := range d.Plan.Members {
		if url, isFound := s.found[m.Name]; isFound {
			d.Plan.Members[i].ClientURL = url
			endpoints = append(endpoints, url)
		}
	}
	return endpoints, nil
}

// Finish proves the cluster of a decision after [Decision.Locate], releases Patroni, and waits for all clients. The
// report and the errors are those of [restore.ProveHostless].
func Finish(ctx context.Context, o Options, d Decision) (_ restore.Report, err error) {
	if d.Plan.Elsewhere != "" {
		o = o.asCopy(d.Plan.Cluster)
	}
	if o.Agents, err = d.Clients.addTo(o.Agents, o.PatroniTLS); err != nil {
		return restore.Report{}, err
	}
	o.AgentDeadline = cmp.Or(o.AgentDeadline, clientDeadline)
	return restore.ProveHostless(ctx, o.Options, o.Request, d.Plan)
}

// A search finds the client URLs of the restored members. It knows each member by its id.
type search struct {
	plan    *restore.Plan
	options Options

	candidates []string
	found      map[string]string // client URLs by member
	failures   map[string]error  // by candidate
}

// errOtherCluster is the failure of a candidate at which another cluster answers.
var errOtherCluster = errors.New("its etcd runs on another data dir than this file has written")

func (s *search) addCandidates(urls []string) {
	for _, url := range urls {
		if url != "" && !slices.Contains(s.candidates, url) {
			s.candidates = append(s.candidates, url)
		}
	}
}

// missing returns the members that are expected, and have not answered.
func (s *search) missing() []hostapi.Member {
	return slices.DeleteFunc(slices.Clone(s.plan.Members), func(m hostapi.Member) bool {
		return s.found[m.Name] != "" || slices.Contains(s.options.Without, m.Name)
	})
}

// wait asks the candidates until no member is missing, or until waiting cannot help.
func (s *search) wait(ctx context.Context) error {
	begun, isAnnounced := time.Now(), false
	for {
		asked := len(s.candidates)
		if err := s.askCandidates(ctx); err != nil {
			return err
		}
		missing := s.missing()
		if len(missing) == 0 {
			return nil
		}

		hasNewCandidates := len(s.candidates) > asked
		isHopeless := !hasNewCandidates && !slices.ContainsFunc(missing, s.mayBeStarting)
		if isHopeless || time.Since(begun) > cmp.Or(s.options.HealthDeadline, startTime) {
			return s.explain(missing)
		}

		if !isAnnounced && time.Since(begun) > quietTime && s.options.Progress != nil {
			s.options.Progress.Say("waiting for etcd on %s", strings.Join(namesOf(listPlanned(missing)), ", "))
			isAnnounced = true
		}
		if err := timeout.Sleep(ctx, startPoll); err != nil {
			return err
		}
	}
}

// askCandidates asks every candidate once. The URLs that a restored member lists become candidates.
func (s *search) askCandidates(ctx context.Context) error {
	c, err := s.options.Connect(s.candidates)
	if err != nil {
		return err
	}
	defer c.Close()
	statuses, err := c.Status(ctx)
	if err != nil {
		return err
	}

	var ours []string
	for _, status := range statuses {
		s.failures[status.Endpoint] = status.Err
		if status.Err != nil {
			continue
		}
		if etcd.HexID(status.ClusterID) != s.plan.Prepared.ClusterID {
			s.failures[status.Endpoint] = fmt.Errorf("%s: %w", status.Endpoint, errOtherCluster)
			continue
		}

		// A later candidate wins, because the caller's endpoints may be a load balancer.
		ours = append(ours, status.Endpoint)
		for name, id := range s.plan.Prepared.MemberIDs {
			if id == etcd.HexID(status.MemberID) && !slices.Contains(s.options.Without, name) {
				s.found[name] = status.Endpoint
			}
		}
	}

	if len(ours) > 0 && len(s.missing()) > 0 {
		s.addListed(ctx, ours)
	}
	return nil
}

// addListed adds the client URLs that the cluster lists. After an error, the next round asks again.
func (s *search) addListed(ctx context.Context, endpoints []string) {
	c, err := s.options.Connect(endpoints)
	if err != nil {
		return
	}
	defer c.Close()

	members, _ := c.Members(ctx)
	for _, m := range members {
		s.addCandidates(reachableClientURLs(catalog.Member{PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs}))
	}
}

// mayBeStarting reports whether a missing member can still answer without the help of a person.
func (s *search) mayBeStarting(m hostapi.Member) bool {
	return slices.ContainsFunc(append([]string{m.ClientURL}, s.options.Endpoints...), func(url string) bool {
		err := s.failures[url]
		isRejected := errors.Is(err, etcd.ErrAuth) || errors.Is(err, etcd.ErrTLS) || errors.Is(err, errOtherCluster)
		return err != nil && !isRejected
	})
}

// explain returns why members were not found, and how to continue.
func (s *search) explain(missing []hostapi.Member) error {
	names := namesOf(listPlanned(missing))
	err := errors.New("not every restored member answers, so nothing was proven or released")
	for _, m := range missing {
		cause := cmp.Or(s.failures[m.ClientURL], fmt.Errorf("another member answers at %s", m.ClientURL))
		err = fmt.Errorf("%w\n  %s: %w", err, m.Name, cause)
	}

	step := "start etcd on " + strings.Join(names, ", ") + ", with the data dir of this file"
	switch {
	case errors.Is(err, etcd.ErrPasswordWithheld):
		step = "name these members as endpoints, which sends them the password unencrypted"
	case errors.Is(err, etcd.ErrAuth), errors.Is(err, etcd.ErrTLS):
		step = "add what etcd asks for: --ca, --cert and --key, or --user"
	case errors.Is(err, etcd.ErrSilent), errors.Is(err, errOtherCluster):
		step += ". Members from different files never join: if one has another data dir, stop etcd everywhere, move " +
			"that data dir away, write it from this file, and start all"
	}
	choices := []message.Choice{message.After(step)}

	const hasMoved = "etcd serves clients at another URL"
	newURL := message.Flag{Name: "--endpoints", Value: "URL"}
	switch {
	case len(s.found) >= history.Majority(len(s.plan.Members)):
		choices = append(choices, message.Repeat(message.Each("--without", names...)...).
			Noting("continues with the members that answer"))
	case s.options.IsConfigured:
		update := message.Run("config update", s.options.Cluster).With(newURL).OnlyIf(hasMoved)
		update.Then = new(message.Repeat())
		choices = append(choices, update)
	case len(s.options.Endpoints) == 0:
		choices = append(choices, message.Repeat(newURL).OnlyIf(hasMoved))
	}
	return &message.Error{Err: err, Offer: message.Of(choices...)}
}
