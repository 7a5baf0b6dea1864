package service

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
)

// loadWith writes and loads a configuration with further lines.
func loadWith(t *testing.T, file, ofCluster, more string) *config.Config {
	t.Helper()
	text := "clusters: {dcs: {endpoints: [http://127.0.0.1:1], stores: [main]" + ofCluster + "}}\n" +
		"stores: {main: {file: store}}\n" + more
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(file, os.LookupEnv)
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// Only a service that runs, and with the same file, can have an older version of it.
func TestWhichServiceNeedsReload(t *testing.T) {
	const spool = "spool_dir: spool\n"
	dir := t.TempDir()
	file := filepath.Join(dir, "requorum.yaml")
	loaded := newLoadedConfig(loadWith(t, file, "", spool), slog.New(slog.DiscardHandler))
	defer loaded.close()

	edited := loadWith(t, file, ", heartbeat: {url: http://127.0.0.1:1}", spool)
	loaded.compareFile()
	if n := FindNotices(edited); n.Reload == "" || n.IsUnalerted {
		t.Errorf("for the edited file: %+v", n)
	}
	if n := loaded.notices(); n.Reload == "" || !n.IsUnalerted {
		t.Errorf("for the service: %+v", n)
	}
	if n := FindNotices(loadWith(t, filepath.Join(dir, "other.yaml"), "", spool+"# other\n")); n.Reload != "" {
		t.Errorf("for another file: %+v", n)
	}

	_ = loaded.file.Close() // as after a kill, the record stays without its lock
	if n := FindNotices(edited); n.Reload != "" {
		t.Errorf("after the end of the service: %+v", n)
	}
}

// logOnly is an operator that has nothing but a log.
type logOnly struct {
	cluster.Operator
	log *slog.Logger
}

func (o logOnly) Log() *slog.Logger { return o.log }

func TestSweepFollowsTheSpool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
		file := filepath.Join(dir, "requorum.yaml")
		s := &server{loaded: newLoadedConfig(loadWith(t, file, "", "spool_dir: old\n"), log)}
		s.Session = &cluster.Session{Operator: logOnly{log: log}}
		defer s.loaded.close()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		go s.sweepRegularly(ctx)
		synctest.Wait()

		s.loaded.set(loadWith(t, file, "", "spool_dir: new\n"))
		left := filepath.Join(dir, "new", "trial-1")
		if err := os.Mkdir(left, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * sweepEvery)
		if _, err := os.Stat(left); err == nil {
			t.Error("what a dead process has left in the new spool is not removed")
		}
	})
}
