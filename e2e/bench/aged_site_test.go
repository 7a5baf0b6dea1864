package bench

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/storage/storagetest"
)

// An agedSite is a cluster dcs of one member, with the configuration of init, whose S3 store has been in use for a
// while. All requests to the store pass the proxy.
type agedSite struct {
	program string // the requorum that commands run with
	servers *etcdtest.Cluster
	bucket  bucket // at the endpoint of the proxy
	proxy   *countingProxy

	dir      string
	config   string
	revision int64 // the last one of etcd and of the store
}

// newAgedSite runs init, and replaces the first backup and the data of etcd by those of a storeAge.
func newAgedSite(t testing.TB, program string, age storeAge) *agedSite {
	t.Helper()
	server := storagetest.StartS3(t, storagetest.S3Options{})
	s := &agedSite{program: program, bucket: bucket{server, server.Bucket(t)}, proxy: startProxy(t, server.Endpoint),
		dir: workDir(t)}
	s.bucket.server.Endpoint, s.config = s.proxy.endpoint, filepath.Join(s.dir, "requorum.yaml")
	s.servers = etcdtest.StartCluster(t, etcdtest.Options{Members: 1, Dir: workDir(t), QuotaBytes: quota,
		ExtraFlags: []string{"--max-txn-ops=2000"}})
	etcdtest.Put(t, s.servers.Client(t), "/first", "x")
	s.run(t, "init", "dcs", "--endpoints", s.servers.Endpoints()[0], "--store", s.bucket.server.URL(s.bucket.name),
		"--encrypt", "--spool-dir", s.spool(), "--allow-tmpfs-spool").Exits(t, command.ExitOK)

	if age.period() == day {
		s = s.withConfig(t, fmt.Sprintf("snapshot: %q", config.DefaultSnapshot), `snapshot: "@daily"`)
	}

	w := newPastWriter(t, s, age)
	w.writeStore(t)
	s.revision = w.revisionAt(w.end)
	s.servers.Stop(t)
	database, _ := w.database(t, s.revision)
	must(t, os.WriteFile(filepath.Join(s.servers.Members[0].DataDir, "member", "snap", "db"), database, 0o600))
	s.servers.Start(t)
	s.addRaftEntries(t, int64(age.every)*perHour)
	return s
}

// addRaftEntries raises the raft index, but not the revision. With fewer entries than revisions since its last backup,
// a cluster counts as restored by hand.
func (s *agedSite) addRaftEntries(t testing.TB, count int64) {
	t.Helper()
	client := s.servers.Client(t)
	var writers errgroup.Group
	writers.SetLimit(256)
	for range count {
		writers.Go(func() error {
			_, err := client.Delete(t.Context(), "/missing")
			return err
		})
	}
	must(t, writers.Wait())
}

func (s *agedSite) cluster(t testing.TB) *config.Cluster {
	t.Helper()
	file, err := config.Load(s.config, func(string) (string, bool) { return "", false })
	must(t, err)
	cluster, err := file.Cluster("dcs")
	must(t, err)
	return cluster
}

func (s *agedSite) spool() string { return filepath.Join(s.dir, "machine", "spool") }

// directory returns the files of the bucket.
func (s *agedSite) directory() backupStore {
	return backupStore{dir: filepath.Join(s.bucket.server.Data, s.bucket.name)}
}

// objects returns the directory with the objects of dcs.
func (s *agedSite) objects() string { return filepath.Join(s.directory().dir, "dcs") }

// forget removes what earlier commands have left on this machine.
func (s *agedSite) forget(t testing.TB) {
	t.Helper()
	must(t, os.RemoveAll(filepath.Dir(s.spool())))
}

// newPath returns a path that does not exist yet.
func (s *agedSite) newPath(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp(s.dir, "output-")
	must(t, err)
	return filepath.Join(dir, "new")
}

// withNewPath returns the arguments of a command with a path in the place of the constant newPath, if they have it.
func (s *agedSite) withNewPath(t testing.TB, args []string) []string {
	t.Helper()
	args = slices.Clone(args)
	if i := slices.Index(args, newPath); i >= 0 {
		args[i] = s.newPath(t)
	}
	return args
}

func (s *agedSite) start(t testing.TB, args ...string) *command.Command {
	t.Helper()
	env := append(s.bucket.server.Environ(), "XDG_CACHE_HOME="+filepath.Join(filepath.Dir(s.spool()), "cache"))
	return command.Start(t, command.Options{Env: env}, slices.Concat([]string{s.program, "-c", s.config}, args)...)
}

func (s *agedSite) run(t testing.TB, args ...string) command.Result {
	t.Helper()
	return s.start(t, args...).Wait(t)
}

// loseMember kills etcd, and takes its data dir away. putBack undoes both.
func (s *agedSite) loseMember(t testing.TB) (putBack func()) {
	t.Helper()
	dataDir, aside := s.servers.Members[0].DataDir, s.newPath(t)
	s.servers.Kill(t)
	must(t, os.Rename(dataDir, aside))
	return func() {
		must(t, os.Rename(aside, dataDir))
		s.servers.Start(t)
	}
}

// routes are the HTTP routes of serve that show what the store has.
var routes = []string{"/metrics", "/", "/clusters/dcs", "/api/v1/clusters", "/api/v1/alerts", "/api/v1/list",
	"/api/v1/ranges", "/api/v1/schedules"}

// withConfig returns the site with a copy of its configuration, in which the pairs of old and new texts are replaced.
func (s *agedSite) withConfig(t testing.TB, pairs ...string) *agedSite {
	t.Helper()
	text, err := os.ReadFile(s.config)
	must(t, err)
	edited := *s
	edited.config = filepath.Join(s.dir, "edited.yaml")
	must(t, os.WriteFile(edited.config, []byte(strings.NewReplacer(pairs...).Replace(string(text))), 0o600))
	return &edited
}

// serve starts serve, and waits until it has stored a new write. It returns a function that gets a route.
func (s *agedSite) serve(t testing.TB) (serve *command.Command, get func(route string)) {
	t.Helper()
	serve = s.start(t, "serve", "--listen", "127.0.0.1:0")
	serve.WaitStderr(t, " member=") // the start of saving changes, in the log of every version
	s.directory().awaitStored(t, serve, etcdtest.Put(t, s.servers.Client(t), "/served", "x"))
	address := regexp.MustCompile(`address=(\S+)`).FindStringSubmatch(serve.Stderr.String())
	if address == nil {
		t.Fatalf("serve has not logged its address:\n%s", serve.Stderr.String())
	}
	return serve, func(route string) {
		t.Helper()
		response, err := http.Get("http://" + address[1] + route)
		must(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		must(t, err)
		if response.StatusCode != http.StatusOK {
			t.Fatalf("GET %s: %s\n%s", route, response.Status, body)
		}
	}
}
