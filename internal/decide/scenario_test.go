package decide

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/repository"
)

var update = flag.Bool("update", false, "rewrite the decisions in testdata")

// TestScenarios plays testdata/RULE.txt for each rule. A section "facts" has [Facts] as YAML, and a section "change"
// replaces some of them. Every other section is named after a command, and has its decision.
func TestScenarios(t *testing.T) {
	for _, rule := range policy {
		t.Run(string(rule.id), func(t *testing.T) { playScenario(t, rule) })
	}
}

func playScenario(t *testing.T, own rule) {
	path := "testdata/" + string(own.id) + ".txt"
	scenario, err := txtar.ParseFile(path)
	if err != nil {
		t.Fatal(err)
	}
	fires := func(f Facts, r Request) bool {
		return slices.ContainsFunc(Assess(f, r).Objections, func(found Objection) bool { return found.Rule == own.id })
	}
	var facts Facts
	var hasFired, isWaived bool
	for i, section := range scenario.Files {
		if section.Name == "facts" {
			facts = Facts{}
		}
		if section.Name == "facts" || section.Name == "change" {
			decodeFacts(t, section.Data, &facts)
			continue
		}
		r := parseRequest(section.Name)
		f := facts.forRequest(r)
		got := render(f, r)
		if scenario.Files[i].Data = []byte(got); got != string(section.Data) && !*update {
			t.Errorf("%s:\n%s\nwant:\n%s", section.Name, got, section.Data)
		}
		checkOffer(t, facts, r)
		bare := Request{Action: r.Action, Cluster: r.Cluster, Member: r.Member}
		hasFired = hasFired || fires(f, r)
		isWaived = isWaived || !fires(f, r) && (own.passedBy == nil || fires(facts.forRequest(bare), bare))
	}
	if !hasFired || !isWaived {
		t.Errorf("%s needs a command that fires the rule (%t), and one that passes it (%t)", path, hasFired, isWaived)
	}
	if *update {
		if err := os.WriteFile(path, txtar.Format(scenario), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// decodeFacts reads YAML by way of JSON, which matches the names of fields in any case.
func decodeFacts(t *testing.T, text []byte, into *Facts) {
	t.Helper()
	var tree map[string]any
	if err := yaml.Unmarshal(text, &tree); err != nil {
		t.Fatal(err)
	}
	remains, _ := tree["remains"].(map[string]any)
	storeError, _ := remains["storeError"].(string) // JSON has no errors
	delete(remains, "storeError")
	data, err := json.Marshal(tree)
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	given := struct {
		*Facts
		Accepted string // a line, whose JSON does not have that
	}{Facts: into}
	if err := decoder.Decode(&given); err != nil {
		t.Fatal(err)
	}
	switch storeError {
	case "":
	case storage.ErrNoCredentials.Error():
		into.Remains.StoreError = &repository.StoreError{Store: "main",
			Err: &storage.Error{Op: "list", Store: "s3://backups", Kind: storage.ErrNoCredentials}}
	default:
		into.Remains.StoreError = errors.New(storeError)
	}
	for i, l := range into.Stores.Lines {
		into.Stores.Lines[i].Accepted = l.Accepted || l.Line == given.Accepted
	}
}

// parseRequest reads a command for the cluster dcs.
func parseRequest(line string) Request {
	parts := strings.Split(line, " --")
	action, member, _ := strings.Cut(parts[0], " dcs")
	r := Request{Action: Action(action), Cluster: "dcs", Member: strings.TrimSpace(member)}
	for _, part := range parts[1:] {
		name, value, _ := strings.Cut(part, " ")
		r.Flags = append(r.Flags, message.Flag{Name: "--" + name, Value: value})
	}
	return r
}

func render(f Facts, r Request) string {
	var b strings.Builder
	line := func(label, text string) {
		if text != "" {
			fmt.Fprintf(&b, "%s %s\n", label, text)
		}
	}
	d := Assess(f, r)
	for _, found := range d.Objections {
		if found.Outcome == Warn {
			line(fmt.Sprintf("warn %s:", found.Rule), found.String())
			continue
		}
		line(fmt.Sprintf("%s %s:", found.Outcome, found.Rule), found.What)
		line("  risk:", found.Risk)
	}
	switch {
	case d.Offer == nil && f.Source != nil:
		line("pass with", f.Source.Text)
	case d.Offer == nil:
		b.WriteString("pass\n")
	default:
		for i, c := range d.Offer.Choices {
			line(fmt.Sprintf("%d.", i+1), c.String())
			line("   if", c.If)
			line("   keeps", c.Keeps)
			line("   loses", c.Loses)
			line("   and", c.Note)
			if c.Then != nil {
				line("   afterwards,", message.Of(*c.Then).Sentence())
			}
		}
	}
	return b.String() + "\n"
}
