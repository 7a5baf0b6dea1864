package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// RunByFlags is [Run] for a cluster that was opened from flags. It ends with a refusal as soon as it finds that a
// configuration has begun these backups, or that they are encrypted and its own would not be. If the cluster needs a
// name, the error is a [cluster.NamelessError].
func RunByFlags(ctx context.Context, c *cluster.Cluster, flags cluster.Source, o Options) error {
	if err := checkUsable(c); err != nil {
		return err
	}

	var owner backup.RetentionOwner
	repo, writer, err := awaitStores(ctx, c, &owner)
	if ctx.Err() != nil {
		return nil // serve was stopped while it waited
	} else if err != nil {
		return err
	}
	logPlan(c, flags, writer)

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	guard := func(ctx context.Context) error {
		err := c.RefuseUnlessAdopted(ctx, repo, &owner)
		if err == nil || errors.Is(err, cluster.ErrAdopted) {
			_, refusal := c.ForWriting(ctx, repo)
			err = cmp.Or(refusal, err)
		}
		if errors.As(err, new(agents.Refusal)) {
			stop(err)
		}
		return err
	}

	var moments momentLog
	p := newProgram(o)
	p.Complete = o.Session.CommandLine.Complete
	p.Load = func() (*config.Config, error) { return c.Config, nil }
	p.Open = func(ctx context.Context, _ *config.Config, _ *config.Cluster,
		stores map[string]storage.Store) (servedCluster, error) {
		own := *c
		own.Stores = stores
		served, err := newServedCluster(ctx, &own, &moments)
		served.Guard = guard
		return served, err
	}

	err = p.run(ctx)
	if cause := context.Cause(ctx); errors.As(cause, new(agents.Refusal)) {
		return cause
	}
	return err
}

// awaitStores is [openStores] until the stores respond, because serve can start before the network or the server of its
// bucket. Only the stores know the name of the cluster and its encryption, so nothing can be queued meanwhile.
func awaitStores(ctx context.Context, c *cluster.Cluster, owner *backup.RetentionOwner) (
	repo, writer *repository.Repository, err error,
) {
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		if repo, writer, err = openStores(ctx, c, owner); !isOutage(err) {
			return repo, writer, err
		}
		c.Log().Warn("waiting for the store", "error", err)
		if err := timeout.Sleep(ctx, wait); err != nil {
			return nil, nil, err
		}
	}
}

// openStores returns the repository of the cluster, also with the recipients of new backups. One store that responds is
// enough, because each job asks the others again.
func openStores(ctx context.Context, c *cluster.Cluster, owner *backup.RetentionOwner) (
	repo, writer *repository.Repository, err error,
) {
	if repo, err = c.Repository(ctx); err != nil {
		return nil, nil, err
	}
	err = history.Load(ctx, repo).SnapsErr
	if isOutage(err) && len(repository.StoreErrors(err)) == len(repo.Stores()) {
		return nil, nil, err
	}

	if err := c.RequireName(ctx); err != nil {
		return nil, nil, err
	}
	err = c.RefuseUnlessAdopted(ctx, repo, owner)
	if err != nil && !errors.Is(err, cluster.ErrAdopted) && !isOutage(err) {
		return nil, nil, err
	}
	writer, err = c.ForWriting(ctx, repo)
	return repo, writer, err
}

// isOutage reports whether the error of a store can end without a change of the flags.
func isOutage(err error) bool {
	return errors.Is(err, storage.ErrUnreachable) && !errors.Is(err, http.ErrSchemeMismatch) ||
		errors.Is(err, storage.ErrBusy)
}

// checkUsable returns the mistakes in the flags that would fail every backup. It sends nothing to etcd.
func checkUsable(c *cluster.Cluster) error {
	client, err := c.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	return c.Spool().Ready(0)
}

// logPlan logs what the flags and their defaults mean.
func logPlan(c *cluster.Cluster, from cluster.Source, writer *repository.Repository) {
	cl := c.Settings
	log := c.Log().With("cluster", cl.Name)
	endpoints := strings.Join(setting.Texts(cl.Endpoints), ",")
	stores, schedule := strings.Join(from.Stores, " "), strings.Join(from.Schedules, "; ")
	isEncrypted, encryption := writer.IsEncrypting(), "not encrypted"
	if isEncrypted {
		encryption = "encrypted"
	}
	log.Info(fmt.Sprintf("will back up %s to %s (%s, %s)", endpoints, stores, schedule, encryption),
		"endpoints", endpoints, "stores", stores, "schedule", schedule, "save_writes_every", cl.Capture.String(),
		"encrypted", isEncrypted)

	if r := cl.Retention; r != nil {
		keep := strings.Join(from.Keep, ",")
		log.Info(fmt.Sprintf("will keep backups by the rules %s, and never fewer than %d", keep, r.Minimum),
			"keep", keep, "never_fewer_than", r.Minimum)
	} else {
		log.Info("will delete nothing, because there is no --keep")
	}
}
