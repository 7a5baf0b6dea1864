package decide

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/rogpeppe/go-internal/txtar"
)

const refusalsPath = "../../docs/reference/refusals.md"

const refusalsHead = `# Refusals

<!-- Generated from the rules and their scenarios: go test ./internal/decide -update -->

If a command could lose data, it changes nothing, and exits with 14. It prints what it found, the risk, and the commands
that continue, each with what it keeps and loses. **Run the first command whose condition is true.**

This page explains how each situation arises: search it for the words of your message. In the examples, m1 is a member,
b1 a backup, l1 a [line](backups.md#lines) and r1 a run. An example without a command is from a plain restore.

[Patroni](../emergency/patroni.md), [Kubernetes](../emergency/kubernetes.md) and
[other jobs](how-restore-works.md#further-refusals) have further refusals.
`

// The manual's page of refusals has every rule, with the first paragraph of its scenario and its first example.
func TestRefusalsPage(t *testing.T) {
	var page strings.Builder
	page.WriteString(refusalsHead)
	for _, rule := range policy {
		page.WriteString(describeRule(t, rule))
	}
	if *update {
		if err := os.WriteFile(refusalsPath, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if stored, err := os.ReadFile(refusalsPath); err != nil {
		t.Fatal(err)
	} else if string(stored) != page.String() {
		t.Errorf("%s is outdated; run this test with -update", refusalsPath)
	}
}

// describeRule returns the section of a rule. Its example is the first command of the scenario that fires the rule.
func describeRule(t *testing.T, own rule) string {
	t.Helper()
	scenario, err := txtar.ParseFile("testdata/" + string(own.id) + ".txt")
	if err != nil {
		t.Fatal(err)
	}
	summary, _, _ := strings.Cut(string(scenario.Comment), "\n\n")
	var facts Facts
	for _, section := range scenario.Files {
		if section.Name == "facts" {
			facts = Facts{}
		}
		if section.Name == "facts" || section.Name == "change" {
			decodeFacts(t, section.Data, &facts)
			continue
		}
		r := parseRequest(section.Name)
		d := Assess(facts.forRequest(r), r)
		if i := slices.IndexFunc(d.Objections, func(f Objection) bool { return f.Rule == own.id }); i >= 0 {
			return fmt.Sprintf("\n## %s\n\n%s\n%s", own.id, wrap("", summary),
				describeFinding(section.Name, d.Objections[i]))
		}
	}
	t.Fatalf("no command of the scenario fires %s", own.id)
	return ""
}

func describeFinding(command string, found Objection) string {
	command = strings.Replace(command, " dcs", "", 1) // as typed, with one cluster
	command = strings.Replace(command, "--from empty", "--empty", 1)
	verb := map[Outcome]string{Refuse: "refuses", Fail: "fails", Warn: "only warns"}[found.Outcome]
	text, _, _ := strings.Cut(found.What, ":\n") // without the list of disks
	if found.Outcome == Warn {
		text = found.String()
	} else if found.Risk != "" {
		text += ". Risk: " + found.Risk
	}

	name := regexp.MustCompile(`\bdcs\b`) // the manual uses the name that init chooses
	quote := wrap("> ", name.ReplaceAllString(text, "etcd")+".")
	if command == "restore" && found.Outcome == Refuse { // see refusalsHead
		return quote
	}
	return fmt.Sprintf("`requorum %s` %s:\n\n%s", name.ReplaceAllString(command, "etcd"), verb, quote)
}

// wrap breaks text into lines of at most 120 columns. Each line begins with indent.
func wrap(indent, text string) string {
	var lines strings.Builder
	line := indent
	for word := range strings.FieldsSeq(text) {
		if utf8.RuneCountInString(line+word) > 120 {
			lines.WriteString(strings.TrimRight(line, " ") + "\n")
			line = indent
		}
		line += word + " "
	}
	return lines.String() + strings.TrimRight(line, " ") + "\n"
}
