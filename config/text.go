package config

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"
)

// otherEncoding returns a problem at the first character that is not UTF-8, or nil.
func otherEncoding(file string, data []byte) *Problem {
	if utf8.Valid(data) {
		return nil
	}
	line := 0
	for text := range bytes.Lines(data) {
		line++
		if utf8.Valid(text) {
			continue
		}
		column := 1
		for {
			r, size := utf8.DecodeRune(text)
			if r == utf8.RuneError && size <= 1 {
				break
			}
			text = text[size:]
			column++
		}
		return &Problem{File: file, Line: line, Column: column, What: "the file is not UTF-8",
			Advice: "save it as UTF-8"}
	}
	return nil
}

const (
	oddSpace = `[\x{a0}\x{2000}-\x{200b}\x{202f}\x{3000}\x{feff}]`
	// oddQuotes begin a text that was meant to be in quotes.
	oddQuotes = "“”„‘’«»"
)

// oddCharacters are characters that editors, chat programs and web pages insert, and that YAML does not understand.
var oddCharacters = []struct {
	pattern      *regexp.Regexp // the odd character is its last group
	what, advice string
}{
	{regexp.MustCompile("^\\s*(```|~~~)"), "the line is a code fence of a web page", "remove it"},
	{regexp.MustCompile(`^ *(\t)`), "the line is indented with a tab", "indent it with spaces"},
	{regexp.MustCompile(`^ *(` + oddSpace + `)`), "the line is indented with %U, which looks like a space",
		"replace it by a space"},
	{regexp.MustCompile(`(?:^|[ {,])[\w.-]+: *(` + oddSpace + `)`), "after the key is %U, which looks like a space",
		"replace it by a space"},
	{regexp.MustCompile(`^[ -]*[\w.-]+(\x{ff1a})`), "after the key is %U, which looks like a colon",
		"replace it by a colon and a space"},
}

// findOddCharacter returns a problem for the first line with a character that only looks right. Such a character can be
// valid within a text, so call findOddCharacter only if the file has a mistake.
func findOddCharacter(file string, data []byte) *Problem {
	number := 0
	for line := range strings.Lines(string(data)) {
		number++
		if strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		for _, odd := range oddCharacters {
			at := odd.pattern.FindStringSubmatchIndex(line)
			if at == nil {
				continue
			}
			start := at[len(at)-2]
			what := odd.what
			if strings.Contains(what, "%U") {
				r, _ := utf8.DecodeRuneInString(line[start:])
				what = fmt.Sprintf(what, r)
			}
			return &Problem{File: file, Line: number, Column: utf8.RuneCountInString(line[:start]) + 1, What: what,
				Advice: odd.advice}
		}
	}
	return nil
}
