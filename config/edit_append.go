package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Append adds entries at the end of a section at the top of the file, such as clusters, and creates a missing section.
// written has their lines, indented by two spaces. All other lines stay.
func (e *Edit) Append(section, written string) {
	var doc yaml.Node
	if e.err = cmp.Or(e.err, yaml.Unmarshal(e.text, &doc)); e.err != nil {
		return
	}
	root, text := doc.Content[0], strings.TrimSuffix(string(e.text), "\n")+"\n"
	lines, at := slices.Collect(strings.Lines(text)), indexOfKey(root, section)
	if at < 0 {
		e.text = []byte(text + section + ":\n" + written)
		return
	}
	key, value := root.Content[at], root.Content[at+1]
	if key.Column != 1 || key.Line > len(lines) || value.Kind != yaml.MappingNode || value.Style&yaml.FlowStyle != 0 {
		e.err = fmt.Errorf("the entries of %s have no lines of their own: add this by hand:\n%s", section, written)
		return
	}
	end := endOfValue(lines, key.Line-1, 0)
	for end < len(lines) && strings.HasPrefix(lines[end], " ") { // the comments of the last entry
		end++
	}
	var added []string
	for line := range strings.Lines(written) {
		added = append(added, strings.Repeat(" ", value.Content[0].Column-1)+strings.TrimPrefix(line, "  "))
	}
	e.text = []byte(strings.Join(slices.Insert(lines, end, added...), ""))
}
