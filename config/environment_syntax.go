package config

import (
	"regexp"
	"strings"
	"unicode/utf8"
)

// This file finds the lines of an environment file that systemd would read otherwise than their author means. They
// cannot be read as meant either, because the service and the commands would then have different values.

const (
	doubleQuoted = `"(?:[^"\\]|\\.)*"`
	singleQuoted = `'[^']*'`
	lineEnd      = `[ \t]*\r?(?:\n|\z)`

	byteOrderMark = "\ufeff"
)

var (
	// idleLine matches a line that sets nothing, in systemd as in a shell.
	idleLine = regexp.MustCompile(`\A[ \t]*(?:[#;][^\r\n]*|export(?: +\w+)+|set [-+]a)?` + lineEnd)
	// assignedName matches an assignment up to its equals sign.
	assignedName = regexp.MustCompile(`\A[ \t]*[A-Za-z_]\w*[ \t]*=`)
	exportedName = regexp.MustCompile(`\A[ \t]*export[ \t]`)

	quotedValue = regexp.MustCompile(`(?s)\A[ \t]*(?:` + doubleQuoted + `|` + singleQuoted + `)+`)
	plainValue  = regexp.MustCompile(`\A(?:[^\\\r\n]|\\[^\r]|\\)*`)
	valueEnd    = regexp.MustCompile(`\A` + lineEnd)

	escaped         = regexp.MustCompile(`(?s)\\.`)
	trailingComment = regexp.MustCompile(`[ \t][#;]`)
	// lostBackslash matches a backslash that can hardly be meant as an escape, or that joins two assignments.
	lostBackslash = regexp.MustCompile(`\A(?:[^\\]|\\[^\pL\pN])*\\(?:[\pL\pN]|\n?\z|\n[A-Za-z_]\w*=)`)
	// shellReference matches what a shell would expand. Other dollar signs are usually those of passwords.
	shellReference = regexp.MustCompile(`\$\{\w+\}|\A\$\(.*\)|(?:\A|[:,])\$[A-Z_][A-Z0-9_]*(?:\z|[/:,])`)
)

// checkEnvironment returns the mistakes in the text of an [EnvironmentFile]. They quote nothing, because any line can
// have a secret.
func checkEnvironment(file, text string) (problems Problems) {
	add := func(line int, m mistake) {
		problems = append(problems, Problem{File: file, Line: line, Column: 1, What: m.what, Advice: m.advice})
	}

	if before, _, hasZero := strings.Cut(text, "\x00"); hasZero {
		add(1+strings.Count(before, "\n"), mistake{"the file has a zero byte, as UTF-16 has", "save it as UTF-8"})
		return problems
	}
	text, hasMark := strings.CutPrefix(text, byteOrderMark)
	if first, _, _ := strings.Cut(text, "\n"); hasMark && strings.Contains(first, "=") {
		add(1, mistake{"systemd takes the byte order mark for a part of the name", "save the file as UTF-8 without BOM"})
	}

	for line := 1; text != ""; {
		length, m := checkStatement(text)
		if m != (mistake{}) {
			add(line, m)
			if !strings.HasSuffix(text[:length], "\n") {
				rest, _, _ := strings.Cut(text[length:], "\n")
				length = min(length+len(rest)+1, len(text))
			}
		}
		line, text = line+strings.Count(text[:length], "\n"), text[length:]
	}
	return problems
}

// A mistake is a [Problem] without its position. The zero value means that all is well.
type mistake struct{ what, advice string }

// checkStatement checks the comment or assignment at the start of text, and returns how many bytes it has read.
func checkStatement(text string) (length int, _ mistake) {
	if idle := idleLine.FindString(text); idle != "" {
		if strings.HasSuffix(idle, "\\\n") && assignedName.MatchString(text[len(idle):]) {
			return len(idle), mistake{"systemd before 254 continues this comment on the next line",
				"remove the backslash at its end"}
		}
		return len(idle), mistake{}
	}

	name := assignedName.FindString(text)
	switch {
	case name != "":
		length, m := checkValue(text[len(name):])
		return len(name) + length, m
	case exportedName.MatchString(text):
		return 0, mistake{"systemd ignores a line that begins with export", "remove this word"}
	}
	return 0, mistake{"the line is not NAME=VALUE", "correct it, or begin it with # to make it a comment"}
}

// checkValue is like checkStatement, for the text after an equals sign.
func checkValue(text string) (length int, _ mistake) {
	const quoteIt = "put the whole value in single quotes"

	value := quotedValue.FindString(text)
	isQuoted := value != ""
	if !isQuoted {
		value = plainValue.FindString(text)
	}
	end, start := valueEnd.FindString(text[len(value):]), strings.TrimLeft(value, " \t")
	rest, _, _ := strings.Cut(text[len(value):], "\n")
	bare := escaped.ReplaceAllString(value, "-")

	var m mistake
	switch {
	case !isQuoted && strings.IndexAny(start, `"'`) == 0:
		m = mistake{"the quote is not closed", "close it, or put the whole value in quotes of the other kind"}
	case isQuoted && trailingComment.MatchString(rest), !isQuoted && trailingComment.MatchString(bare):
		m = mistake{"systemd takes a comment after a value for a part of the value",
			"move the comment to a line of its own; if it is no comment, " + quoteIt}
	case end == "" && rest != "" && isQuoted:
		m = mistake{"the value continues after its closing quote", `put it in double quotes, with \" for each inner one`}
	case end == "" && rest != "":
		m = mistake{"a carriage return is in the line", "end lines with LF or CRLF"}
	case !utf8.ValidString(value):
		m = mistake{"the value is not UTF-8, which systemd refuses", "save the file as UTF-8"}
	case !isQuoted && lostBackslash.MatchString(value):
		m = mistake{"systemd removes a backslash outside of quotes", quoteIt}
	case !strings.HasPrefix(start, "'") && shellReference.MatchString(strings.Trim(bare, " \t\"")):
		m = mistake{"variables and commands in a value are not expanded",
			"write their result; to keep the dollar sign, " + quoteIt}
	}
	return len(value) + len(end), m
}
