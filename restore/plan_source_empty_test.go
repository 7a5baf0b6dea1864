package restore_test

import (
	"context"
	"errors"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/leased"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// seeder is an agent whose programs need keys in an empty cluster.
type seeder struct {
	agents.Agent
	keys map[string][]byte
}

func (s seeder) Seed(context.Context, agents.Options) (agents.Seed, error) {
	return agents.Seed{Keys: s.keys, Note: "with old settings"}, nil
}

func (s seeder) Keyless(func(prefix string) iter.Seq[*mvccpb.KeyValue]) string { return "" }

// silentStore is a repository of which one store does not answer.
type silentStore struct{ restore.Repository }

func (silentStore) BeginSnapshots(context.Context) (func() ([]catalog.Snapshot, error), error) {
	err := errors.New("store main does not answer")
	return func() ([]catalog.Snapshot, error) { return nil, err }, err
}

// A new, empty cluster is refused while anything of the old one can be read, or may exist. Else it has what its agents
// need, and nothing else.
func TestEmpty(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(20)
	taken := b.backup()
	b.Kill(t)

	general, err := leased.New(leased.Options{Prefix: "/app/"})
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string][]byte{"/service/main/config": []byte(`{"ttl": 30}`)}
	withAgent := func(a agents.Agent) func(*options) {
		return func(o *options) {
			o.Agents = []agents.Configured{{Name: "patroni /service/main", Kind: "patroni", Agent: a}}
		}
	}
	seeds := withAgent(seeder{general, keys})
	empty := func(o *options) { o.From = restore.FromEmpty }
	refused := func(what, answer string, change ...func(*options)) {
		t.Helper()
		_, err := b.restorer(nil, append(change, empty)...).Run(t.Context())
		refusals, _ := agents.SplitRefusals(err)
		if !slices.ContainsFunc(refusals, func(r agents.Refusal) bool {
			return strings.Contains(r.What, what) && strings.Contains(r.Flag+"\n", answer)
		}) {
			t.Errorf("want a refusal because %q, with %q: %v", what, answer, err)
		}
	}
	suggested := func(want bool, change ...func(*options)) {
		t.Helper()
		_, err := b.restorer(nil, change...).Run(t.Context())
		if got := strings.Contains(err.Error(), "restore dcs --empty"); !errors.Is(err, restore.ErrNothingToRestore) ||
			got != want {
			t.Errorf("the command for an empty cluster is suggested: %v, want %v: %v", got, want, err)
		}
	}

	refused("member etcd1 has data", "restore dcs --from survivor:etcd1", seeds)
	b.Wipe(t)
	b.Start(t) // the blank data dir hinders nothing
	b.Stop(t)
	refused("backup "+taken.ID, "restore dcs\n", seeds)
	r := b.restorer(nil, seeds, empty)
	r.Repository = silentStore{r.Repository}
	if _, err := r.Run(t.Context()); !errors.As(err, new(restore.Refusal)) || !strings.Contains(err.Error(),
		"bring the store back") {
		t.Errorf("without an answer from the store: %v", err)
	}

	damaged := 0
	err = filepath.WalkDir(b.Store, func(path string, d os.DirEntry, err error) error {
		if err == nil && d.Name() == "db.zst" {
			damaged++
			return os.Truncate(path, 100)
		}
		return err
	})
	if err != nil || damaged == 0 {
		t.Fatalf("%d backups are damaged: %v", damaged, err)
	}
	refused("1 backup cannot be read here; the newest had ", "--discard-backups", seeds)
	if err := os.Rename(b.Store, b.Store+".away"); err != nil {
		t.Fatal(err)
	}
	refused("names no Patroni scope", "patroni", withAgent(general))
	refused("keeps data in this etcd", "--from file:FILE", withAgent(struct{ agents.Agent }{general}))
	suggested(true, seeds)
	suggested(false, withAgent(struct{ agents.Agent }{general}))
	suggested(false, withAgent(general))
	if err := os.Rename(b.Store+".away", b.Store); err != nil {
		t.Fatal(err)
	}

	plan, err := b.restorer(nil, seeds, empty, func(o *options) { o.DiscardBackups = true }).Plan(t.Context())
	if text := plan.Text(); err != nil || plan.Source.Keys != nil || !strings.Contains(text,
		"Are these all Patroni scopes") ||
		!strings.Contains(text, "patroni /service/main (with old settings)") {
		t.Errorf("the plan does not ask whether all scopes are known: %v\n%s", err, text)
	}

	// The run is interrupted and its database is lost, so that the same command must write it again.
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	_, err = b.restorer(func(point string) {
		if point == "before:stage:1" {
			interrupt()
		}
	}, seeds, empty, func(o *options) { o.DiscardBackups = true }).Run(ctx)
	if _, ok := errors.AsType[*restore.Stopped](err); !ok {
		t.Fatalf("an interrupted run: %v", err)
	}
	spooled, err := filepath.Glob(filepath.Join(b.Spool, "*"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range spooled {
		if err := os.RemoveAll(path); err != nil {
			t.Fatal(err)
		}
	}
	report := b.run(seeds)
	if !report.OK || report.Source.Kind != restore.FromEmpty || !strings.Contains(strings.Join(report.Notes, " "),
		"auth enable") {
		t.Errorf("the report is %+v", report)
	}
	if rows := b.rows(); len(rows) != 1 || rows[0].Key != "/service/main/config" || rows[0].Value != `{"ttl": 30}` {
		t.Errorf("the new cluster has %+v", rows)
	}
	next := b.backup()
	repo, err := b.repository()
	if err != nil {
		t.Fatal(err)
	}
	lines, err := repo.Lines(t.Context())
	if current, _ := catalog.Current(lines); err != nil || current.Line != next.Line {
		t.Errorf("the empty history needs a confirmation: backup of line %s, lines %+v, %v", next.Line, lines, err)
	}
}
