package local

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
)

// The starts of a container are forbidden only as long as every etcd ends at guardFile, and leaves the data dir alone.
func TestGuardFileEndsEtcd(t *testing.T) {
	need.Tier(t, need.Test)
	for _, version := range etcdtest.UsualVersions() {
		for name, want := range map[string][]string{"member": {"member", guardFile}, "lost": {guardFile}} {
			t.Run(version+" "+name, func(t *testing.T) {
				dir := t.TempDir()
				if name == "member" {
					if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
						t.Fatal(err)
					}
				}
				absent := docker.New(func(context.Context, ...string) ([]byte, error) { return nil, exec.ErrNotFound })
				service := dockerContainer{memberDirs: &memberDirs{data: dir, engine: absent}}
				if err := service.apply(t.Context(), hostapi.ActInhibit); err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				out, err := exec.CommandContext(ctx, etcdtest.Binary(t, "etcd", version), "--data-dir", dir,
					"--listen-client-urls=http://127.0.0.1:0", "--advertise-client-urls=http://127.0.0.1:0",
					"--listen-peer-urls=http://127.0.0.2:0").CombinedOutput()
				if exit, _ := errors.AsType[*exec.ExitError](err); exit == nil || !exit.Exited() ||
					!strings.Contains(string(out), guardFile) {
					t.Errorf("etcd has not ended at the file: %v\n%s", err, out)
				}
				found, _ := filepath.Glob(filepath.Join(dir, "*"))
				inner, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
				if len(found) != len(want) || len(inner) > 0 {
					t.Errorf("the data dir has %v and %v, want %v", found, inner, want)
				}
				err = service.apply(t.Context(), hostapi.ActAllow)
				if _, statErr := os.Stat(service.guardPath()); err != nil || !isMissing(statErr) {
					t.Errorf("starts are not allowed again: %v, %v", err, statErr)
				}
			})
		}
	}
}
