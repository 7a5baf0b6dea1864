package docker

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// version is that of etcd in the images.
const version = etcdtest.Latest

// TestMain starts the tests again inside the lab, if make has installed an engine.
func TestMain(m *testing.M) {
	if os.Getenv("REQUORUM_LAB_ENGINE") == "" || inLab() {
		os.Exit(m.Run())
	}
	if err := enterLab(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func inLab() bool { return os.Getenv("REQUORUM_DOCKER_LAB") != "" }

func enterLab() error {
	dir, err := os.MkdirTemp("", "requorum-e2e-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	args := []string{os.Getenv("REQUORUM_LAB_ENGINE"), os.Getenv("REQUORUM_LAB_COMPOSE")}
	for _, tool := range []etcdtest.Tool{{Name: "etcd", Version: version}, {Name: "etcdctl", Version: version}} {
		path, err := tool.Install(context.Background())
		if err != nil {
			return err
		}
		args = append(args, path)
	}
	program := filepath.Join(dir, "requorum")
	if err := command.Build(program); err != nil {
		return err
	}
	lab := exec.Command("./lab.sh", append(append(args, program), os.Args...)...)
	lab.Stdout, lab.Stderr = os.Stdout, os.Stderr
	return lab.Run()
}

// A site is a directory in which a person works. The engine is empty again after the test, so only one runs at a time.
type site struct {
	*testing.T
	dir string
}

func newSite(t *testing.T) site {
	t.Helper()
	need.Provided(t, "REQUORUM_LAB_ENGINE")
	if !inLab() { // the cleanup removes every container
		t.Fatal("this test runs only in the lab's own engine")
	}
	t.Cleanup(func() {
		// One at a time: the engine can deadlock when several containers leave a network at once.
		script := `docker ps -aq | xargs -r -n 1 docker rm -f && docker volume prune -f && docker network prune -f`
		if t.Failed() {
			script = `docker ps -a; for c in $(docker ps -aq); do docker logs -n 4 $c; done; ` + script
		}
		if out, err := exec.Command("timeout", "2m", "sh", "-c", script).CombinedOutput(); err != nil || t.Failed() {
			t.Errorf("the containers at the end: %v\n%s", err, out)
		}
	})
	dir, err := os.MkdirTemp("/srv", "site")
	if err != nil {
		t.Fatal(err)
	}
	return site{t, dir}
}

// up starts a file of testdata as the project "app", and writes the key greeting in one of its services.
func (s site) up(file, service string) site {
	s.Helper()
	s.copy(filepath.Join("testdata", file), "compose.yaml")
	s.sh("docker compose up -d")
	s.put(service, "hello")
	return s
}

// copy puts a file of the repository into the site.
func (s site) copy(path, name string) {
	s.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		s.Fatal(err)
	}
	s.write(name, string(text))
}

func (s site) write(name, text string) {
	s.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o644); err != nil {
		s.Fatal(err)
	}
}

func (s site) start(script string) *command.Command {
	s.Helper()
	env := []string{"VERSION=" + version, "COMPOSE_PROJECT_NAME=app"}
	return command.Start(s, command.Options{Dir: s.dir, Env: env}, "bash", "-ec", script)
}

// try runs a script, and logs it with its output.
func (s site) try(script string) command.Result {
	s.Helper()
	r := s.start(script).Wait(s)
	s.Logf("$ %s\n%s%s", script, r.Stderr, r.Stdout)
	return r
}

// sh runs a script that must succeed and print each of the words, and returns its standard output.
func (s site) sh(script string, words ...string) string {
	s.Helper()
	return strings.TrimSpace(s.try(script).Exits(s, command.ExitOK, words...).Stdout)
}

// until repeats a script until it succeeds.
func (s site) until(script string) {
	s.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(200 * time.Millisecond) {
		r := s.start(script).Wait(s)
		if r.Code == 0 {
			return
		} else if time.Now().After(end) {
			s.Fatalf("it has failed for two minutes: %s", r)
		}
	}
}

func (s site) put(service, value string) {
	s.Helper()
	s.until("docker compose exec -T " + service + " etcdctl put greeting " + value)
}

// has fails the test unless each service has this value of the key greeting.
func (s site) has(value string, services ...string) {
	s.Helper()
	for _, service := range services {
		if got := s.sh("docker compose exec -T " + service + " etcdctl get greeting --print-value-only"); got != value {
			s.Fatalf("%s has the value %q, want %q", service, got, value)
		}
	}
}

// initCommand writes requorum.yaml for the cluster dcs.
const initCommand = "requorum init dcs --store backups --encrypt --spool-dir spool"
