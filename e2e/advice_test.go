package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// config check and notify test show whether the running service would alert someone.
func TestSomeoneIsAlerted(t *testing.T) {
	s := newSingleSite(t)
	type notices struct {
		Unalerted bool
		Reload    string
	}
	check := func() (n notices) {
		s.run("config", "check", "--offline", "-o", "json").Exits(t, command.ExitOK).Decode(t, &n)
		return n
	}
	port := etcdtest.FreePort(t)
	serve := s.start("serve", "--listen", fmt.Sprint("127.0.0.1:", port))
	serve.WaitStderr(t, "the service is running")
	if n := check(); n != (notices{Unalerted: true}) {
		t.Errorf("without a receiver: %+v", n)
	}
	if page(port, "/metrics"); check() != (notices{}) {
		t.Errorf("after the metrics were read: %+v", check())
	}

	hook := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer hook.Close()
	s.replace("spool_dir:", "notify: {to: [webhook: '"+hook.URL+"']}\nspool_dir:")
	reload := fmt.Sprint("kill -HUP ", serve.PID())
	if n := check(); n != (notices{Reload: reload}) {
		t.Errorf("after the edit: %+v", n)
	}
	s.run("notify", "test").Exits(t, command.ExitOK, reload)
	serve.WaitStderr(t, reload)
	if !strings.Contains(page(port, "/"), reload) {
		t.Errorf("the status page lacks %q", reload)
	}

	serve.Signal(t, syscall.SIGHUP)
	until(t, "the reload", func() bool { return check() == notices{} })
	serve.Signal(t, syscall.SIGTERM)
	serve.Wait(t).Exits(t, command.ExitOK)
}

// A program that holds the lock of the database is named, and no restore begins that could not end.
func TestRepairNamesTheHolderOfTheLock(t *testing.T) {
	s := newSingleSite(t)
	s.backup()
	s.put(1, 5)
	want := s.rows()
	s.Kill(t)
	holder := command.Start(t, command.Options{}, "sh", "-c", `exec 3<"$0"; flock -x 3; echo locked; exec sleep 600`,
		filepath.Join(s.Members[0].DataDir, "member", "snap", "db"))
	holder.WaitStdout(t, "locked")

	for _, line := range []string{"repair dcs --yes", "restore dcs --yes --from store"} {
		r := s.run(strings.Fields(line)...)
		if r.Code == command.ExitOK || !strings.Contains(r.Stdout+r.Stderr, "process "+strconv.Itoa(holder.PID())) {
			t.Errorf("the holder is not named: %s", r)
		}
	}

	holder.Kill(t)
	s.run("repair", "dcs", "--yes").Exits(t, command.ExitOK)
	if kept, _ := filepath.Glob(s.Members[0].DataDir + ".before-*"); len(kept) > 0 {
		t.Errorf("a start was enough, but a restore has left %q", kept)
	}
	etcdtest.MustEqual(t, want, s.rows())
}

// etcd advertises localhost, and listens on another address. A second init does not ignore its flags.
func TestInitUsesTheListeningAddress(t *testing.T) {
	t.Parallel()
	inPrivate(t, `
etcd --data-dir $PWD/one --listen-client-urls http://127.0.0.2:2379 --advertise-client-urls http://localhost:2379 \
	>log 2>&1 &
for i in $(seq 600); do grep -q "ready to serve client" log && break; sleep .1; done
$init; grep 'client_url: .*127.0.0.2' requorum.yaml
$init --server-name unused
sed s/127.0.0.2/127.0.0.3/ requorum.yaml >wrong.yaml
$init -c wrong.yaml --endpoints 127.0.0.2:2379 || echo "with other endpoints: exit code $?"
kill $!; wait $! || true
rm -r one; requorum repair --yes`).
		Exits(t, command.ExitOK, ": --server-name", "with other endpoints: exit code 2", "`endpoints: [")
}

// The first backup has the keys that were deleted before it.
func TestRestoreKeysOffersTheFirstBackup(t *testing.T) {
	s := newSingleSite(t)
	etcdtest.Put(t, s.Client(t), "/app/a", "1")
	if _, err := s.Client(t).Delete(t.Context(), "/app/a"); err != nil {
		t.Fatal(err)
	}

	args := s.writerArgs("restore-keys --prefix /app/ --yes", "new")
	r := s.run(args...).Exits(t, command.ExitNothing)
	offers := command.Offers(r.Stderr)
	if len(offers) == 0 || offers[0].Args[0] != "backup" {
		t.Fatalf("no backup is offered: %s", r)
	}
	s.run(offers[0].Args...).Exits(t, command.ExitOK)
	s.run(args...).Exits(t, command.ExitOK)
	if got, err := s.Client(t).Get(t.Context(), "/app/a"); err != nil || got.Count != 1 {
		t.Errorf("the key is not back: %v", err)
	}
}

// Without access to etcd, undelete finds a deletion that is stored only after the command has begun.
func TestUndeleteWaitsForTheCapture(t *testing.T) {
	t.Parallel()
	s, api, _ := newUndelete(t)
	s.putObject("configmaps/default/conf", "", "")
	s.backup()
	s.deleteObject("configmaps/default/conf")

	closed := fmt.Sprint("capture: 3s\n    endpoints: [http://127.0.0.1:", etcdtest.FreePort(t))
	text := string(read(t, filepath.Join(s.dir, "requorum.yaml")))
	s.file("laptop.yaml", strings.Replace(text, "endpoints: ["+s.endpoints[0], closed, 1))
	undelete := s.start(slices.Concat(strings.Fields("-c laptop.yaml kube undelete dcs cm/conf"), api.serve(s))...)
	undelete.WaitStderr(t, "waiting")
	undelete.Signal(t, syscall.SIGSTOP) // however long the backup takes
	s.backup()
	undelete.Signal(t, syscall.SIGCONT)

	undelete.Wait(t).Exits(t, command.ExitOK)
	if api.get("/api/v1/namespaces/default/configmaps/conf") == "" {
		t.Error("the object is not back")
	}
}

// Only the shell of init has the credentials of the bucket, and there is no service.
func TestCredentialsOfOneShell(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	ofInit := s.env
	ofNewShell := append(slices.Clone(ofInit), "AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=")
	s.run("init", "dcs").Exits(t, command.ExitOK, "AWS_SECRET_ACCESS_KEY", "requorum.environment", "--share-secrets")

	s.env = ofNewShell
	s.lose()
	var failed struct {
		Steps []struct {
			Result struct {
				Error struct{ Choices []struct{ First string } }
			}
		}
	}
	r := s.run("repair", "dcs", "--yes", "-o", "json").Exits(t, command.ExitNothing)
	if r.Decode(t, &failed); len(failed.Steps) != 1 || len(failed.Steps[0].Result.Error.Choices) == 0 ||
		!strings.Contains(failed.Steps[0].Result.Error.Choices[0].First, "AWS_SECRET_ACCESS_KEY") {
		t.Errorf("the first choice must name the credentials: %s", r)
	}

	s.env = ofInit
	s.run("repair", "dcs", "--yes").Exits(t, command.ExitOK)
	mustLack(t, s.run("init", "dcs", "--share-secrets").Exits(t, command.ExitOK), "--share-secrets")
	s.env = slices.DeleteFunc(slices.Clone(ofInit), func(v string) bool { return strings.Contains(v, "_ACCESS_KEY") })
	s.backup()
	if _, err := os.Stat(filepath.Join(s.dir, "requorum.environment")); err != nil {
		t.Error(err)
	}
}

// A configuration with which no first backup would be taken has a mistake.
func TestConfigCheckFailsWithoutChoiceOfEncryption(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true, plain: true})
	s.run("config", "check").Exits(t, command.ExitUsage, "unencrypted: true")
	s.run("backup", "dcs", "--unencrypted").Exits(t, command.ExitOK)
	s.run("config", "check").Exits(t, command.ExitOK)
}
