package wiring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// This file has the options of restore --data-dir, which reaches no host.

// LacksStore reports whether a call has neither --store nor a configuration.
func (env *Env) LacksStore(f *SourceFlags) bool {
	_, err := config.Find(env.ConfigFile)
	return len(f.Stores) == 0 && errors.Is(err, config.ErrNoFile)
}

// TargetOrStoreless is like [Env.TargetOr], for a call that can do without backups. If the call lacks a store, the
// cluster gets an empty one in memory.
func TargetOrStoreless(env *Env, f *SourceFlags, name string) (*Target, error) {
	if !env.LacksStore(f) {
		return env.TargetOr(f, name)
	}

	own := *f
	own.Stores = []string{"file:///"} // it is never opened
	t, err := env.ClusterFromFlags(&own, name)
	if err != nil {
		return nil, err
	}
	t.Stores = map[string]storage.Store{t.Cluster.Stores[0]: memory.New(cli.Now)}
	return t, nil
}

// HostlessOptions returns the options of a restore without hosts.
func HostlessOptions(ctx context.Context, t *Target, f RestoreFlags) (o datadir.Options, err error) {
	if err := cmp.Or(validateSource(t, f), f.validateValues()); err != nil {
		return o, err
	}
	if f.As != "" && !config.IsName(f.As) {
		return o, cli.Usage("--as %s is no name: use letters, digits, - and _", setting.Quote(f.As))
	}

	own, cl := *Choosing(t, memberURLs(t.Cluster)), *t.Cluster
	own.Cluster = &cl
	cl.Members, cl.ControlPlane, cl.StatefulSet = nil, nil, nil
	if o.Options, err = own.restoreOptions(ctx, f); err != nil {
		return o, err
	}
	o.Command, o.Call = cmp.Or(o.Command, "requorum"), t.Complete

	o.IsConfigured = !t.IsByFlags()
	if !t.HasDefaultEndpoint {
		o.Endpoints = setting.Texts(cl.Endpoints)
	}

	// Installers give Patroni's REST API the authority of etcd.
	conn, err := own.Connection(cl.Connection)
	if conn.TLS != nil {
		o.PatroniTLS = conn.TLS.Clone()
		o.PatroniTLS.ServerName = ""
	}
	return o, err
}

// A Recording is what a call may write to the stores after a restore without hosts.
type Recording struct {
	// Repository is nil if the call may write nothing. Obstacle is the reason then.
	Repository *repository.Repository
	Obstacle   string
	// MayBackUp reports that a backup of this call would be like the earlier ones.
	MayBackUp bool
	// IsConfigured reports that the earlier backups come from a configuration.
	IsConfigured bool
}

// FindRecording decides what the stores get of the restore with this plan. A copy leaves no record, and neither does a
// snapshot file without any backup.
func FindRecording(ctx context.Context, t *Target, plan restore.Plan) Recording {
	if plan.Elsewhere != "" {
		return Recording{}
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return Recording{Obstacle: err.Error()}
	}

	h := history.Load(ctx, repo)
	backups, err := h.Snaps, h.SnapsErr
	isOfSource := func(b catalog.Snapshot) bool { return plan.Source.Line == "" || b.Line == plan.Source.Line }
	switch {
	case slices.ContainsFunc(backups, isOfSource):
	case err != nil:
		return Recording{Obstacle: err.Error()}
	case plan.Source.Line == "":
		return Recording{}
	default:
		return Recording{Obstacle: "this call names no store with the backups of " + plan.Cluster}
	}

	newest := slices.MaxFunc(backups, func(a, b catalog.Snapshot) int { return a.Time.Compare(b.Time) })
	m, err := repo.Manifest(ctx, newest)
	if err != nil && t.IsByFlags() {
		return Recording{Obstacle: fmt.Sprintf("whether the backups are signed is unknown: %v", err)}
	}
	if t.Cluster.CannotSign() || (m.Signature != "" && t.Cluster.SigningKey == "") {
		return Recording{Obstacle: "the backups are signed, and this call has no signing key", IsConfigured: true}
	}

	_, err = repo.ForWriting(ctx)
	lacksRecipients := errors.Is(err, repository.ErrPlainText)
	lacksConfiguration := len(m.Config) > 0 && t.IsByFlags()
	return Recording{Repository: repo, MayBackUp: !lacksRecipients && !lacksConfiguration, IsConfigured: len(m.Config) > 0}
}

// Apply makes the options write what the recording allows. endpoints are those of the restored members.
func (r Recording) Apply(t *Target, o *datadir.Options, endpoints []string) {
	o.Repository, o.Backup = nil, nil
	if r.Repository != nil {
		o.Repository = r.Repository
	}
	if !r.MayBackUp {
		return
	}

	own, cl := *t, *t.Cluster
	own.Cluster, cl.Endpoints = &cl, nil
	for _, e := range endpoints {
		cl.Endpoints = append(cl.Endpoints, config.URL(e))
	}
	o.Backup = func(ctx context.Context, run string) (string, error) {
		result, err := own.Take(ctx, r.Repository, TakeFlags{run: run}, t.Reporter)
		return result.ID, err
	}
}
