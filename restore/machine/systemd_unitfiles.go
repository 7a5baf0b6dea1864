package machine

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/process"
)

// CompleteFromFiles looks in the unit's files for those of the named settings of [Service] that systemd does not show.
// A setting that the files do not have is empty. Of the others, only Environment is read; the rest stays hidden. The
// properties must include FragmentPath and DropInPaths.
func (p UnitProperties) CompleteFromFiles(names ...string) {
	hidden := p.ListHidden(names...)
	if len(hidden) == 0 {
		return
	}
	written, isRead := p.readServiceSection()
	if !isRead {
		return
	}

	for _, name := range hidden {
		switch {
		case len(written[name]) == 0:
			delete(p, name)
		case name == "Environment":
			p.completeEnvironment(written[name])
		}
	}
}

// readServiceSection returns the values of each setting in the unit's files. An empty value removes the earlier ones.
func (p UnitProperties) readServiceSection() (written map[string][]string, isRead bool) {
	if p.Get("FragmentPath") == "" || len(p.ListHidden("FragmentPath", "DropInPaths")) > 0 {
		return nil, false
	}

	written = map[string][]string{}
	for _, file := range append([]string{p.Get("FragmentPath")}, strings.Fields(p.Get("DropInPaths"))...) {
		text, err := disk.ReadFile(file)
		if err != nil {
			return nil, false
		}
		options, err := unit.DeserializeOptions(bytes.NewReader(text))
		if err != nil {
			return nil, false
		}

		for _, o := range options {
			switch {
			case o.Section != "Service":
			case o.Value == "":
				delete(written, o.Name)
			default:
				written[o.Name] = append(written[o.Name], strings.ReplaceAll(o.Value, "\\\n", " "))
			}
		}
	}
	return written, true
}

// completeEnvironment replaces the hidden assignments, which are those with a space, by the written ones. It changes
// nothing if these have escapes or specifiers, which only systemd can expand.
func (p UnitProperties) completeEnvironment(written []string) {
	env := unitEnvironment{}
	for _, line := range written {
		if strings.Contains(line, `\`) {
			return
		}
		assignments, _ := process.SplitWords(line)
		for _, assignment := range assignments {
			env.Add(assignment)
		}
	}
	maps.DeleteFunc(env, func(_, value string) bool { return !strings.Contains(value, " ") })

	spaced := env.List()
	hasSpecifier := slices.ContainsFunc(spaced, func(assignment string) bool { return strings.Contains(assignment, "%") })
	if hasSpecifier || len(spaced) != strings.Count(strings.Join(p["Environment"], " "), unprintable) {
		return
	}

	lines := p.Lines("Environment")
	for _, assignment := range spaced {
		lines = append(lines, `"`+strings.ReplaceAll(assignment, `"`, `\"`)+`"`)
	}
	p["Environment"] = lines
}
