// Package deploy contains the files that are shipped with the program. This test compares them with the program.
package deploy

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/etcdtest/schematest"
	"github.com/requorum/requorum/storage/catalog"
)

func read(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// documents are the YAML documents of a file.
func documents(t *testing.T, path string) (all []map[string]any) {
	t.Helper()
	for dec := yaml.NewDecoder(bytes.NewReader(read(t, path))); ; {
		var doc map[string]any
		err := dec.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return all
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		all = append(all, doc)
	}
}

// workload is the last document of a file. Helm puts what has pods there.
func workload(t *testing.T, path string) map[string]any {
	t.Helper()
	all := documents(t, path)
	return all[len(all)-1]
}

// at follows keys, and indexes of lists, through a document.
func at(doc any, keys ...any) any {
	for _, k := range keys {
		switch k := k.(type) {
		case string:
			m, _ := doc.(map[string]any)
			doc = m[k]
		case int:
			l, _ := doc.([]any)
			if k >= len(l) {
				return nil
			}
			doc = l[k]
		}
	}
	return doc
}

// A configuration that is shipped must be one that serve starts on.
func TestConfigurationsLoad(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"etcd/ca.crt", "etcd/tls.crt", "etcd/tls.key", "serve/tls.crt", "serve/tls.key",
		"token/token"} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte("x\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	env := map[string]string{"AGE_RECIPIENT": "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p",
		"S3_BUCKET": "backups", "S3_REGION": "eu-central-1"}
	for _, doc := range documents(t, "kubernetes/secret.example.yaml") {
		if at(doc, "metadata", "name") == "requorum-environment" {
			for name := range env {
				if _, ok := at(doc, "stringData").(map[string]any)[name]; !ok {
					t.Errorf("secret.example.yaml lacks %s, which the configuration uses", name)
				}
			}
		}
	}
	text, _ := at(documents(t, "kubernetes/configuration.yaml")[0], "data", "requorum.yaml").(string)
	for name, text := range map[string]string{
		"kubernetes": strings.ReplaceAll(text, "/run/requorum/", dir+"/"),
		"debian":     string(read(t, "debian/example.yaml")),
	} {
		c, err := config.Parse("requorum.yaml", []byte(text), func(name string) (string, bool) {
			v, ok := env[name]
			return v, ok
		})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		schematest.MustPass([]byte(text))
		for _, w := range c.Warnings { // where the identity is, is for the user to decide
			if !strings.Contains(w.What, "no identity_file") {
				t.Errorf("%s: warning %v", name, w)
			}
		}
	}
}

// Commands and flags in manifests and units must exist, and the time to end must be that which serve may take.
func TestCommands(t *testing.T) {
	reference := string(read(t, "../docs/reference/commands.md"))
	flag := regexp.MustCompile(`--[a-z][a-z-]+`)
	for _, path := range []string{"systemd/requorum.service", "kubernetes/deployment.yaml", "kubernetes/cronjob.yaml",
		"release.mk"} {
		for line := range strings.Lines(string(read(t, path))) {
			if !strings.Contains(line, "requorum.yaml") || strings.HasPrefix(strings.TrimSpace(line), "#") {
				continue
			}
			for _, f := range flag.FindAllString(strings.Replace(line, "--config-cmd", "", 1), -1) {
				if !strings.Contains(reference, "`"+f) {
					t.Errorf("%s uses %s, which no command has", path, f)
				}
			}
		}
	}
	end := time.Duration(config.Default().Serve.Grace) + time.Minute
	pods := workload(t, "kubernetes/deployment.yaml")
	if s, _ := at(pods, "spec", "template", "spec", "terminationGracePeriodSeconds").(int); time.Duration(
		s)*time.Second != end {
		t.Errorf("the pods are killed after %d s; serve may take %s", s, end)
	}
	unit := string(read(t, "systemd/requorum.service"))
	if !strings.Contains(unit, fmt.Sprintf("TimeoutStopSec=%d\n", int(end.Seconds()))) {
		t.Errorf("the unit's TimeoutStopSec is not %s, which serve may take", end)
	}
	for _, want := range []string{"Type=notify\n", "KillMode=mixed\n", "WatchdogSec=", "NoNewPrivileges=yes\n"} {
		if !strings.Contains(unit, want) {
			t.Errorf("the unit lacks %s", strings.TrimSpace(want))
		}
	}
}

// systemd knows every key of the units, and rates the exposure of the service as low.
func TestUnit(t *testing.T) {
	const tool = "systemd-analyze"
	need.Programs(t, tool)
	dir := t.TempDir()
	unit, units := filepath.Join(dir, "requorum.service"), []string{}
	for _, name := range []string{"requorum.service", "requorum-readiness.service", "requorum-readiness.timer"} {
		text := strings.Replace(string(read(t, "systemd/"+name)), "ExecStart=/usr/bin/requorum ", "ExecStart=/bin/true ", 1)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		units = append(units, filepath.Join(dir, name))
	}
	// which fails for faults of the machine's own units, too
	out, _ := exec.CommandContext(t.Context(), tool, append([]string{"verify", "--man=no"}, units...)...).CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "requorum") {
			t.Errorf("systemd-analyze verify: %s", line)
		}
	}
	if out, err := exec.CommandContext(t.Context(), tool, "security", "--offline=true", "--threshold=20",
		"--no-pager", unit).CombinedOutput(); err != nil {
		t.Errorf("systemd-analyze security: %v\n%s", err, out)
	}
}

// Nothing runs with more rights than it needs.
func TestPods(t *testing.T) {
	for path, keys := range map[string][]any{
		"kubernetes/deployment.yaml": {"spec", "template", "spec"},
		"kubernetes/cronjob.yaml":    {"spec", "jobTemplate", "spec", "template", "spec"},
	} {
		pod := at(workload(t, path), keys...)
		box := at(pod, "containers", 0, "securityContext")
		if at(pod, "automountServiceAccountToken") != false || at(pod, "securityContext", "runAsNonRoot") != true ||
			at(pod, "securityContext", "seccompProfile", "type") != "RuntimeDefault" ||
			at(box, "allowPrivilegeEscalation") != false || at(box, "readOnlyRootFilesystem") != true ||
			at(box, "capabilities", "drop", 0) != "ALL" {
			t.Errorf("%s: the pod has more rights than it needs: %v", path, pod)
		}
	}
}

// kustomization lists the manifests that are applied together.
type kustomization struct {
	APIVersion string `yaml:"apiVersion"`
	Kind       string
	Namespace  string
	Resources  []string
	Images     []map[string]string
}

// Every manifest must be one that the real API takes: a misspelt field would be dropped in silence, or refused when it
// is needed.
func TestManifestsAreOfTheAPI(t *testing.T) {
	need.Tier(t, need.Test)
	files, err := filepath.Glob("kubernetes/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	files = slices.DeleteFunc(files, func(f string) bool { return filepath.Base(f) == "kustomization.yaml" })
	if len(files) < 5 {
		t.Fatalf("there are only %q", files)
	}
	tool := etcdtest.Binary(t, "kubemanifests", etcdtest.KubeAPI)
	if out, err := exec.CommandContext(t.Context(), tool, files...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	wrong := filepath.Join(t.TempDir(), "wrong.yaml")
	if err := os.WriteFile(wrong, bytes.Replace(read(t, "kubernetes/deployment.yaml"),
		[]byte("automountServiceAccountToken"), []byte("autoMountServiceAccountToken"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), tool, wrong).CombinedOutput(); err == nil ||
		!strings.Contains(string(out), "autoMountServiceAccountToken") {
		t.Errorf("a misspelt field is not noticed, so this test says nothing: %v\n%s", err, out)
	}

	var k kustomization
	dec := yaml.NewDecoder(bytes.NewReader(read(t, "kubernetes/kustomization.yaml")))
	dec.KnownFields(true)
	if err := dec.Decode(&k); err != nil || k.Kind != "Kustomization" || len(k.Resources) == 0 {
		t.Errorf("kustomization.yaml: %v, %+v", err, k)
	}
	for _, r := range k.Resources {
		if !slices.Contains(files, filepath.Join("kubernetes", r)) {
			t.Errorf("kustomization.yaml lists %s, and there is none", r)
		}
	}
}

// policy is an IAM policy.
type policy struct {
	Statement []struct {
		Effect   string
		Action   []string
		Resource []string
	}
}

// matchOnAWS reports whether a resource of a policy covers an ARN. A * stands for any text.
func matchOnAWS(resource, arn string) bool {
	return regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(resource), `\*`, ".*") + "$").MatchString(arn)
}

// matchOnCeph is like matchOnAWS, but a * ends at the first occurrence of the character that follows it.
func matchOnCeph(resource, arn string) bool {
	literal, rest, hasStar := strings.Cut(resource, "*")
	arn, hasLiteral := strings.CutPrefix(arn, literal)
	if !hasLiteral || rest == "" {
		return hasLiteral && (hasStar || arn == "")
	}
	end := strings.IndexByte(arn, rest[0])
	return end >= 0 && matchOnCeph(rest, arn[end:])
}

// allows reports whether the policy lets an action be done to a key, on a server that matches resources in this way.
func (p policy) allows(match func(resource, arn string) bool, action, key string) bool {
	for _, s := range p.Statement {
		for _, a := range s.Action {
			for _, r := range s.Resource {
				if s.Effect == "Allow" && a == action && match(r, "arn:aws:s3:::BUCKET/PREFIX/"+key) {
					return true
				}
			}
		}
	}
	return false
}

// The command of iam/README.md leaves no placeholder, no empty prefix and no ARN of another partition.
func TestPoliciesAreFilledIn(t *testing.T) {
	need.Programs(t, "sed")
	command := regexp.MustCompile(`(?m)^(sed .*) backup.json$`).FindSubmatch(read(t, "iam/README.md"))[1]
	for variables, want := range map[string]string{
		"prefix=team/etcd partition=aws": `"arn:aws:s3:::b/team/etcd/*`,
		"prefix= partition=aws-cn":       `"arn:aws-cn:s3:::b/*`,
		"prefix=p partition=aws-us-gov":  `"arn:aws-us-gov:s3:::b/p/*`,
	} {
		bucket, _, _ := strings.Cut(want, "/")
		for _, role := range []string{"backup", "verify", "retention", "restore"} {
			script := fmt.Sprintf("bucket=b %s; %s iam/%s.json", variables, command, role)
			out, err := exec.CommandContext(t.Context(), "sh", "-c", script).Output()
			text := string(out)
			if err != nil || !json.Valid(out) || !strings.Contains(text, want) ||
				strings.Count(text, `"arn:`) != strings.Count(text, bucket) ||
				regexp.MustCompile(`BUCKET|PREFIX|//|"/`).MatchString(text) {
				t.Errorf("%s: %v\n%s", script, err, text)
			}
		}
	}
}

// A machine that backs up must not be able to delete or read backups; and each role must be able to do its work.
func TestPolicies(t *testing.T) {
	now := time.Date(2026, 11, 22, 5, 55, 0, 0, time.UTC)
	snap := catalog.NewSnapshot(catalog.NewID(catalog.KindLine), now, 7, true)
	run := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: "backup", Outcome: "ok", Started: now}
	line := catalog.Line{Line: snap.Line, Time: now}
	const put, get, del, abort = "s3:PutObject", "s3:GetObject", "s3:DeleteObject", "s3:AbortMultipartUpload"
	data, facts, manifest, verdict := "dcs/"+snap.DataKey(), "dcs/"+snap.FactsKey(), "dcs/"+snap.ManifestKey(),
		"dcs/"+snap.VerifiedKey(now)
	record, hold, opens := "dcs/"+catalog.RunKey(run), "dcs/"+catalog.HoldKey(run.ID), "dcs/"+catalog.LineKey(line)
	mark := "dcs/" + catalog.BackupMark{Kind: catalog.MarkExpire, Backup: snap.ID, Time: now}.Key()
	failed, changes := "dcs/"+snap.FailedKey(now), "dcs/changes/stream.age/0000000000000000009-8-20261122T055500Z-0"
	type right struct{ action, key string }
	for _, c := range []struct {
		file         string
		must, mustnt []right
	}{
		{"backup.json", []right{{put, data}, {put, facts}, {put, manifest}, {put, record}, {put, opens}, {abort, data},
			{get, opens}, {get, record}, {get, hold}, {get, manifest}, {get, failed}, {put, changes}},
			[]right{{get, data}, {get, facts}, {del, data}, {del, manifest}, {del, hold}, {del, opens}, {del, verdict},
				{del, record}, {del, mark}}},
		{"retention.json", []right{{del, data}, {del, manifest}, {del, facts}, {del, verdict}, {abort, data},
			{get, opens}, {get, hold}, {put, record}, {del, record}, {put, mark}, {del, mark}, {get, manifest},
			{get, failed}, {del, changes}},
			[]right{{get, data}, {get, facts}, {put, data}, {put, manifest}, {put, verdict},
				{del, opens}, {del, hold}}},
		{"verify.json", []right{{get, data}, {get, facts}, {get, manifest}, {put, verdict}, {put, record},
			{put, "dcs/" + catalog.DrillsPrefix + "report.json"}, {put, failed}, {put, changes + ".failed"},
			{del, changes + ".failed"}},
			[]right{{put, data}, {put, manifest}, {del, data}, {del, manifest}, {del, verdict}, {del, record},
				{put, changes}, {del, changes}}},
		{"restore.json", []right{{get, data}, {get, facts}, {get, manifest}, {get, opens}, {put, hold}, {del, hold},
			{put, record}, {put, data}, {put, manifest}, {put, opens}},
			[]right{{del, data}, {del, manifest}, {del, record}}},
	} {
		var p policy
		if err := json.Unmarshal(read(t, filepath.Join("iam", c.file)), &p); err != nil {
			t.Fatal(err)
		}
		for _, r := range c.must {
			onAWS, onCeph := p.allows(matchOnAWS, r.action, r.key), p.allows(matchOnCeph, r.action, r.key)
			if !onAWS || !onCeph {
				t.Errorf("%s must allow %s of %s: on AWS %t, on Ceph %t", c.file, r.action, r.key, onAWS, onCeph)
			}
		}
		for _, r := range c.mustnt {
			if p.allows(matchOnAWS, r.action, r.key) {
				t.Errorf("%s allows %s of %s", c.file, r.action, r.key)
			}
		}
	}
}

// The package of each version must upgrade those before it.
func TestPackageVersions(t *testing.T) {
	need.Programs(t, "dpkg")
	older := ""
	for _, describe := range []string{"9aea0c4", "9aea0c4-dirty", "v0.1.0-rc1", "v0.1.0-rc1-2-gf00d484", "v0.1.0",
		"v0.1.0-3-gfa0d484", "v0.1.0-10-g1a0d484", "v0.1.1"} {
		cmd := exec.CommandContext(t.Context(), "make", "-sf", "release.mk", "VERSION="+describe, "SOURCE_DATE_EPOCH=1",
			"--eval=version: ; @printf %s '$(PACKAGE_VERSION)'", "version")
		cmd.Env = append(cmd.Environ(), "MAKEFLAGS=")
		out, err := cmd.Output()
		version := string(out)
		if err != nil || strings.Contains(version, "-") { // rpm allows no hyphen
			t.Fatalf("%s has the version %q: %v", describe, version, err)
		}
		if exec.CommandContext(t.Context(), "dpkg", "--compare-versions", older, "lt", version).Run() != nil {
			t.Errorf("version %s is not older than %s", older, version)
		}
		older = version
	}
}

// README offers go install with a version, which refuses a module with these directives.
func TestGoInstall(t *testing.T) {
	if found := regexp.MustCompile(`(?m)^\s*(replace|exclude)\b.*`).Find(read(t, "../go.mod")); found != nil {
		t.Errorf("go.mod has %q", found)
	}
}
