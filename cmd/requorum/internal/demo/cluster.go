package demo

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"text/template"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
)

// schedule is the one by which the demo takes its backup.
const schedule = "@every 2s"

// configuration is the configuration file. It also works with all other commands.
var configuration = template.Must(template.New("").Funcs(template.FuncMap{"quote": yamlQuote}).Parse(
	`# Written by requorum demo: three members on this machine.
clusters:
  demo:
    endpoints: [{{range $i, $m := .Members}}{{if $i}}, {{end}}{{$m.ClientURL}}{{end}}]
    stores: [demo]
    recipients: [{{.Recipient}}]
    identity_file: age.key
    schedules: {snapshot: "{{.Schedule}}"}
    capture: 1s
    objectives: {rpo: 1m, rto: 1m}
    members:
{{- range .Members}}
      - name: {{.Name}}
        host: local
        peer_url: {{.PeerURL}}
        client_url: {{.ClientURL}}
        data_dir: {{.DataDir}}
        service:
          start: {{quote .Start}}
          stop: {{quote .Stop}}
          status: {{quote .Status}}
{{- end}}
    agents:
      - leased: {prefix: /demo/, expect: [{{range $i, $k := .Expect}}{{if $i}}, {{end}}{{$k}}{{end}}]}
stores:
  demo: {{.Store}}
spool_dir: {{.Dir}}/spool
allow_tmpfs_spool: true
`))

// A member is an etcd server of the demo. The commands are those of its service in the configuration.
type member struct {
	Name, PeerURL, ClientURL, DataDir, Start, Stop, Status string
}

// A site is the directory with everything that the demo writes.
type site struct {
	dir     string
	members []member
}

// newSite writes the key and the configuration into dir, and returns the configuration file.
func newSite(dir, store string, expect []string) (s *site, configFile string, err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, "", fmt.Errorf("find this program's file, which also runs the members: %w", err)
	}
	urls, err := freeURLs(6)
	if err != nil {
		return nil, "", err
	}
	s = &site{dir: dir}
	var initial []string
	for i := range 3 {
		m := member{Name: fmt.Sprintf("etcd%d", i+1), PeerURL: urls[2*i], ClientURL: urls[2*i+1]}
		m.DataDir = filepath.Join(dir, m.Name, "data")
		s.members = append(s.members, m)
		initial = append(initial, m.Name+"="+m.PeerURL)
	}
	for i := range s.members {
		m := &s.members[i]
		pid, log := message.QuoteCommand(s.pidFile(*m)), message.QuoteCommand(filepath.Join(dir, m.Name, "etcd.log"))
		m.Start = fmt.Sprintf("%s member --name %s --data-dir %s --listen-client %s --listen-peer %s "+
			"--initial-cluster %s --initial-cluster-token first --log-file %s --while %d & echo $! > %s",
			message.QuoteCommand(self), m.Name, message.QuoteCommand(m.DataDir), m.ClientURL, m.PeerURL, strings.Join(initial,
				","), log, os.Getpid(), pid)
		// A killed process may stay as a zombie if no one waits for it.
		m.Status = fmt.Sprintf(`p=$(cat %s 2>/dev/null) && grep -q '^State:.[^Z]' "/proc/$p/status" 2>/dev/null`, pid)
		m.Stop = fmt.Sprintf(`if %s; then kill "$p"; while %[1]s; do sleep 0.05; done; fi`, m.Status)
		if err := os.MkdirAll(filepath.Dir(m.DataDir), 0o700); err != nil {
			return nil, "", err
		}
	}
	key, err := archive.NewKeyPair()
	if err != nil {
		return nil, "", err
	}
	if err := os.WriteFile(filepath.Join(dir, "age.key"), []byte(key.Identity+"\n"), 0o600); err != nil {
		return nil, "", err
	}
	if store == "" {
		store = "{file: " + yamlQuote(filepath.Join(dir, "store")) + "}"
	}
	var text bytes.Buffer
	err = configuration.Execute(&text, map[string]any{
		"Members": s.members, "Recipient": key.Recipient, "Expect": expect, "Store": store, "Dir": dir,
		"Schedule": schedule,
	})
	if err != nil {
		return nil, "", err
	}
	configFile = filepath.Join(dir, "requorum.yaml")
	return s, configFile, os.WriteFile(configFile, text.Bytes(), 0o600)
}

func (s *site) pidFile(m member) string { return filepath.Join(s.dir, m.Name, "pid") }

// start runs the start command of every member, as a restore does.
func (s *site) start() error {
	var group errgroup.Group
	for _, m := range s.members {
		group.Go(func() error { return shell(m.Start) })
	}
	return group.Wait()
}

// shell runs a start command to its end. The command has its own session, so that Ctrl-C does not reach the member.
func shell(command string) error {
	cmd := exec.Command("/bin/sh", "-c", command)
	cmd.Env = process.EnvForMembers()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// destroy kills every member and removes its data.
func (s *site) destroy() error {
	var errs []error
	for _, m := range s.members {
		errs = append(errs, s.kill(m))
	}
	for _, m := range s.members {
		errs = append(errs, os.RemoveAll(m.DataDir))
	}
	return errors.Join(errs...)
}

func (s *site) kill(m member) error {
	text, err := os.ReadFile(s.pidFile(m))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	if err != nil || pid <= 1 {
		return fmt.Errorf("the pid file of %s contains %q", m.Name, text)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("kill -9 of %s (pid %d): %w", m.Name, pid, err)
	}
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)); err != nil ||
			bytes.Contains(status, []byte("State:\tZ")) {
			return os.Remove(s.pidFile(m))
		}
	}
	return fmt.Errorf("%s (pid %d) still runs %s after kill -9", m.Name, pid, waitTimeout)
}

// yamlQuote writes a text for the configuration, where $ has a meaning.
func yamlQuote(s string) string {
	return "'" + strings.ReplaceAll(strings.ReplaceAll(s, "$", "$$"), "'", "''") + "'"
}
