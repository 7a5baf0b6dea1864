package service

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

//go:embed cluster.html
var clusterText string

// clusterView is what the page of a cluster shows.
type clusterView struct {
	Cluster     string
	Listed      time.Time // zero if the stores have not been listed yet
	Error       error     // of the stores
	Backups     []catalog.Snapshot
	Ranges      catalog.Ranges
	Drills      []repository.StoredDrill
	DrillsError error
}

// clusterPage shows the ranges, backups and drills of a cluster, the newest first.
func (a API) clusterPage(w http.ResponseWriter, r *http.Request) {
	u, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	c, _ := u.configuration()
	v := clusterView{Cluster: c.Name}
	if stored := u.current().Stored; stored != nil {
		v.Listed, v.Error, v.Backups = stored.At, stored.Err, slices.Clone(stored.Backups)
		v.Ranges = slices.Clone(stored.Ranges)
		slices.Reverse(v.Ranges)
	}
	slices.SortFunc(v.Backups, func(a, b catalog.Snapshot) int { return b.Time.Compare(a.Time) })
	ctx, cancel := context.WithTimeout(r.Context(), smallTimeout)
	defer cancel()
	v.Drills, v.DrillsError = c.Repository.Drills(ctx)
	slices.Reverse(v.Drills)
	page, err := render(clusterText, a.Service.o.Now(), v)
	if err != nil {
		a.Service.o.Log.Error("cannot create the page of a cluster", "cluster", c.Name, "error", err)
		writeError(w, http.StatusInternalServerError, "cannot create the page", "see the log of the service")
		return
	}
	writePage(w, page)
}

// drillPage shows the stored report of a drill.
func (a API) drillPage(w http.ResponseWriter, r *http.Request) {
	u, err := a.Service.unit(r.PathValue("cluster"))
	if err != nil {
		writeError(w, statusOf(err), err.Error(), "")
		return
	}
	c, _ := u.configuration()
	ctx, cancel := context.WithTimeout(r.Context(), smallTimeout)
	defer cancel()
	all, err := c.Repository.Drills(ctx)
	i := slices.IndexFunc(all, func(d repository.StoredDrill) bool { return d.ID == r.PathValue("drill") })
	if i < 0 {
		err = cmp.Or(err, fmt.Errorf("cluster %s has no drill %q", c.Name, r.PathValue("drill")))
		writeError(w, http.StatusNotFound, err.Error(), "requorum drills "+c.Name)
		return
	}
	page, err := c.Repository.DrillFile(ctx, all[i].Drill, catalog.DrillHTML, "")
	if err != nil {
		writeError(w, http.StatusBadGateway, err.Error(), "")
		return
	}
	writePage(w, page)
}
