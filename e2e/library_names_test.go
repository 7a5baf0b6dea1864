package e2e

import (
	"errors"
	"path/filepath"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

// For a program too, a name is a cluster, and only default and etcd are a pair.
func TestGoPackageKeepsToItsName(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, plain: true})
	store, err := file.New(file.Options{Dir: s.storeDir()})
	proofMust(t, err)
	open := func(name string) *repository.Repository {
		stores := []repository.Named{{Name: "main", Store: store}}
		repo, err := repository.New(repository.Options{Cluster: name, Stores: stores})
		proofMust(t, err)
		return repo
	}
	backUp := func(name string) error {
		_, err := requorum.Backup(t.Context(), open(name), clientv3.Config{Endpoints: s.endpoints}, s.spool)
		return err
	}
	for _, name := range []string{"other", "default", "etcd"} {
		proofMust(t, backUp(name))
	}
	s.put(1, 3)
	proofMust(t, backUp("default"))

	s.lose()
	restoreKeys := func(name string) (int64, error) {
		o := requorum.RestoreOptions{DataDir: filepath.Join(s.dir, "restored-"+name), SpoolDir: s.spool}
		plan, err := requorum.RestoreDataDir(t.Context(), open(name), o)
		if err != nil {
			return 0, err
		}
		return plan.Prepared.Keys, nil
	}
	if _, err := restoreKeys("etcd"); !errors.As(err, new(restore.Refusal)) {
		t.Errorf("a restore of the outdated name of the pair: got %v, want a refusal", err)
	}
	for name, want := range map[string]int64{"default": 3, "other": 0} {
		if got, err := restoreKeys(name); err != nil || got != want {
			t.Errorf("a restore of %s: %d keys, %v; want %d", name, got, err, want)
		}
	}
}
