package cluster

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/datadir"
)

// A DataDirRequest is the first call of a restore that reaches no host. Its operator stops and starts etcd.
type DataDirRequest struct {
	RestoreRequest
	Layout          datadir.Layout // of the new cluster; the backup has the defaults
	DataDir, WALDir string         // of the member on this machine
}

// Validate returns an error for a point or a source that is wrong for every cluster.
func (r DataDirRequest) Validate() error {
	if err := r.ValidatePoint(); err != nil {
		return err
	}
	if kind, _, _ := strings.Cut(r.From, ":"); kind == "survivor" {
		return message.Usage("--from %s needs a way to its host: give its database as "+
			"--from file:DATA_DIR/member/snap/db", r.From)
	}
	return nil
}

// A DataDirOperator is the user who takes the steps between the calls of a restore without hosts.
type DataDirOperator interface {
	// Watch returns where the run on a cluster is shown. It is called once, before the other methods.
	Watch(*Cluster) restore.Progress
	// ShowPlan shows a plan that is carried out without a question.
	ShowPlan(restore.Plan)
	// ConfirmConditions shows a plan, and returns an error unless the user confirms each condition of the questions.
	ConfirmConditions(context.Context, restore.Plan, datadir.Questions) error
}

// errOnlyPlanned ends a restore with [RestoreRequest.Plan] before it writes anything.
var errOnlyPlanned = errors.New("only the plan is asked for")

// RestoreDataDir writes the data dir of a cluster with one member. For several members, or with Patroni, it writes the
// file of a decision, from which each host installs its data dir. It only reads the stores.
//
// op can be nil. A restore that needs a decision is then [datadir.ErrNeedsDecision]. The other errors are those of
// [datadir.Begin]. The result has the plan also beside an error, as far as it is filled.
func (c *Cluster) RestoreDataDir(ctx context.Context, r DataDirRequest, op DataDirOperator) (datadir.Result, error) {
	if err := r.Validate(); err != nil {
		return datadir.Result{}, err
	}
	if d := c.Settings.Distribution; d != "" && r.As == "" {
		return datadir.Result{}, d.Refusal(c.Settings.Name)
	}
	if err := c.Spool().Ready(0); err != nil {
		return datadir.Result{}, err
	}

	ctx, end := WaitOnce(ctx)
	defer end()
	c.useConfiguredQueue(ctx)
	r.At, r.checksLaterWrites = r.point(), true
	o, err := c.hostlessOptions(ctx, r.RestoreRequest, op)
	if err != nil {
		return datadir.Result{}, err
	}

	first := datadir.Request{Layout: r.Layout, As: r.As, DataDir: r.DataDir, WALDir: r.WALDir,
		Confirm: func(ctx context.Context, plan restore.Plan, q datadir.Questions) error {
			return r.confirm(ctx, op, plan, q)
		}}
	first.Without = r.Without
	if op != nil {
		first.FileDir = c.chooseDecisionDir(r.DataDir)
	}

	result, err := datadir.Begin(c.waitWhileBusy(ctx), o, first)
	if err == nil || errors.Is(err, errOnlyPlanned) {
		return result, nil
	}
	if needsBackups := !strings.HasPrefix(r.From, "file:") && r.From != restore.FromEmpty; needsBackups {
		err = c.askForKeyFirst(ctx, err)
	}
	return result, c.AddOtherClusters(ctx, err)
}

// confirm shows the plan, and asks what the request has not answered. Without an operator, there is no such question.
func (r DataDirRequest) confirm(ctx context.Context, op DataDirOperator, plan restore.Plan, q datadir.Questions) error {
	q.HasPatroni = q.HasPatroni && !r.Yes
	switch {
	case r.Plan:
		return errOnlyPlanned
	case op == nil:
		return q.Refusal()
	case len(q.Conditions()) > 0:
		return op.ConfirmConditions(ctx, plan, q)
	}
	op.ShowPlan(plan)
	return nil
}

// chooseDecisionDir returns the directory for the file of a decision: the working directory if that can take it, and
// otherwise the spool.
func (c *Cluster) chooseDecisionDir(dataDir string) string {
	isWritable := unix.Access(".", unix.W_OK) == nil
	if isWritable && !disk.IsSameFile(".", dataDir) {
		return "."
	}
	return c.Spool().Dir
}

// hostlessOptions returns the options of a restore without hosts. op can be nil.
func (c *Cluster) hostlessOptions(ctx context.Context, f RestoreRequest, op DataDirOperator) (o datadir.Options,
	err error) {
	if op != nil {
		f.Progress = op.Watch(c)
	}
	if err := cmp.Or(c.validateSource(f), f.validateValues()); err != nil {
		return o, err
	}
	if f.As != "" && !config.IsName(f.As) {
		return o, message.Usage("--as %s is no name: use letters, digits, - and _", setting.Quote(f.As))
	}

	own, cl := *c.Choosing(memberURLs(c.Settings)), *c.Settings
	own.Settings = &cl
	cl.Members, cl.ControlPlane, cl.StatefulSet = nil, nil, nil
	if o.Request, err = own.restoreRequest(f); err != nil {
		return o, err
	}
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
