// Package docs contains the manual. Its test checks the form of all Markdown files of the repository.
package docs

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

// pages returns the text of every Markdown file of the repository, by its path.
func pages(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() && slices.Contains([]string{".git", "bin", "dist", "testdata"}, d.Name()) {
			return filepath.SkipDir
		}
		if filepath.Ext(path) != ".md" {
			return nil
		}
		text, err := os.ReadFile(path)
		all[path] = string(text)
		return err
	})
	if err != nil || len(all) < 20 {
		t.Fatalf("%d pages, %v", len(all), err)
	}
	return all
}

// Lines fit into 120 columns. Rows of tables and words without a space cannot be broken.
func TestLines(t *testing.T) {
	for path, text := range pages(t) {
		number := 0
		for line := range strings.Lines(text) {
			number++
			line = strings.TrimSpace(line)
			if n := utf8.RuneCountInString(line); n > 120 && !strings.HasPrefix(line, "|") &&
				strings.Contains(line, " ") {
				t.Errorf("%s:%d has %d columns, not at most 120", path, number, n)
			}
		}
	}
}

var (
	code    = regexp.MustCompile("(?ms)^ *```.*?^ *```$|`[^`\n]+`")
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ +(.+)$`)
	fence   = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
	dropped = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
)

// anchors returns the fragments that GitHub makes of the headings of a page.
func anchors(text string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		anchor := strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		if slices.Contains(all, anchor) {
			twins := 1
			for slices.Contains(all, fmt.Sprint(anchor, "-", twins)) {
				twins++
			}
			anchor = fmt.Sprint(anchor, "-", twins)
		}
		all = append(all, anchor)
	}
	return all
}

// Relative links lead to a file of the repository, and to a heading if they name one.
func TestLinks(t *testing.T) {
	all := pages(t)
	for path, text := range all {
		for _, m := range link.FindAllStringSubmatch(code.ReplaceAllString(text, ""), -1) {
			if strings.Contains(m[1], ":") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			target := path
			if file != "" {
				target = filepath.Join(filepath.Dir(path), file)
			}
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s: the link to %s leads nowhere", path, m[1])
			} else if anchor != "" && !slices.Contains(anchors(all[target]), anchor) {
				t.Errorf("%s: %s has no heading #%s", path, target, anchor)
			}
		}
	}
}

// The call paths in DESIGN.md name functions that exist in the packages beside them.
func TestCallPaths(t *testing.T) {
	line := regexp.MustCompile(`(?m)^ *([a-z0-9/]+) {2,}(?:(\w+)\.)?(\w+) {2,}\S`) // package, type, function
	steps := line.FindAllStringSubmatch(pages(t)["../DESIGN.md"], -1)
	if len(steps) < 20 {
		t.Fatalf("DESIGN.md has %d steps of a backup and a restore", len(steps))
	}
	for _, step := range steps {
		function := regexp.MustCompile(`(?m)^func ` + step[3] + `\(`)
		if step[2] != "" {
			function = regexp.MustCompile(`(?m)^func \(\w+ \*?` + step[2] + `\) ` + step[3] + `\(`)
		}
		dir := filepath.Join("..", step[1])
		if below, ok := strings.CutPrefix(step[1], "cmd/requorum/"); ok {
			dir = filepath.Join("../cmd/requorum/internal", below)
		} else if _, err := os.Stat(dir); err != nil {
			dir = filepath.Join("../internal", step[1])
		}
		files, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(files, func(file string) bool {
			code, err := os.ReadFile(file)
			return err == nil && function.Match(code)
		}) {
			t.Errorf("DESIGN.md: %s has no function %s", step[1], strings.TrimPrefix(step[2]+"."+step[3], "."))
		}
	}
}

// README repeats a few figures. They are those of docs/reference/figures.md, which has machine, method and command.
func TestFigures(t *testing.T) {
	all := pages(t)
	measured := all["../docs/reference/figures.md"]
	prose := fence.ReplaceAllString(all["../README.md"], "") // the times in an output are no figures
	found := regexp.MustCompile(`[\d.]+ s\b|\d+ of \d+`).FindAllString(prose, -1)
	if len(found) == 0 {
		t.Fatal("README.md has no figures")
	}
	for _, figure := range found {
		if !regexp.MustCompile(`[ *]` + regexp.QuoteMeta(figure) + `[ *]`).MatchString(measured) {
			t.Errorf("README.md has %s, docs/reference/figures.md has not", figure)
		}
	}
}

// Tables of messages quote what the program prints. A person who is paged searches the page for the message.
func TestMessages(t *testing.T) {
	var code strings.Builder
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		code.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	program := regexp.MustCompile(`"\s*\+\s*"`).ReplaceAllString(code.String(), "") // strings over several lines
	messages := regexp.MustCompile(`(?m)^\| (?:.* reports|.* begins with|message about .*?) \|.*\n\| ---.*\n((?:\|.*\n)+)`)
	variable := regexp.MustCompile("; | or |[`…]|\\b(?:cluster|main|m1|m2|[A-Z]+|\\d+)\\b")
	all, found := pages(t), 0
	for _, page := range []string{"reference/how-restore-works.md", "emergency/patroni.md",
		"reference/patroni-restore.md", "reference/hosts.md"} {
		for _, table := range messages.FindAllStringSubmatch(all["../docs/"+page], -1) {
			for row := range strings.Lines(table[1]) {
				message, _, _ := strings.Cut(strings.TrimPrefix(row, "| "), " | ")
				for _, part := range variable.Split(message, -1) {
					if part = strings.Trim(part, " :,."); strings.Contains(part, " ") {
						found++
						if !strings.Contains(program, part) {
							t.Errorf("docs/%s quotes %q, which the program does not print", page, part)
						}
					}
				}
			}
		}
	}
	if found < 20 {
		t.Errorf("only %d parts of messages were found", found)
	}
}

// README has few links, and the index leads to every page.
func TestIndex(t *testing.T) {
	all := pages(t)
	if links := link.FindAllString(all["../README.md"], -1); len(links) > 12 {
		t.Errorf("README.md has %d links, not at most 12", len(links))
	}
	for path := range all {
		page, isManual := strings.CutPrefix(path, "../docs/")
		if isManual && strings.Contains(page, "/") && !strings.Contains(all["../docs/README.md"], "]("+page+")") {
			t.Errorf("docs/README.md has no link to %s", page)
		}
	}
}

// A page's name is enough to find the page.
func TestPageNames(t *testing.T) {
	named := map[string]string{}
	for path := range pages(t) {
		if !strings.HasPrefix(path, "../docs/") {
			continue
		}
		if other, isTaken := named[filepath.Base(path)]; isTaken {
			t.Errorf("%s and %s have the same name", path, other)
		}
		named[filepath.Base(path)] = path
	}
}

// A person who is paged needs no glossary, and cannot follow a link on paper.
func TestEmergencyPages(t *testing.T) {
	forReference := regexp.MustCompile(
		`(?i)\b(agent|survivor|witness|verdict|spool|queue|census|manifest|marker|probe|proof|baseline|readiness)s?\b`)
	all := pages(t)
	for path, text := range all {
		prose := link.ReplaceAllString(code.ReplaceAllString(text, ""), "")
		if word := forReference.FindString(prose); word != "" && strings.HasPrefix(path, "../docs/emergency/") {
			t.Errorf("%s has the word %q, which belongs to the reference", path, word)
		}
	}
	if found := link.FindString(all["../docs/emergency/first-page.md"]); found != "" {
		t.Errorf("the page to print has the link %s", found)
	}
}

// Examples work as printed after a plain init: they use no other name than etcd, and leave that name out where it is
// optional. They use one spelling of each command and flag.
func TestOneSpelling(t *testing.T) {
	onlyIn := map[string]string{
		"requorum status|--dry-run": "reference/commands.md", // it lists the aliases
		`\bdcs\b`:                   "no page",
		// This matches commands to type, not those that requorum prints. sites.md has several clusters.
		"(?m)(^|`|-- /)requorum( [a-z][a-z-]*){1,2} etcd( |`|$)": "setup/sites.md",
	}
	for path, text := range pages(t) {
		page, isManual := strings.CutPrefix(path, "../docs/")
		if !isManual {
			continue
		}
		for pattern, allowed := range onlyIn {
			if found := regexp.MustCompile(pattern).FindString(text); found != "" && page != allowed {
				t.Errorf("docs/%s has %q, which belongs only in %s", page, found, allowed)
			}
		}
	}
}

// The manual describes the present. Commits and earlier builds belong in CHANGELOG.md, unless the format needs them.
func TestNoDiary(t *testing.T) {
	// A commit has a letter, unlike a number. Other ids in the manual have 12 characters or 16.
	hash := regexp.MustCompile(`\b(?:[0-9a-f]{7,10}|[0-9a-f]{40})\b`)
	isCommit := func(word string) bool {
		return strings.ContainsAny(word, "abcdef") && strings.ContainsAny(word, "0123456789") && word != "ed25519"
	}
	build := regexp.MustCompile(`(?i)\b(?:(?:earl(?:y|ier)|old(?:er)?|previous|former)\s+(?:builds?|requorum|chart)|` +
		`(?:earlier|older|previous)\s+(?:versions?|releases?)\s+of\s+requorum|builds?\s+before|commit\s+\d{7,})\b`)
	all := pages(t)
	// A commit can also consist of digits alone.
	released := regexp.MustCompile(`(?m)^## Up to (\w+)`).FindAllStringSubmatch(all["../CHANGELOG.md"], -1)
	if len(released) == 0 {
		t.Fatal("CHANGELOG.md names no commit")
	}
	for path, text := range all {
		page, isManual := strings.CutPrefix(path, "../docs/")
		if !isManual || page == "reference/format.md" {
			continue
		}
		for _, word := range hash.FindAllString(text, -1) {
			if isCommit(word) || slices.ContainsFunc(released, func(m []string) bool { return m[1] == word }) {
				t.Errorf("docs/%s names the commit %s", page, word)
			}
		}
		for _, words := range build.FindAllString(text, -1) {
			t.Errorf("docs/%s names an earlier build: %q", page, words)
		}
	}
}
