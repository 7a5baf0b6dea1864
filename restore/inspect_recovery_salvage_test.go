package restore_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore"
)

// The member with the last write has lost both meta pages. A sound disk and the backup are behind.
func TestSalvagedDiskBeatsASoundOne(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	b.fill(100)
	b.backup()
	damaged, lost, behind := b.Members()[0], b.Members()[1], b.Members()[2]
	behind.Stop(t)
	revision := etcdtest.Put(t, b.Client(t, damaged.ClientURL), "/late", "acknowledged")
	damaged.Kill(t)
	lost.Kill(t)
	lost.Wipe(t)
	path := filepath.Join(damaged.DataDir, "member/snap/db")
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	clear(data[:2*os.Getpagesize()])
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	o, err := b.options(func(string) {}, nil)
	if err != nil {
		t.Fatal(err)
	}
	o.Members[0].On = crashLoop{o.Members[0].On}
	r, err := newRestorer(o)
	if err != nil {
		t.Fatal(err)
	}
	if plan, err := r.Plan(t.Context()); err != nil || plan.Source.Revision != revision {
		t.Errorf("in a crash loop, the source is %+v: %v", plan.Source, err)
	}
	report := b.run()
	if report.Source.ID != damaged.Name || report.Source.Revision != revision {
		t.Errorf("the source is %+v, want %s at revision %d", report.Source, damaged.Name, revision)
	}
}

// Every etcd ends on its database, and no row confirms a log.
func TestOnlyTheBestLogIsAskedAbout(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	b.fill(10)
	taken := b.backup()
	revision := etcdtest.Put(t, b.Client(t), "/late", "acknowledged")
	killAll(t, b.Members())
	for _, m := range b.Members() {
		if err := os.WriteFile(filepath.Join(m.DataDir, "member/snap/db"), make([]byte, 1<<16), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	planFrom := func(source string) (restore.Plan, error) {
		o, err := b.options(func(string) {}, nil)
		if err != nil {
			t.Fatal(err)
		}
		o.From = source
		for i, m := range o.Members {
			o.Members[i].On = crashLoop{m.On}
		}

		r, err := newRestorer(o)
		if err != nil {
			t.Fatal(err)
		}
		return r.Plan(t.Context())
	}

	best := "survivor:" + freshest(t, b.Members()).Name
	_, err := planFrom("")
	refusals, _ := agents.SplitRefusals(err)
	if len(refusals) != 1 || refusals[0].Flag != "--from "+best+" or --at "+taken.ID {
		t.Fatalf("want one refusal that offers %s first: %v", best, err)
	}

	plan, err := planFrom(best)
	if err != nil || plan.Source.Revision != revision {
		t.Errorf("the source is %+v, want revision %d: %v", plan.Source, revision, err)
	}
}
