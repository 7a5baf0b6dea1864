package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Maintenance is an announcement that members will be stopped. It is the JSON contract of maintenance.
type Maintenance struct {
	Cluster string     `json:"cluster"`
	Until   *time.Time `json:"until"` // null if maintenance has ended
}

// AnnounceMaintenance records in the stores that maintenance lasts for a time from now, up to
// check.LongestMaintenance. 0 ends it. If only some stores have the record, the result is valid, and the error is a
// [backup.ErrPartial].
func AnnounceMaintenance(ctx context.Context, c *cluster.Cluster, lasts time.Duration) (Maintenance, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return Maintenance{}, err
	}

	began := time.Now().UTC().Truncate(time.Second)
	until := began.Add(lasts)
	err = repo.Record(ctx, catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: catalog.MaintenanceRecords,
		Outcome: "announced", Cluster: c.Settings.Name, Host: cluster.Hostname(), User: cluster.DescribeUser(),
		Version: c.Session.Version, Started: began, Ended: until})
	switch {
	case errors.Is(err, repository.ErrNoStore):
		return Maintenance{}, err
	case err != nil:
		err = fmt.Errorf("%w: %w", backup.ErrPartial, err)
	}

	announced := Maintenance{Cluster: c.Settings.Name}
	if lasts != 0 {
		announced.Until = &until
	}
	return announced, err
}
