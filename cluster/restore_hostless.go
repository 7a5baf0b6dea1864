package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// This file has the options of restore --data-dir, which reaches no host.

// HostlessOptions returns the options of a restore without hosts.
func (c *Cluster) HostlessOptions(ctx context.Context, f RestoreRequest) (o datadir.Options, err error) {
	if err := cmp.Or(c.validateSource(f), f.validateValues()); err != nil {
		return o, err
	}
	if f.As != "" && !config.IsName(f.As) {
		return o, message.Usage("--as %s is no name: use letters, digits, - and _", setting.Quote(f.As))
	}

	own, cl := *c.Choosing(memberURLs(c.Settings)), *c.Settings
	own.Settings = &cl
	cl.Members, cl.ControlPlane, cl.StatefulSet = nil, nil, nil
	if o.Options, err = own.RestoreOptions(ctx, f); err != nil {
		return o, err
	}
	o.Command, o.Call = cmp.Or(o.Command, "requorum"), c.Session.CommandLine.Complete

	o.IsConfigured = !c.IsByFlags()
	if !c.HasDefaultEndpoint {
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
func (c *Cluster) FindRecording(ctx context.Context, plan restore.Plan) Recording {
	if plan.Elsewhere != "" {
		return Recording{}
	}
	repo, err := c.Repository(ctx)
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
	if err != nil && c.IsByFlags() {
		return Recording{Obstacle: fmt.Sprintf("whether the backups are signed is unknown: %v", err)}
	}
	if c.Settings.CannotSign() || (m.Signature != "" && c.Settings.SigningKey == "") {
		return Recording{Obstacle: "the backups are signed, and this call has no signing key", IsConfigured: true}
	}

	_, err = repo.ForWriting(ctx)
	lacksRecipients := errors.Is(err, repository.ErrPlainText)
	lacksConfiguration := len(m.Config) > 0 && c.IsByFlags()
	return Recording{Repository: repo, MayBackUp: !lacksRecipients && !lacksConfiguration, IsConfigured: len(m.Config) > 0}
}

// Apply makes the options write what the recording allows. endpoints are those of the restored members.
func (r Recording) Apply(c *Cluster, o *datadir.Options, endpoints []string) {
	o.Repository, o.Backup = nil, nil
	if r.Repository != nil {
		o.Repository = r.Repository
	}
	if !r.MayBackUp {
		return
	}

	own, cl := *c, *c.Settings
	own.Settings, cl.Endpoints = &cl, nil
	for _, e := range endpoints {
		cl.Endpoints = append(cl.Endpoints, config.URL(e))
	}
	o.Backup = func(ctx context.Context, run string) (string, error) {
		result, err := own.Take(ctx, r.Repository, TakeFlags{run: run}, c.Reporter())
		return result.ID, err
	}
}
