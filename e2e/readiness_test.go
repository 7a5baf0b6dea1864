package e2e

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/message"
)

const checkWarning, checkCritical, checkUnknown = 1, 2, 3 // the exit codes

// mustBeReady runs config check, and compares its exit code and the states of the parts. It returns the result.
func (s *site) mustBeReady(code int, summary string, words ...string) *diagnosis.Readiness {
	s.t.Helper()
	var told struct{ Readiness []*diagnosis.Readiness }
	s.run("config", "check", "-o", "json").Exits(s.t, code, words...).Decode(s.t, &told)
	if len(told.Readiness) != 1 || told.Readiness[0].Summary() != summary {
		s.t.Fatalf("config check has found %+v, want %s", told.Readiness[0], summary)
	}
	return told.Readiness[0]
}

// config check finds what would stop a restore, and where it finds nothing, the plan passes.
func TestReadiness(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.mustBeReady(command.ExitOK, "data not tried, hosts proven, clients not tried", "no backup was found")
	etcdtest.MustFill(t, s.Client(t), etcdtest.FillOptions{Keys: 10})
	first := s.backup()
	if !s.mustBeReady(command.ExitOK, "data proven, hosts proven, clients not tried").Ready {
		t.Error("a cluster without agents is not ready")
	}
	s.run("restore", "dcs", "--dry-run", "--replace-healthy", "dcs").Exits(t, command.ExitOK)

	s.replace("start: ", "start: etcd --force-new-cluster; ")
	s.mustBeReady(command.ExitPartly, "data proven, hosts failed, clients not tried", "force-new-cluster")
	s.run("check", "dcs").Exits(t, checkWarning, "force-new-cluster", "data proven", "hosts failed")
	if r := s.drill(command.ExitPartly); !r.OK || r.Failure != nil || !r.Readiness.HasFailed() {
		t.Errorf("the drill has restored the data, and the hosts are not ready: %+v", r)
	}
	s.run("drills", "quarter").Exits(t, command.ExitOK, "would NOT work", "force-new-cluster")
	s.configure()
	s.run("check", "dcs").Exits(t, command.ExitOK, "hosts not tried")
	s.run("drills", "quarter").Exits(t, command.ExitOK, "hosts not tried")
	s.run("config", "check").Exits(t, command.ExitOK, "a restore would work")
	s.run("check", "-v").Exits(t, command.ExitOK, "hosts proven")
	s.run("drills", "quarter").Exits(t, command.ExitOK, "a restore of 1 of 1 cluster is proven")

	old := s.key
	s.newKey()
	s.backup()
	s.run("check", "dcs").Exits(t, checkWarning, "data failed", "config rotate-key")
	s.mustBeReady(command.ExitPartly, "data failed, hosts proven, clients not tried", "1 of 2 encrypted backups", first.ID,
		"config rotate-key")
	s.file("age.key", old.String()+"\n"+s.key.String()+"\n")
	s.run("check", "dcs").Exits(t, command.ExitOK, "data not tried")

	// A machine that only writes, and a cluster that is only backed up.
	s.replace("identity_file: age.key", "")
	s.mustBeReady(command.ExitOK, "data not tried, hosts proven, clients not tried")
	s.configure()
	text := string(read(t, s.dir+"/requorum.yaml"))
	s.replace(text[strings.Index(text, "    members:"):strings.Index(text, "\nstores:")], "")
	s.mustBeReady(command.ExitOK, "data proven, hosts not tried, clients not tried")
	s.run("check", "-v").Exits(t, command.ExitOK, "hosts proven")

	s.configure()
	s.AddMember(t)
	s.run("check", "dcs").Exits(t, checkWarning, "which is not configured", "requorum config update dcs")
}

// A result is about the members that it has tried, and each failure has advice that config check can follow.
func TestReadinessAfterChanges(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 3}})
	s.put(1, 3)
	s.backup()
	text := string(read(t, s.dir+"/requorum.yaml"))
	last := text[strings.LastIndex(text, "{name: "):strings.Index(text, "\nstores:")]
	s.replace("- "+last, "")
	r := s.mustBeReady(command.ExitPartly, "data proven, hosts failed, clients not tried")
	if failed := r.Part(diagnosis.SubjectHosts).In(message.Critical); len(failed) != 1 {
		t.Errorf("one member is not configured, and the failures are %v", failed)
	}
	s.configure()
	s.run("check", "dcs").Exits(t, command.ExitOK, "data proven", "hosts not tried")

	s.replace("{name: ", fmt.Sprintf("{host: 'ssh://127.0.0.1:%d', name: ", etcdtest.FreePort(t)))
	if out := s.run("config", "check").Exits(t, command.ExitUsage, "repair that"); strings.Contains(out.Stdout,
		"--without") {
		t.Errorf("config check has no such flag:\n%s", out.Stdout)
	}
}

// What has changed about the keys and the login since the backup has its own advice.
func TestReadinessOfSignerAndPassword(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.EnableAuth(t, "then")
	s.file("password", "then\n")
	s.cluster = "    username: root\n    password_file: password\n"
	s.configure()
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.backup()
	const ready = "data proven, hosts proven, clients not tried"
	if notes := s.mustBeReady(command.ExitOK,
		ready).Part(diagnosis.SubjectData).In(message.Warning); len(notes) > 0 {
		t.Errorf("the key file names its signer, and the notes are %v", notes)
	}
	s.file("age.key", s.key.String()+"\n")
	s.mustBeReady(command.ExitOK, ready, "identity_file lacks a signer")

	if _, err := s.Client(t).UserChangePassword(t.Context(), "root", "now"); err != nil {
		t.Fatal(err)
	}
	s.file("password", "now\n")
	r := s.run("config", "check").Exits(t, command.ExitPartly, "wrong password", "backup dcs")
	if strings.Contains(r.Stdout, "--at") {
		t.Errorf("config check offers a flag that it does not have:\n%s", r)
	}
}

// The start command names the etcd of before an upgrade, and a second machine signs with a key of its own.
func TestReadinessNamesWhatToEdit(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, Version: etcdtest.V36}})
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.backup()
	old := etcdtest.Binary(t, "etcd", etcdtest.V35)
	s.replace("start: ", "start: "+old+" --name etcd1; ")
	s.mustBeReady(command.ExitPartly, "data proven, hosts failed, clients not tried", "which is etcd 3.5", "service.start")

	text := read(t, filepath.Join(s.dir, "requorum.yaml"))
	other := s.file("other.yaml", regexp.MustCompile(`(?m)^ *signing_key_file:.*\n`).ReplaceAllString(string(text), ""))
	s.run("-c", other, "backup", "dcs").Exits(t, command.ExitOK)
	s.run("check", "dcs", "-o", "json").Exits(t, checkWarning+1,
		"took them, add its signer to signers in this configuration",
		"is yours, add its signer to signers in this configuration")
}

// The nodes of a scope are asked, configured or not, and what makes the loss of etcd worse is a note.
func TestReadinessOfPatroni(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	node := &lonePrimary{scope: "main"}
	server := httptest.NewServer(node)
	defer server.Close()
	node.url = server.URL
	node.on.Store(true)
	etcdtest.Put(t, s.Client(t), "/service/main/config", `{"ttl":30,"loop_wait":1}`)
	etcdtest.Put(t, s.Client(t), "/service/main/initialize", scopeSystemID)
	if err := node.register(t.Context(), s.Client(t)); err != nil {
		t.Fatal(err)
	}
	s.backup()
	s.mustBeReady(command.ExitOK, "data proven, hosts proven, clients proven", "a was the primary")
	s.cluster = "    agents: [{patroni: {scope: main}}]"
	s.configure()
	s.mustBeReady(command.ExitOK, "data proven, hosts proven, clients proven", "a was the primary",
		"failsafe_mode: true", "initial-cluster-state: existing", "in its start command")
	node.on.Store(false)
	s.mustBeReady(command.ExitPartly, "data proven, hosts proven, clients failed", "did not answer")
}

// A service that was not reloaded captures changes without a signature.
func TestSigningBeginsWhileServing(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, cluster: "    capture: 1s"})
	s.put(1, 3)
	serve, _ := s.startCapture()
	s.run("config", "add-signer", "dcs").Exits(t, command.ExitOK)
	s.backup()
	last := s.put(4, 4)
	s.objectWith(last)
	s.run("check", "dcs").Exits(t, checkWarning, "have no valid signature", "reload the configured serve")
	s.mustBeReady(command.ExitPartly, "data failed, hosts proven, clients not tried", "have no valid signature")
	want := s.rows()
	serve.Kill(t)
	s.lose()
	signed := s.list()[1]
	all := fmt.Sprintf("%s@%d", signed.ID, last)
	s.run("restore", "dcs", "--yes").Exits(t, command.ExitRefused, "--at "+all+" --allow-unsigned",
		fmt.Sprint("--at ", signed.ID))
	s.restore("--at", all, "--allow-unsigned")
	etcdtest.MustEqual(t, want, s.rows())
}

// The page and the metrics have the stored result, which a service without a login does not replace.
func TestServeShowsReadiness(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	s.backup()
	s.replace("start: ", "start: etcd --force-new-cluster; ")
	s.run("config", "check").Exits(t, command.ExitPartly)
	s.replace("{name: ", fmt.Sprintf("{host: 'ssh://127.0.0.1:%d', name: ", etcdtest.FreePort(t)))
	s.replace("schedules: {}", "schedules: {drill: '@every 1h', jitter: 0s}")
	port := etcdtest.FreePort(t)
	s.start("serve", "--listen", fmt.Sprint("127.0.0.1:", port))
	get := func(path string) string {
		answer, err := http.Get(fmt.Sprint("http://127.0.0.1:", port, path))
		if err != nil {
			return ""
		}
		defer answer.Body.Close()
		text, _ := io.ReadAll(answer.Body) // a part of it fails the comparison
		return string(text)
	}
	until(t, "serve has drilled", func() bool { return len(s.reports("json")) > 0 })
	var r drills.Report
	s.run("-o", "json", "drills", "show", "latest").Exits(t, command.ExitOK).Decode(t, &r)
	if got := r.Readiness.Summary(); !r.OK || got != "data proven, hosts not tried, clients not tried" {
		t.Errorf("the scheduled drill has found: %s", got)
	}
	until(t, "serve reports the hosts", func() bool {
		return strings.Contains(get("/metrics"), `requorum_readiness{cluster="dcs",part="hosts",state="failed"} 1`) &&
			strings.Contains(get("/api/v1/alerts"), `"not_ready"`) &&
			strings.Contains(get("/"), "<dt>Readiness</dt>")
	})
}

// A drill runs on the version of the cluster if this machine has it, and else says so. Its quarter is signed.
func TestDrillOnOwnVersion(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, Version: etcdtest.V35},
		cluster: "    drill_signing_key_file: drills.key\n    capture: 1s"})
	s.run("keygen", "--signing", "-f", "drills.key").Exits(t, command.ExitOK)
	s.put(1, 3)
	s.backup()
	if r := s.run("drill", "dcs").Exits(t, command.ExitOK, "backup is of etcd 3.5"); strings.Contains(r.Stdout,
		"not measured") {
		t.Errorf("an RPO of 0 is measured:\n%s", r.Stdout)
	}
	bin := t.TempDir()
	if err := os.Symlink(etcdtest.Binary(t, "etcd", etcdtest.V35), filepath.Join(bin, "etcd")); err != nil {
		t.Fatal(err)
	}
	s.env = append(s.env, "PATH="+bin+":"+os.Getenv("PATH"))
	r := s.drill(command.ExitOK)
	if !strings.HasPrefix(r.Versions.Etcd, "3.5.") || len(r.Notes) > 0 {
		t.Errorf("the drill ran on etcd %s, with the notes %q", r.Versions.Etcd, r.Notes)
	}
	s.run("drills", "quarter", "--html", "q.html").Exits(t, command.ExitOK, "is signed")
	verify := []string{"drills", "verify", "--file", "q.json", "--public-key", r.SignedBy}
	s.run(verify...).Exits(t, command.ExitOK)
	s.file("q.html", "another page")
	s.run(verify...).Exits(t, command.ExitVerify)
}

// newKey replaces the key as a person would by hand: the old one is gone.
func (s *site) newKey() {
	s.t.Helper()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		s.t.Fatal(err)
	}
	s.key = key
	s.file("age.key", key.String()+"\n")
	s.configure()
}

// The first line of check is only the verdict. With a daily check, an old answer about readiness is a problem.
func TestReadinessAge(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.put(1, 3)
	s.backup()
	firstLine := func(code int, words ...string) string {
		line, _, _ := strings.Cut(s.run("check", "dcs").Exits(t, code, words...).Stdout, "\n")
		return line
	}
	if line := firstLine(command.ExitOK, "hosts not tried"); !strings.HasSuffix(line, "0 problems") {
		t.Errorf("before any attempt, the first line is %q", line)
	}
	s.replace("    members:", "    objectives: {readiness_age: 36h}\n    members:")
	firstLine(checkWarning, "the hosts were never tried", "init dcs --daily-check")
	s.run("check-readiness").Exits(t, command.ExitOK, "a restore would work")
	if line := firstLine(command.ExitOK); !strings.HasSuffix(line, "0 problems") {
		t.Errorf("with a daily check, the first line is %q", line)
	}
	s.replace("readiness_age: 36h", "readiness_age: 1ms")
	firstLine(checkWarning, "the hosts were not tried for a restore since")
	s.serve()("readiness_age", true)
	s.configure()
	if line := firstLine(command.ExitOK); !strings.HasSuffix(line, "0 problems") {
		t.Errorf("without a daily check, the first line is %q", line)
	}
	s.run("check", "dcs", "-v").Exits(t, command.ExitOK, "disk of etcd1, ", " free beside ")
}

// The daily check runs no command of a configuration that another user can change.
func TestDailyCheckRefusesOpenFiles(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	s.replace("\nstores:", "\nssh: {config: ssh_config}\nstores:")
	s.file("ssh_config", "")
	s.file("requorum.environment", "")
	for _, name := range []string{"requorum.yaml", "ssh_config", "requorum.environment", "."} {
		path := filepath.Join(s.dir, name)
		tool(t, "chmod", "o+w", path)
		s.run("check-readiness").Exits(t, command.ExitError, "another user can change it", "chmod go-w "+path)
		tool(t, "chmod", "o-w", path)
	}
	s.run("check-readiness").Exits(t, command.ExitOK, "hosts     proven")
}
