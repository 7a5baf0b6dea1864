// Package demo shows a backup, a disaster and a restore on this machine, with etcd servers and agents of its own.
//
// It uses requorum as a user does: it writes a configuration file and calls what the commands do. Afterwards it checks
// from outside what a restore promises.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/schedules"
	"github.com/requorum/requorum/storage/catalog"
)

// Options configure a demo.
type Options struct {
	Dir   string // an empty directory for all files; the caller removes it
	Store string // a store as the configuration has it; empty for a directory in Dir
	Open  func(ctx context.Context, configFile string) (Product, error)
	Out   io.Writer // for the story
	Log   *slog.Logger
}

// A Product is requorum with the configuration of the demo.
type Product struct {
	Healthy func(context.Context) error // returns an error if a member is not healthy
	Backup  func(context.Context) (backup.Result, error)
	Restore func(context.Context) (restore.Report, error)
	// Capture stores all changes until ctx ends. It calls needsBackup while it watches without a backup, and stored
	// with the last moment at which everything was stored.
	Capture func(ctx context.Context, needsBackup func(), stored func(time.Time))
	// Log prints all changes of the keys with a prefix.
	Log func(ctx context.Context, prefix string) error
	// RestoreKeys puts the missing keys with a prefix back, as they were at a revision.
	RestoreKeys func(ctx context.Context, prefix string, revision int64) error
}

// A Result is what the demo has shown. It is the JSON of requorum demo.
type Result struct {
	OK      bool             `json:"ok"`
	Backup  *backup.Result   `json:"backup"`
	Restore *restore.Report  `json:"restore"`
	Agents  []agents.Verdict `json:"agents"`
	Checks  []Check          `json:"checks"`
	Seconds float64          `json:"seconds"`
	Error   string           `json:"error,omitempty"`
	Keys    map[string]int   `json:"keys"`
}

// A Check is a promise that the demo has checked.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail"`
}

// waitTimeout limits every wait. Usually it takes a second, but the machine may be busy.
const waitTimeout = 2 * time.Minute

// names are those of the agents. The first one leads when the backup is taken.
var names = []string{"ann", "bob", "cy", "dee", "eve"}

// A demo is one run.
type demo struct {
	Options
	product Product
	site    *site
	client  *clientv3.Client
	team    *team
	app     *application
	capture *capturer
	started time.Time
	result  Result

	watch    clientv3.WatchChan // opened before the disaster
	late     catalog.Moment     // of the write of lateKey
	disaster time.Time
}

// Run runs the demo, and stops all servers before it returns. The error means that the demo did not reach its end;
// failed checks are in the result.
func Run(ctx context.Context, o Options) (Result, error) {
	d := &demo{Options: o, started: time.Now()}
	d.result = Result{Agents: []agents.Verdict{}, Checks: []Check{}, Keys: map[string]int{}}
	expect := []string{leaderKey}
	for _, name := range names {
		expect = append(expect, memberKeys+name)
	}
	var configFile string
	var err error
	if d.site, configFile, err = newSite(o.Dir, o.Store, expect); err == nil {
		d.product, err = o.Open(ctx, configFile)
	}
	if err != nil {
		return d.result, err
	}
	err = errors.Join(d.run(ctx), d.site.destroy())
	d.result.Seconds = time.Since(d.started).Seconds()
	d.result.OK = err == nil && len(d.result.Checks) > 0
	for _, c := range d.result.Checks {
		d.result.OK = d.result.OK && c.OK
	}
	if err != nil {
		d.result.Error = err.Error()
		return d.result, err
	}
	d.summarize()
	return d.result, nil
}

func (d *demo) print(format string, args ...any) { fmt.Fprintf(d.Out, format+"\n", args...) }

func (d *demo) step(format string, args ...any) {
	d.print("\n[%4.1fs] "+format, append([]any{time.Since(d.started).Seconds()}, args...)...)
}

func (d *demo) check(name string, ok bool, format string, args ...any) {
	c := Check{Name: name, OK: ok, Detail: fmt.Sprintf(format, args...)}
	d.result.Checks = append(d.result.Checks, c)
	mark := "ok"
	if !ok {
		mark = "NOT OK"
	}
	d.print("         %s: %s (%s)", mark, c.Name, c.Detail)
}

// run shows all steps.
func (d *demo) run(ctx context.Context) error {
	if err := d.startMembers(ctx); err != nil {
		return err
	}
	defer d.client.Close()
	d.capture = startCapture(ctx, d.product)
	defer d.capture.stop()
	d.team = newTeam(ctx, d.client)
	defer d.team.stop()
	if err := d.startAgents(ctx); err != nil {
		return err
	}

	d.print("         %s leads. An application writes orders all the time.", names[0])
	writing, stop := context.WithCancel(ctx)
	group, writing := errgroup.WithContext(writing)
	d.app = &application{client: d.client, value: `"note":"` + strings.Repeat("x", 200) + `"`}
	group.Go(func() error { return d.app.run(writing) })
	defer func() {
		stop()
		_ = group.Wait() // the application returns no errors
	}()
	if err := d.until(ctx, "200 orders", func(context.Context) (bool, error) {
		return d.app.count() >= 200,
			nil
	}); err != nil {
		return err
	}

	for _, step := range []func(context.Context) error{d.awaitWatch, d.backUp, d.changeLeader, d.writeLateKey,
		d.loseCluster, d.restore, d.undoMistake} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (d *demo) startMembers(ctx context.Context) error {
	d.step("Three etcd members start on this machine.")
	if err := d.site.start(); err != nil {
		return err
	}
	var endpoints []string
	for _, m := range d.site.members {
		endpoints = append(endpoints, m.ClientURL)
		d.print("         %s at %s", m.Name, m.ClientURL)
	}
	var err error
	d.client, err = clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: callTimeout, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	err = d.until(ctx, "three healthy members", func(ctx context.Context) (bool, error) {
		err := d.product.Healthy(ctx)
		return err == nil, err
	})
	if err != nil {
		return errors.Join(err, d.client.Close())
	}
	return nil
}

func (d *demo) startAgents(ctx context.Context) error {
	d.step("Five clients come up, %s first. Each keeps a key under a lease of %d s; one of them leads.", names[0],
		leaseSeconds)
	d.team.add(names[0])
	err := d.until(ctx, names[0]+" to lead", func(ctx context.Context) (bool, error) {
		leader, err := leaderOf(ctx, d.client)
		return leader == names[0], err
	})
	if err != nil {
		return err
	}
	for _, name := range names[1:] {
		d.team.add(name)
	}
	return d.until(ctx, "five agents", func(ctx context.Context) (bool, error) {
		got, err := d.client.Get(ctx, memberKeys, clientv3.WithPrefix(), clientv3.WithCountOnly())
		return err == nil && got.Count == int64(len(names)), err
	})
}

// backUp runs the scheduler until it has taken one backup.
func (d *demo) backUp(ctx context.Context) error {
	d.step("The scheduler takes a backup: snapshot %q.", schedule)
	when, err := schedules.Parse(schedule)
	if err != nil {
		return err
	}
	var failed error
	ctx, done := context.WithTimeout(ctx, waitTimeout)
	defer done()
	schedules.Scheduler{Gate: schedules.NewGate(1), Log: d.Log}.Run(ctx, nil, []schedules.Job{{
		Key: "demo/snapshot", Class: "snapshot", Schedule: when,
		Run: func(ctx context.Context, _ schedules.Attempt) error {
			result, err := d.product.Backup(ctx)
			if err == nil {
				d.result.Backup = &result
				done()
			}
			failed = err
			return err
		},
	}})
	b := d.result.Backup
	if b == nil {
		return errors.Join(fmt.Errorf("no scheduled backup within %s", waitTimeout), failed)
	}
	d.print("         Backup %s has revision %d: %s, %s, encrypted.",
		b.ID, b.Revision, catalog.Count(b.Keys, "key"), catalog.Size(b.Data.Bytes))
	for _, p := range b.Proofs {
		d.check(p.Name, p.OK, "%s", strings.TrimSuffix(message.PlainName(p.Where)+"; "+p.Detail, "; "))
	}
	return nil
}

// changeLeader makes the backup's leader an old one.
func (d *demo) changeLeader(ctx context.Context) error {
	d.step("After the backup the leader changes: %s steps down.", names[0])
	first := d.team.find(names[0])
	first.abstain.Store(true)
	var leader string
	err := d.until(ctx, "another leader", func(ctx context.Context) (bool, error) {
		var err error
		leader, err = leaderOf(ctx, d.client)
		agent := d.team.find(leader) // on a busy machine, it may notice late that it leads
		return agent != nil && leader != names[0] && agent.leads.Load(), err
	})
	if err != nil {
		return err
	}
	first.abstain.Store(false)
	d.print("         %s leads now. The backup still has %s.", leader, names[0])
	return nil
}

func (d *demo) loseCluster(ctx context.Context) error {
	d.watch = d.client.Watch(ctx, scope, clientv3.WithPrefix())
	d.capture.stop()
	d.disaster = time.Now()
	d.step("Disaster: all three members are killed with -9, and their data dirs are removed.")
	if err := d.site.destroy(); err != nil {
		return err
	}
	kept, later := d.app.upTo(d.result.Backup.Revision)
	d.print("         %d orders are in the backup. %d came after it, and would be lost with backups alone.",
		len(kept), later)
	d.print("         A plain restore would bring back %s's leader key for a whole TTL. %[1]s would "+
		"find its own name there and lead, although it has missed writes. With Patroni that loses committed rows.",
		names[0])
	return nil
}

func (d *demo) restore(ctx context.Context) error {
	var leader string
	for _, a := range d.team.agents {
		if a.leads.Load() {
			leader = a.name
		}
	}
	d.step("requorum restore demo --yes")
	report, err := d.product.Restore(ctx)
	d.result.Restore, d.result.Agents = &report, report.Agents
	if err != nil && !errors.Is(err, restore.ErrAgents) {
		return err
	}
	return d.checkPromises(ctx, report, leader)
}

// summarize writes the last lines.
func (d *demo) summarize() {
	verdict := "All promises were kept."
	if !d.result.OK {
		verdict = "A promise was NOT kept; see above."
	}
	var back []string
	for _, a := range d.result.Agents {
		back = append(back, a.Verdict)
	}
	r, keys := d.result.Restore, d.result.Keys
	d.print("\n%s", verdict)
	d.print("  RPO %.1f s, RTO %.1f s, %d old leased keys removed, clients: %s, %d of %d stored orders intact, "+
		"%.0f s in all",
		r.RPOSeconds, r.RTOSeconds, keys["ghosts"], strings.Join(back, ", "), keys["held"]-keys["lost"], keys["held"],
		d.result.Seconds)
}

// until polls until f returns true, for at most waitTimeout.
func (d *demo) until(ctx context.Context, what string, f func(context.Context) (bool, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, waitTimeout, fmt.Errorf("waited %s for %s", waitTimeout, what))
	defer cancel()
	var last error
	for {
		poll, end := context.WithTimeout(ctx, pollTimeout)
		ok, err := f(poll)
		end()
		if ok {
			return nil
		}
		if err != nil {
			last = err
		}
		if err := timeout.Sleep(ctx, 50*time.Millisecond); err != nil {
			return errors.Join(err, last)
		}
	}
}
