package e2e

import (
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage/file"
	"github.com/requorum/requorum/storage/repository"
)

// newPlainSite returns a site with one member and some keys, without encryption.
func newPlainSite(t *testing.T, cluster string) *site {
	t.Helper()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, plain: true, cluster: cluster})
	s.put(1, 3)
	return s
}

// backUpAgo stores a backup without encryption, as if that had happened earlier.
func (s *site) backUpAgo(age time.Duration) {
	s.t.Helper()
	now := func() time.Time { return time.Now().Add(-age) }
	store, err := file.New(file.Options{Dir: s.storeDir()})
	proofMust(s.t, err)
	repo, err := repository.New(repository.Options{Cluster: "dcs", Now: now,
		Stores: []repository.Named{{Name: "main", Store: store}}})
	proofMust(s.t, err)
	client, err := etcd.Dial(etcd.Options{Endpoints: s.endpoints})
	proofMust(s.t, err)
	defer client.Close()

	_, err = backup.Take(s.t.Context(), backup.TakeOptions{Cluster: "dcs", Client: client, Repository: repo,
		Spool: backup.Spool{Dir: s.spool, AllowMemory: true}, Now: now})
	proofMust(s.t, err)
}

// byFlags returns the arguments of a command that ignores the configuration.
func (s *site) byFlags(verb string, args ...string) []string {
	return append([]string{verb, "dcs", "--store", s.storeDir(), "--endpoints", s.endpoints[0],
		"--spool-dir", s.spool, "--allow-tmpfs-spool"}, args...)
}

// serve backs up and verifies without being told when.
func TestServeHasDefaultSchedules(t *testing.T) {
	t.Parallel()
	for name, args := range map[string]func(*site) []string{
		"configuration": func(*site) []string { return []string{"serve"} },
		"flags":         func(s *site) []string { return s.byFlags("serve") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newPlainSite(t, "")
			s.replace("    schedules: {}\n", "")
			s.start(append(args(s), "--listen", "127.0.0.1:0")...)

			type row struct {
				VerifiedAt *time.Time `json:"verified_at"`
			}
			until(t, "a verified backup", func() bool {
				var rows []row
				s.run("-o", "json", "list", "dcs").Exits(t, command.ExitOK).Decode(t, &rows)
				return slices.ContainsFunc(rows, func(r row) bool { return r.VerifiedAt != nil })
			})
		})
	}
}

// Without a schedule and an objective, an old backup is a problem as soon as etcd has later writes.
func TestStoppedCronIsCritical(t *testing.T) {
	t.Parallel()
	s := newPlainSite(t, "")
	s.backUpAgo(6*24*time.Hour + time.Hour)
	s.backUpAgo(6 * 24 * time.Hour)
	s.run(s.byFlags("check")...).Exits(t, command.ExitOK)

	s.put(4, 4)
	s.run(s.byFlags("check", "-o", "json")...).Exits(t, checkCritical, `"name": "rpo"`)
	s.critical("rpo")

	// A daily job is in time, although serve would back up hourly with this configuration.
	s.backUpAgo(25 * time.Hour)
	s.put(5, 5)
	s.replace("    schedules: {}\n", "")
	s.healthy()
}

// A service that only watches reports the same, with its second judgement after a minute.
func TestServeReportsStoppedCron(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	s := newPlainSite(t, "")
	s.backUpAgo(6 * 24 * time.Hour)
	s.put(4, 4)
	s.serve()("rpo", true)
}

// The Go package writes nothing below a missing mount either.
func TestGoPackageOnMissingDisk(t *testing.T) {
	need.Tier(t, need.CI)
	t.Parallel()
	example := buildModule(t, string(read(t, "../docs/example/repository/main.go")))
	inPrivate(t, `mount -t tmpfs none /etc; echo "/dev/sdb $PWD/b ext4 nofail 0 2" >/etc/fstab; mkdir b; up one 2379
if `+example+` http://127.0.0.1:2379 b/store copy; then false; fi; test -z "$(ls -A b)"`).
		Exits(t, command.ExitOK, "/b is in /etc/fstab, but is not mounted")
}

// The backups and changes of a copied configuration do not hide that the cluster's own have stopped.
func TestUnconfirmedLineMeetsNoObjective(t *testing.T) {
	t.Parallel()
	const settings = "    objectives: {rpo: 1h}"
	s := newPlainSite(t, settings)
	s.backUpAgo(2 * time.Hour)

	other := newPlainSite(t, settings+"\n    capture: 1s")
	other.store = s.store
	other.configure()
	serve := other.serveUntilBase()
	s.critical("rpo")
	other.critical("rpo")

	address := regexp.MustCompile(`address=(\S+)`).FindStringSubmatch(serve.Stderr.String())[1]
	s.objectWith(etcdtest.Put(t, other.Client(t), "/later", "captured"))
	until(t, "a page that has listed both backups, and shows no fresh state", func() bool {
		response, err := http.Get("http://" + address + "/api/v1/clusters")
		proofMust(t, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		proofMust(t, err)
		stored := regexp.MustCompile(`"stored_until":"([^"]+)"`).FindSubmatch(text)
		if stored == nil || !strings.Contains(string(text), `"backups":2`) {
			return false
		}
		at, err := time.Parse(time.RFC3339, string(stored[1]))
		proofMust(t, err)
		if time.Since(at) < time.Hour {
			t.Fatalf("the changes of the unconfirmed line count: %s", text)
		}
		return true
	})

	s.backup()
	s.run("check", "dcs").Exits(t, checkWarning)
}
