package service

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/internal/message"
)

const (
	rules     = "../deploy/prometheus/rules.yml"
	dashboard = "../deploy/grafana/requorum.json"
	alerts    = "../docs/alerts.md"
)

func readFile(t *testing.T, file string) string {
	t.Helper()
	b, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

var metricName = regexp.MustCompile(`requorum_[a-z0-9_]+`)

// checkNames fails the test if text contains a metric that does not exist.
func checkNames(t *testing.T, where, text string) {
	t.Helper()
	var names []string
	for _, d := range define().all {
		names = append(names, d.Name)
		if d.Type == "histogram" {
			names = append(names, d.Name+"_bucket", d.Name+"_sum", d.Name+"_count")
		}
	}
	for _, name := range metricName.FindAllString(text, -1) {
		if !slices.Contains(names, name) {
			t.Errorf("%s: requorum has no metric %s", where, name)
		}
	}
}

// anchors returns the fragments that GitHub creates for the headings.
func anchors(markdown string) []string {
	var all []string
	drop := regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	for line := range strings.Lines(markdown) {
		if title, ok := strings.CutPrefix(line, "#"); ok {
			title = strings.TrimSpace(strings.TrimLeft(title, "#"))
			all = append(all, strings.ReplaceAll(drop.ReplaceAllString(strings.ToLower(title), ""), " ", "-"))
		}
	}
	return all
}

func TestRules(t *testing.T) {
	var file struct {
		Groups []struct {
			Name  string
			Rules []struct {
				Alert, Expr         string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(readFile(t, rules)), &file); err != nil {
		t.Fatal(err)
	}
	doc := readFile(t, alerts)
	sections, tests := anchors(doc), readFile(t, strings.TrimSuffix(rules, ".yml")+"_test.yml")
	if g := file.Groups[0]; g.Name != "requorum-page" || len(g.Rules) > 10 {
		t.Errorf("the first group is %s with %d rules, want at most ten that page", g.Name, len(g.Rules))
	}
	for i, g := range file.Groups {
		for _, r := range g.Rules {
			if pages := r.Labels["page"] == "true"; pages != (i == 0) {
				t.Errorf("%s in group %s pages: %t", r.Alert, g.Name, pages)
			}
			checkNames(t, r.Alert, r.Expr)
			page, section, _ := strings.Cut(r.Annotations["runbook_url"], "#")
			if !strings.HasSuffix(page, "/docs/alerts.md") || !slices.Contains(sections, section) {
				t.Errorf("%s: the section %q does not exist", r.Alert, r.Annotations["runbook_url"])
			}
			if s := r.Labels["severity"]; s != "warning" && s != "critical" {
				t.Errorf("%s has severity %q", r.Alert, s)
			}
			if r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
				t.Errorf("%s has no summary or no description", r.Alert)
			}
			link := `\| \[[^]]*\b` + r.Alert + `\b[^]]*\]\(#` + regexp.QuoteMeta(section) + `\) `
			if !regexp.MustCompile(link).MatchString(doc) {
				t.Errorf("the table in docs/alerts.md has no link from %s to #%s", r.Alert, section)
			}
			if !strings.Contains(tests, "\n        alertname: "+r.Alert+"\n        exp_alerts:\n") {
				t.Errorf("rules_test.yml has no test for %s", r.Alert)
			}
		}
	}
	for _, name := range slices.Concat(check.ProblemNames, serviceProblemNames()) {
		if !strings.Contains(doc, "`"+string(name)+"`") {
			t.Errorf("docs/alerts.md does not describe the problem %s", name)
		}
	}
	checkNames(t, alerts, doc)
}

// Every link in docs/alerts.md has a target.
func TestAlertsLinks(t *testing.T) {
	doc := readFile(t, alerts)
	for _, m := range regexp.MustCompile(`\]\(([^)#]*)(#[^)]*)?\)`).FindAllStringSubmatch(doc, -1) {
		target := doc
		if m[1] != "" {
			target = readFile(t, filepath.Join(filepath.Dir(alerts), m[1]))
		}
		if m[2] != "" && !slices.Contains(anchors(target), m[2][1:]) {
			t.Errorf("the link %s%s has no target", m[1], m[2])
		}
	}
}

// promtool runs the tool of Prometheus and fails the test if it reports an error.
func promtool(t *testing.T, stdin string, args ...string) {
	t.Helper()
	const tool = "promtool"
	need.Programs(t, tool)
	cmd := exec.CommandContext(t.Context(), tool, args...)
	cmd.Dir = filepath.Dir(rules)
	cmd.Stdin = strings.NewReader(stdin)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("promtool %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

func TestPromtool(t *testing.T) {
	t.Run("check rules", func(t *testing.T) { promtool(t, "", "check", "rules", "rules.yml") })
	t.Run("test rules", func(t *testing.T) { promtool(t, "", "test", "rules", "rules_test.yml") })
	t.Run("check metrics", func(t *testing.T) { promtool(t, exposition(t, filledMetrics(t)), "check", "metrics") })
}

func TestDashboard(t *testing.T) {
	text := readFile(t, dashboard)
	var board struct {
		Title, UID string
		Panels     []struct {
			ID          int
			Type, Title string
			GridPos     struct{ H, W, X, Y int }
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(text), &board); err != nil {
		t.Fatal(err)
	}
	checkNames(t, dashboard, text)
	if board.Title == "" || board.UID == "" || len(board.Panels) < 10 {
		t.Errorf("%q has %d panels", board.Title, len(board.Panels))
	}
	ids := map[int]bool{}
	taken := map[[2]int]string{}
	var expressions []map[string]string // as rules, for promtool
	for _, p := range board.Panels {
		if ids[p.ID] {
			t.Errorf("two panels have the id %d", p.ID)
		}
		ids[p.ID] = true
		for _, target := range p.Targets {
			expressions = append(expressions, map[string]string{
				"record": fmt.Sprintf("panel:%d_%d", p.ID, len(expressions)),
				"expr":   strings.ReplaceAll(target.Expr, "$cluster", ".*"),
			})
		}
		if p.Type != "row" && (len(p.Targets) == 0 || p.Title == "") {
			t.Errorf("panel %d %q has no title or no query", p.ID, p.Title)
		}
		for x := p.GridPos.X; x < p.GridPos.X+p.GridPos.W; x++ {
			for y := p.GridPos.Y; y < p.GridPos.Y+p.GridPos.H; y++ {
				if other := taken[[2]int{x, y}]; other != "" || x >= 24 {
					t.Fatalf("panel %s overlaps %q or the border", p.Title, other)
				}
				taken[[2]int{x, y}] = p.Title
			}
		}
	}
	file := filepath.Join(t.TempDir(), "panels.yml")
	groups := []any{map[string]any{"name": "panels", "rules": expressions}}
	panels, err := yaml.Marshal(map[string]any{"groups": groups})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, panels, 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "", "check", "rules", file)
}

// People copy the directory of the chart, so it has no links.
func TestChartHasCurrentCopies(t *testing.T) {
	const files = "../deploy/helm/requorum/files/"
	for copied, original := range map[string]string{"rules.yml": rules, "dashboard.json": dashboard} {
		if readFile(t, files+copied) != readFile(t, original) {
			t.Errorf("%s differs from %s: run make manifests", copied, original)
		}
	}
}

// serviceProblemNames returns the names of all problems that the service itself finds.
func serviceProblemNames() []message.Code {
	names := []message.Code{SuspiciousBackup, NotSupported, ReloadRefused, RestartNeeded, Stores, RunMissed, NotWatched,
		Coordination, Notifications, ClusterRemoved}
	for _, k := range kinds {
		names = append(names, failedName(k), partlyName(k))
	}
	return names
}
