package service

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/yuin/goldmark/v2/extension"
	"github.com/yuin/goldmark/v2/parser"
	"github.com/yuin/goldmark/v2/renderer/html"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

var update = flag.Bool("update", false, "write runbook.html and the tables of docs/reference/metrics.md anew")

const alertsPath = "../docs/alerts.md"

const runbookHead = `{{/* Generated from docs/alerts.md: go test ./service -run IsCurrent -update */}}
{{define "runbook"}}
`

// The program shows the runbook of the manual.
func TestRunbookIsCurrent(t *testing.T) {
	manual, err := os.ReadFile(alertsPath)
	if err != nil {
		t.Fatal(err)
	}

	var want strings.Builder
	want.WriteString(runbookHead)
	add := func(field, value, markdown string) {
		fmt.Fprintf(&want, "{{- if eq .%s %q}}\n%s{{end}}\n", field, value, convertRunbook(t, markdown))
	}
	sections, others, _ := strings.Cut(string(manual), "\n## Other problems\n")
	for _, section := range strings.Split(sections, "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		add("Section", strings.ReplaceAll(strings.ToLower(heading), " ", "-"), text)
	}
	for _, row := range regexp.MustCompile("(?m)^[|] `(\\w+)` [|] (.*) [|]$").FindAllStringSubmatch(others, -1) {
		add("Problem", row[1], row[2])
	}
	want.WriteString("{{end}}\n")

	if *update {
		if err := os.WriteFile("runbook.html", []byte(want.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if runbookText != want.String() {
		t.Error("runbook.html differs from docs/alerts.md; run this test with -update")
	}
}

// convertRunbook turns a part of the manual into a template. A link becomes the name of its page.
func convertRunbook(t *testing.T, markdown string) string {
	t.Helper()
	source := []byte(strings.ReplaceAll(markdown, "](#", "](alerts.md#"))
	document := parser.New(parser.WithExtensions(extension.NewTableParser())).Parse(source)

	var page strings.Builder
	renderer := html.New(html.WithExtensions(extension.NewTableHTMLRenderer()))
	if err := renderer.Render(&page, source, document); err != nil {
		t.Fatal(err)
	}

	link := regexp.MustCompile(`(?s)<a href="([^"#]*)[^"]*">(.*?)</a>`)
	text := link.ReplaceAllString(page.String(), `$2 <span class="soft">(manual: $1)</span>`)
	return commandOfCluster.ReplaceAllString(text, "$1 {{.Cluster}}")
}

// commandOfCluster matches the commands that need a name if the service has several clusters.
var commandOfCluster = regexp.MustCompile(`(?m)((?:<code>|^)requorum (?:backup|check|config add-signer|copy|defrag|` +
	`drill|expire|init|keep|list|maintenance|repair|runs acknowledge|runs|show|verify))\b`)

// Each problem in the runbook shows the section that the runbook names for it.
func TestRunbookOfEachProblem(t *testing.T) {
	data, err := os.ReadFile(alertsPath)
	if err != nil {
		t.Fatal(err)
	}
	index, _, _ := strings.Cut(string(data), "\n## ")
	_, others, _ := strings.Cut(string(data), "\n## Other problems")
	headings := strings.ReplaceAll(strings.ToLower(string(data)), " ", "-")
	for _, m := range regexp.MustCompile("[|,] `([a-z_]+)`").FindAllStringSubmatch(index+others, -1) {
		for _, q := range []decide.Quorum{decide.QuorumUnknown, decide.QuorumYes, decide.QuorumNo} {
			alert := Alert{Cluster: "shop", Name: message.Code(m[1])}
			book := findRunbook(alert, q)
			section := book.Section
			name := "`" + strings.Replace(m[1], "member_down", string(check.ProblemQuorum), 1) + "`"
			fits := regexp.MustCompile("#"+section+".*"+name).MatchString(index) ||
				section == "other-problems" && strings.Contains(others, name)
			if !fits || !strings.Contains(headings, "\n##-"+section+"\n") {
				t.Errorf("%s shows #%s", m[1], section)
			}

			shown, err := Status{}.render(`{{template "runbook" .}}`, book)
			if !bytes.Contains(shown, []byte("<p>")) || regexp.MustCompile(`requorum [a-z -]+ etcd\b|href`).Match(shown) {
				t.Errorf("%s: want a runbook for the cluster shop, without links: %v\n%s", m[1], err, shown)
			}
		}
	}
}
