package service

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

//go:embed cluster.html
var clusterText string

// clusterView is what the page of a cluster shows.
type clusterView struct {
	Now    time.Time
	Down   string // see [Status]
	Card   card
	Stored Stored // zero if the stores have not been listed

	// The newest come first.
	Backups                    []catalog.Snapshot
	Failures, Restores, Drills []pageEvent

	OlderFailures int  // how many are not shown
	HasAllRecords bool // every store has listed its records of the last week
	DrillsError   error
}

// clusterPage shows the state and the problems of a cluster, and then its past.
func (a api) clusterPage(w http.ResponseWriter, r *http.Request) {
	cr, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	c, _ := cr.configuration()
	var v clusterView
	var reading sync.WaitGroup
	reading.Go(func() { a.Service.readManifests(r.Context(), cr) })
	v.Drills, v.DrillsError = cr.drillEvents(r.Context(), c.Repository)
	reading.Wait()
	s := a.status()
	v.Now, v.Down = s.Now, s.Down
	v.Card = s.detailedCard(c.Name)
	v.Card.Timeline = v.Card.Timeline.choose(r.URL.Query(), a.Service.options.Complete)
	if stored := cr.current().Stored; stored != nil {
		v.Stored, v.HasAllRecords = *stored, stored.hasRecords
		if s.Now.Sub(stored.At) > retryInterval { // the next refresh shows what people have done by hand
			signal(cr.listNow)
		}
	}
	v.Backups = slices.Clone(v.Stored.Snaps)
	slices.SortFunc(v.Backups, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	v.Restores, v.Failures = restoreEvents(c, v.Stored.Restores), cr.failureEvents(v.Stored.failures, s.Now)
	if n := len(v.Failures); n > shownFailures {
		v.Failures, v.OlderFailures = v.Failures[:shownFailures], n-shownFailures
	}
	page, err := s.render(clusterText, v)
	if err != nil {
		a.Service.options.Log.Error("cannot create the page of a cluster", "cluster", c.Name, "error", err)
		writeError(w, http.StatusInternalServerError, "cannot create the page", "see the log of the service")
		return
	}
	writePage(w, page)
}

// detailedCard returns a cluster for its own page, which also shows the problem of its stores, and every runbook.
func (s Status) detailedCard(cluster string) card {
	c := card{ClusterState: s.cluster(cluster), now: s.Now}
	c.Timeline = newTimeline(c.ClusterState, s.Now)
	alerts := s.problemsOf(cluster)
	for _, a := range s.problemsOf("") { // the service reports each store once for all clusters
		if a.Name == Stores && c.hasStoreProblem() {
			alerts = append(alerts, a)
		}
	}

	c.Problems = s.groupByCause(alerts)
	for i := range c.Problems {
		c.Problems[i].IsRunbookOpen = true
	}
	return c
}

// drillPage shows the report of a drill.
func (a api) drillPage(w http.ResponseWriter, r *http.Request) {
	cr, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	c, _ := cr.configuration()
	ctx, cancel := context.WithTimeout(r.Context(), smallTimeout)
	defer cancel()
	all, err := c.Repository.Drills(ctx)
	i := slices.IndexFunc(all, func(d repository.StoredDrill) bool { return d.ID == r.PathValue("drill") })
	if i < 0 {
		err = cmp.Or(err, fmt.Errorf("cluster %s has no drill %q", c.Name, r.PathValue("drill")))
		writeError(w, http.StatusNotFound, err.Error(), "requorum drills "+c.Name)
		return
	}
	page, err := drills.ReadPage(ctx, c.Repository, all[i].Drill)
	if err != nil {
		writeError(w, http.StatusBadGateway, err.Error(), "")
		return
	}
	writePage(w, page)
}
