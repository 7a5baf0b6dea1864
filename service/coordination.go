package service

import (
	"context"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	// leaseTimeout is how long a replica can be without a lease before it reports that.
	leaseTimeout = 10 * time.Second
	// announceWithin is how long replicas wait for each other before they notify people that the coordination etcd is
	// gone.
	announceWithin = time.Minute
)

// watchElector reports that the coordination etcd cannot be used, while this replica has no lease. All replicas show
// the problem. People are notified by the first replica that records it in a store.
func (s *service) watchElector(ctx context.Context) {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	limit := leaseTimeout + s.options.Elector.Stagger("coordination", announceWithin)
	missing := time.Duration(0)
	announced := "" // the record that this replica left last
	for {
		if lease, _ := s.options.Elector.Connected(); lease {
			missing = 0
			s.Clear("elector")
		} else if missing += time.Second; missing >= limit && missing < limit+time.Second {
			own := s.announce(ctx, s.options.Now().Add(-missing-leaseTimeout), announced)
			if own != "" {
				announced = own
			}
			s.Raise("elector", message.Finding{Name: Coordination, Severity: message.Warning, Quiet: own == "",
				What:   "the coordination etcd cannot be used; backups continue, but replicas may do the same work",
				Advice: "start it; until then the records in the stores prevent most double runs"})
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// announce records in the stores of the first cluster that people are notified of an outage of the coordination etcd,
// and returns the id of the record. It returns "" if another replica has left such a record since then; before is the
// last one of this replica.
func (s *service) announce(ctx context.Context, since time.Time, before string) string {
	record := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.CoordinationRecords, Outcome: "lost",
		Host: s.options.Host, Version: s.options.Version, Started: s.options.Now().UTC()}
	units := s.sorted()
	if len(units) == 0 {
		return record.ID
	}
	c, _ := units[0].configuration()
	ctx, cancel := context.WithTimeout(ctx, smallTimeout)
	defer cancel()
	// after an error, two replicas may notify people: better than no replica
	runs, err := c.Repository.Recorded(ctx, since)
	if slices.ContainsFunc(runs, func(r catalog.Run) bool { return r.Kind == record.Kind && r.ID != before }) {
		return ""
	}
	record.Cluster = c.Name
	if err == nil {
		err = c.Repository.Record(ctx, record)
	}
	if err != nil {
		s.options.Log.Warn("other replicas may notify people of the coordination etcd, too", "error", err)
	}
	return record.ID
}
