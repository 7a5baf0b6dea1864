package restore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/leased"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

// loseDisk removes a member's data dir with all that lies beside it, and the spool.
func (b *bed) loseDisk(m *etcdtest.Member) {
	b.t.Helper()
	beside, err := filepath.Glob(m.DataDir + ".*")
	if err != nil {
		b.t.Fatal(err)
	}
	for _, path := range append(beside, m.DataDir, b.Spool) {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			if err := os.RemoveAll(path); err != nil {
				b.t.Fatal(err)
			}
		}
	}
}

// With many users, roles and leases, a database that is prepared again has other bytes. The run must continue with it.
func TestPreparedAgainWithOtherBytes(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 3})
	c := b.fill(50)
	for i := range 300 {
		name := fmt.Sprintf("name-%d", i)
		_, err := c.UserAddWithOptions(t.Context(), name, "", &clientv3.UserAddOptions{NoPassword: true})
		if err == nil {
			_, err = c.RoleAdd(t.Context(), name)
		}
		if err != nil {
			t.Fatal(err)
		}
		etcdtest.Lease(t, c, time.Hour, "/kept/"+name)
	}
	b.KeepLeased = []string{"/kept/"}
	b.backup()
	want := unleased(b.rows())
	b.kill(t, "restore", "done:exchange")
	b.loseDisk(b.Members()[2])
	if out, _, err := b.process("restore", ""); err != nil {
		t.Fatalf("the same command again: %v\n%s", err, out)
	}
	b.WaitHealthy(t)
	etcdtest.MustEqual(t, want, unleased(b.rows()))
}

// If the source has another user by now, the run must not give it to some members, however often it is repeated.
func TestPreparedAgainWithOtherContents(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 2})
	b.fill(50)
	c := b.Client(t, b.Members()[0].ClientURL) // the other member may not have the user yet
	var files [2][]byte
	for i := range files {
		if _, err := c.UserAdd(t.Context(), fmt.Sprint("user", i), "secret"); err != nil {
			t.Fatal(err)
		}
		stream, err := c.Snapshot(t.Context())
		if err == nil {
			files[i], err = io.ReadAll(stream)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "snapshot.db")
	run := func(file []byte, stopAt string) error {
		if err := os.WriteFile(path, file, 0o600); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := b.restorer(func(point string) {
			if point == stopAt {
				cancel()
			}
		}, overHealthy, func(o *options) { o.From = "file:" + path }).Run(ctx)
		return err
	}
	if err := run(files[0], "done:exchange"); !errors.Is(err, context.Canceled) {
		t.Fatalf("the run did not stop after the exchange: %v", err)
	}
	b.loseDisk(b.Members()[1])
	for range 2 {
		if err := run(files[1], ""); err == nil || !strings.Contains(err.Error(), "other contents") {
			t.Fatalf("with another source: %v", err)
		}
	}
	if err := run(files[0], ""); err != nil {
		t.Errorf("with the first source again: %v", err)
	}
}

// Another program takes a member's port while the question is open.
func TestHostsAreCheckedAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	killAll(t, b.Members())
	_, err := b.restorer(nil, func(o *options) {
		o.Confirm = func(context.Context, restore.Plan) (bool, error) {
			l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", b.Members()[0].Addr())
			if err == nil {
				t.Cleanup(func() { _ = l.Close() })
			}
			return true, err
		}
	}).Run(t.Context())
	if !errors.As(err, new(*restore.ChecksError)) {
		t.Errorf("want failed checks before the first change: %v", err)
	}
}

// answering is a seeder whose programs answer, so that a restore writes their keys.
type answering struct{ seeder }

func (answering) Gate(context.Context, agents.Known) (agents.Baseline, error) {
	return agents.Baseline{Data: []byte("{}")}, nil
}

// --replace-healthy gives up later writes, but not a later change of the settings that the plan has taken from agents.
func TestSettingsChangeAfterThePlan(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	general, err := leased.New(leased.Options{Prefix: "/app/"})
	if err != nil {
		t.Fatal(err)
	}
	agent := answering{seeder{general, map[string][]byte{"/app/config": []byte("planned")}}}
	restoreWhile := func(key string) error {
		_, err := b.restorer(func(at string) {
			if at == "done:stage" {
				etcdtest.Put(t, b.Client(t), key, "later")
			}
		}, overHealthy, func(o *options) {
			o.Agents = []agents.Configured{{Name: "app", Agent: agent}}
		}).Run(t.Context())
		b.WaitHealthy(t)
		return err
	}
	id := b.clusterID(t)
	if err := restoreWhile("/app/config"); !errors.As(err, new(agents.Refusal)) || b.clusterID(t) != id {
		t.Fatalf("want a refusal, and the old cluster: %v", err)
	}
	if err := restoreWhile("/app/other"); err != nil {
		t.Errorf("with a write to another key: %v", err)
	}
}

// A witness is a seeder whose programs report something new at the gate.
type witness struct {
	seeder
	later agents.Baseline
}

func (w witness) Gate(_ context.Context, known agents.Known) (b agents.Baseline, _ error) {
	if known.Before != nil {
		b = w.later
	}
	b.Data = []byte("{}")
	return b, nil
}

// The agents know of an etcd that has served since the plan, and has left no disk.
func TestAgentsHaveSeenEtcd(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	b.Kill(t)
	b.Wipe(t)
	general, err := leased.New(leased.Options{Prefix: "/app/"})
	if err != nil {
		t.Fatal(err)
	}
	for _, later := range []agents.Baseline{{Served: true}, {Outdated: true}} {
		agent := witness{seeder{general, map[string][]byte{"/app/config": []byte("planned")}}, later}
		_, err = b.restorer(nil, func(o *options) {
			o.Agents = []agents.Configured{{Name: "app", Agent: agent}}
		}).Run(t.Context())
		if !errors.As(err, new(agents.Refusal)) || !strings.Contains(err.Error(), "may have changed unseen") {
			t.Errorf("with %+v, want a refusal: %v", later, err)
		}
	}
}

// A disk that cannot be read at the last moment does not show that the settings are as the plan saw them.
func TestSettingsMayChangeUnseen(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(dir string) error{
		"lost":    os.RemoveAll,
		"damaged": func(dir string) error { return os.Truncate(dir+"/member/snap/db", 4096) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBed(t, etcdtest.Options{Members: 1})
			etcdtest.Put(t, b.fill(3), "/app/config", "planned")
			b.backup()
			general, err := leased.New(leased.Options{Prefix: "/app/"})
			if err != nil {
				t.Fatal(err)
			}
			agent := answering{seeder{general, map[string][]byte{"/app/config": []byte("planned")}}}
			_, err = b.restorer(func(at string) {
				if at == "done:stage" {
					etcdtest.Put(t, b.Client(t), "/app/config", "later")
					if b.Kill(t); spoil(b.Members()[0].DataDir) != nil {
						t.Error("the disk is not spoiled")
					}
				}
			}, overHealthy, func(o *options) {
				o.Agents = []agents.Configured{{Name: "app", Agent: agent}}
			}).Run(t.Context())
			if err == nil || !strings.Contains(err.Error(), "may have changed unseen") {
				t.Errorf("want a refusal: %v", err)
			}
		})
	}
}

// holding is an agent that opens held.
type holding struct{ answering }

func (h holding) Edits(kv agents.Reader, opt agents.Options) ([]agents.Edit, error) {
	edits, err := h.answering.Edits(kv, opt)
	return append(edits, agents.Edit{Key: "/app/config", Value: []byte("held"), Reason: "a hold"}), err
}

func (b *bed) withHold(o *options) {
	general, err := leased.New(leased.Options{Prefix: "/app/"})
	if err != nil {
		b.t.Fatal(err)
	}
	o.Agents = []agents.Configured{{Name: "app",
		Agent: holding{answering{seeder{general, map[string][]byte{"/app/config": []byte("planned")}}}}}}
}

// interruptAt runs a restore with an agent that opens held, and cancels it at a point.
func (b *bed) interruptAt(point string, change ...func(*options)) (again []func(*options)) {
	b.t.Helper()
	again = append(change, b.withHold)
	ctx, cancel := context.WithCancel(b.t.Context())
	defer cancel()
	if _, err := b.restorer(func(at string) {
		if at == point {
			cancel()
		}
	}, again...).Run(ctx); !errors.Is(err, context.Canceled) {
		b.t.Fatalf("the run was not interrupted: %v", err)
	}
	return again
}

// A run that continues takes the same last look as one that was not interrupted.
func TestSettingsMayChangeWhileInterrupted(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	again := b.interruptAt("done:stage", overHealthy)
	etcdtest.Put(t, b.Client(t), "/app/config", "later")
	b.Kill(t)
	b.Wipe(t)
	_, err := b.restorer(nil, again...).Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "may have changed unseen") {
		t.Errorf("want a refusal: %v", err)
	}
}

// Once a run may have released its agents, a start of its members would open etcd without a hold.
func TestStoppedAfterTheRelease(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	id := b.backup().ID
	again := b.interruptAt("done:agents", overHealthy, func(o *options) { o.At = id })
	etcdtest.Put(t, b.Client(t), "/app/config", "released")
	etcdtest.Put(t, b.Client(t), "/later", "kept")
	b.Kill(t)
	report := b.run(again...)
	if values := b.values(); report.Resumed || values["/app/config"] != "held" || values["/later"] != "kept" {
		t.Errorf("resumed: %v; want a new hold and the later write: %v", report.Resumed, values)
	}
}

// The old data holds no agents, so a rollback does not simply start it.
func TestEarlyRollbackHoldsTheAgents(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	etcdtest.Put(t, b.Client(t), "/later", "kept")
	again := b.interruptAt("done:exchange", overHealthy)
	if _, advice, _ := diagnose(t, b.restorer(nil)); !strings.Contains(advice, "finishes it") {
		t.Errorf("want the advice to finish the run: %s", advice)
	}
	_, err := b.restorer(nil, again[1:]...).Rollback(t.Context(), "")
	if !errors.Is(err, restore.ErrPartly) || !strings.HasSuffix(err.Error(), "restore dcs") {
		t.Fatalf("want the advice to restore: %v", err)
	}
	b.run(again[1:]...)
	if values := b.values(); values["/app/config"] != "held" || values["/later"] != "kept" {
		t.Errorf("want a hold and the old data: %v", values)
	}
}

// A run that is put back starts no etcd that a power failure has stopped.
func TestPutBackAfterPowerFailure(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	etcdtest.Put(t, b.fill(3), "/app/config", "planned")
	b.backup()
	_, err := b.restorer(func(at string) {
		if at == "done:stage" {
			etcdtest.Put(t, b.Client(t), "/app/config", "later")
			b.Kill(t)
		}
	}, overHealthy, b.withHold).Run(t.Context())
	if !errors.As(err, new(agents.Refusal)) || !b.places("")["etcd1"].Stopped() {
		t.Errorf("want a refusal, and a stopped etcd: %v", err)
	}
}

// The store with the newest backup returns while the run is interrupted.
func TestNewerBackupAppears(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Members: 1})
	b.fill(3)
	b.backup()
	older := filepath.Join(t.TempDir(), "older")
	if err := os.CopyFS(older, os.DirFS(b.Store)); err != nil {
		t.Fatal(err)
	}
	etcdtest.Put(t, b.Client(t), "/later", "kept")
	b.backup()
	b.Kill(t)
	b.Wipe(t)
	whole := b.Store
	b.Store = older
	again := b.interruptAt("done:stage")
	b.Store = whole
	if b.run(again...); b.values()["/later"] != "kept" {
		t.Error("the older backup was restored")
	}
}

func (b *bed) values() map[string]string {
	values := map[string]string{}
	for _, row := range b.rows() {
		values[row.Key] = row.Value
	}
	return values
}
