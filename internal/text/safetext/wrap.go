package safetext

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// Width is the number of columns that text for people fits.
const Width = 100

// unbroken matches what must stay on one line, so that it can be pasted: a command up to the end of its clause, quoted
// text, a flag with its value, or else a word. The number of a step stays with what follows it.
var unbroken = regexp.MustCompile("^ *(?:\\d\\. )?(?:\\S*`[^`]*`\\S*" + `|"[^"]*"\S*|` +
	`((?:\S*requorum'?|etcdctl|etcdutl|systemctl|patronictl|helm upgrade|kubeadm reset|k3s server|rke2 server)` +
	`(?: (?:'[^']*'|[^\s;,]|[;,]\S)+)+\S*)` +
	`|--[a-z-]+ (?:'[^']*'|[^\s-])\S*|\S+)`)

// beforeProse matches a command that the rest of a sentence follows.
var beforeProse = regexp.MustCompile(`^((?:[^']|'[^']*')+?) (?:shows|reads|and|or|to|if|with|is|has|for|on|the) `)

// nextPart returns the beginning of a text up to the first place where a line can be broken.
func nextPart(text string) string {
	found := unbroken.FindStringSubmatch(text)
	if found == nil {
		return text
	}
	if command := beforeProse.FindStringSubmatch(found[0]); found[1] != "" && command != nil {
		return command[1]
	}
	return found[0]
}

// label matches the beginning of a line below which its continuation is indented.
var label = regexp.MustCompile(`^ +(?:answer:|\S+ ) +|^ *`)

// Wrap breaks lines at [Width], and indents what follows. A line is longer only if it is one command or word.
func Wrap(text string) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if utf8.RuneCountInString(line) > Width {
			lines[i] = wrapLine(strings.ReplaceAll(line, "\t", " "))
		}
	}
	return strings.Join(lines, "\n")
}

func wrapLine(line string) string {
	head := label.FindString(line)
	indent := len(head)
	if strings.TrimSpace(head) == "" {
		indent += 2
	}
	var b strings.Builder
	b.WriteString(head)
	column := len(head)
	for rest := strings.TrimRight(line[len(head):], " "); rest != ""; {
		part := nextPart(rest)
		if rest = rest[len(part):]; column > indent && column+utf8.RuneCountInString(part) > Width {
			b.WriteString("\n" + strings.Repeat(" ", indent))
			column, part = indent, strings.TrimLeft(part, " ")
		}
		b.WriteString(part)
		column += utf8.RuneCountInString(part)
	}
	return b.String()
}
