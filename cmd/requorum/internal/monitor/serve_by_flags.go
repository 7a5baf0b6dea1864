package monitor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/service"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

// serveByFlags serves the cluster that flags describe. It ends with a refusal as soon as it finds that a configuration
// has begun these backups, or that they are encrypted and its own would not be.
func serveByFlags(ctx context.Context, env *wiring.Env, f serveFlags, name string, o service.Options) error {
	t, err := f.target(env, name)
	if err != nil {
		return err
	}
	if err := checkUsable(t); err != nil {
		return err
	}

	var owner backup.RetentionOwner
	repo, writer, err := awaitStores(ctx, t, &owner)
	if ctx.Err() != nil {
		return nil // serve was stopped while it waited
	} else if err != nil {
		return err
	}
	logPlan(t, f.from, writer)

	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	guard := func(ctx context.Context) error {
		err := t.RefuseUnlessAdopted(ctx, repo, &owner)
		if err == nil || errors.Is(err, cluster.ErrAdopted) {
			_, refusal := t.ForWriting(ctx, repo)
			err = cmp.Or(refusal, err)
		}
		if errors.As(err, new(agents.Refusal)) {
			stop(err)
		}
		return err
	}

	var moments momentLog
	o.Complete = t.WithSource
	o.Load = func() (*config.Config, error) { return t.Config, nil }
	o.Open = func(ctx context.Context, _ *config.Config, _ *config.Cluster,
		stores map[string]storage.Store) (service.Cluster, error) {
		own := *t
		own.Stores = stores
		served, err := servedCluster(ctx, &own, &moments)
		served.Guard = guard
		return served, err
	}

	err = service.Run(ctx, o)
	if cause := context.Cause(ctx); errors.As(cause, new(agents.Refusal)) {
		return cause
	}
	return err
}

// awaitStores is [openStores] until the stores respond, because serve can start before the network or the server of its
// bucket. Only the stores know the name of the cluster and its encryption, so nothing can be queued meanwhile.
func awaitStores(ctx context.Context, t *wiring.Target, owner *backup.RetentionOwner) (
	repo, writer *repository.Repository, err error,
) {
	for wait := time.Second; ; wait = min(2*wait, 30*time.Second) {
		if repo, writer, err = openStores(ctx, t, owner); !isOutage(err) {
			return repo, writer, err
		}
		t.Log().Warn("waiting for the store", "error", err)
		if err := timeout.Sleep(ctx, wait); err != nil {
			return nil, nil, err
		}
	}
}

// openStores returns the repository of the cluster, also with the recipients of new backups. One store that responds is
// enough, because each job asks the others again.
func openStores(ctx context.Context, t *wiring.Target, owner *backup.RetentionOwner) (
	repo, writer *repository.Repository, err error,
) {
	if repo, err = t.Repository(ctx); err != nil {
		return nil, nil, err
	}
	err = history.Load(ctx, repo).SnapsErr
	if isOutage(err) && len(repository.StoreErrors(err)) == len(repo.Stores()) {
		return nil, nil, err
	}

	if err := t.OfferNames(t.RequireName(ctx)); err != nil {
		return nil, nil, err
	}
	err = t.RefuseUnlessAdopted(ctx, repo, owner)
	if err != nil && !errors.Is(err, cluster.ErrAdopted) && !isOutage(err) {
		return nil, nil, err
	}
	writer, err = t.ForWriting(ctx, repo)
	return repo, writer, err
}

// isOutage reports whether the error of a store can end without a change of the flags.
func isOutage(err error) bool {
	return errors.Is(err, storage.ErrUnreachable) && !errors.Is(err, http.ErrSchemeMismatch) ||
		errors.Is(err, storage.ErrBusy)
}

// addSchedule adds the flag for the times of backups.
func addSchedule(cmd *cobra.Command, from *wiring.SourceFlags) {
	cmd.Flags().StringArrayVar(&from.Schedules, "schedule", nil,
		"with --store: `WHEN` to back up, in UTC, as in a crontab: '*/15 * * * *'; may be repeated "+
			"(default "+string(config.DefaultSnapshot)+")")
}

// setDefaultSchedule gives a cluster by flags its schedule, unless --schedule has.
func setDefaultSchedule(from *wiring.SourceFlags) {
	if from.Given() && len(from.Schedules) == 0 {
		from.Schedules = []string{string(config.DefaultSnapshot)}
	}
}

// target completes the flags, and returns their cluster.
func (f *serveFlags) target(env *wiring.Env, name string) (*wiring.Target, error) {
	setDefaultSchedule(&f.from)
	t, err := env.TargetOr(&f.from, name)
	if err != nil {
		return nil, err
	}

	return t, f.apply(t.Config, env.Logger)
}

// checkUsable returns the mistakes in the flags that would fail every backup. It sends nothing to etcd.
func checkUsable(t *wiring.Target) error {
	client, err := t.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	return t.Spool().Ready(0)
}

// logPlan logs what the flags and their defaults mean.
func logPlan(t *wiring.Target, from wiring.SourceFlags, writer *repository.Repository) {
	cl := t.Settings
	log := t.Log().With("cluster", cl.Name)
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
