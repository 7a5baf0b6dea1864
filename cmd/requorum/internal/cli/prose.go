package cli

import (
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage"
)

var (
	// advised matches the beginning of a command in a message, if the command reads a configuration and names none. Its
	// group is the verb.
	advised = regexp.MustCompile("(?:^|[ \"`(])requorum (backup|check|config check|copy|defrag|diff|drill|" +
		`drills(?: show| export| verify| quarter)?|expire|export|get|import|keep|kube (?:get|log|diff|undelete)|` +
		`lines(?: accept| withdraw)?|list|log|repair|replace-member|restore(?:-keys|-files)?|rollback|` +
		`runs(?: acknowledge| prune)?|serve|show|verify)\b`)
	// namesStore matches the rest of a command that needs no configuration.
	namesStore = regexp.MustCompile(`^(?:'[^'\n]*'|[^;\n])*? --store[ =]`)
)

// CompleteCommands gives the commands in a message the -c of this call, or the flags that replace it.
func (a *App) CompleteCommands(text string) string {
	hasNothingToAdd := a.ConfigFile == "" && !a.UsesFlags()
	isSynopsis := strings.Contains(text, " [flags]")
	if hasNothingToAdd || isSynopsis {
		return text
	}

	next := len(text) // where the following command begins
	for _, at := range slices.Backward(advised.FindAllStringSubmatchIndex(text, -1)) {
		start, verb, end := at[2]-len("requorum "), text[at[2]:at[3]], at[3]
		if !namesStore.MatchString(text[end:next]) {
			text = text[:start] + a.beginCommand(verb) + text[end:]
		}
		next = start
	}
	return text
}

// beginCommand returns a suggested command up to its arguments.
func (a *App) beginCommand(verb string) string {
	switch {
	case a.ConfigFile != "":
		return a.CommandPrefix() + verb
	case verb == "serve": // messages mean the service, whose flags this call does not know
		return "requorum serve"
	}
	return a.WithSource(advice.RunGlobal(verb).Command).String()
}

// finishText prepares a message for a person: its commands are complete, and its lines fit the screen.
func (a *App) finishText(text string) string {
	if !a.IsDetailed() {
		text = a.shortenCauses(text)
	}
	text = a.CompleteCommands(text)
	if a.IsDetailed() {
		return text
	}
	return safetext.Wrap(text)
}

var (
	// storeFailure matches the error of a store, unless it is about an existing object, whose name matters. Its groups
	// are the separator from an earlier error, the name of the store, its URL and the cause.
	storeFailure = regexp.MustCompile(`(?:(\n| · )?\b(?:listing )?\w+ of [^\s:]+: (store \S+: ))?` +
		`\b(?:put|list) \S+ in (\w+://\S+(?: at \S+)?): ((?:[^;·\n()]|\([^()\n]*\))*(?:[^;·\s()]|\([^()\n]*\)))`)
	// particulars matches what differs between two failures with one cause: the path or URL, and the request.
	particulars = regexp.MustCompile(`\w+ "?(?:https?:)?/\S*: |, request [\w-]+| \(tried \d+ times\)`)
	// wrongKey matches the answers of S3 that only repeat the kind of the failure.
	wrongKey = regexp.MustCompile(`: (?:SignatureDoesNotMatch|InvalidAccessKeyId)[^(]*\(HTTP [^)]*\)`)
)

// shortenCauses prints the cause of a store's failure once. Of a later failure, it leaves only the kind, such as
// "access denied", or nothing if that follows another error.
func (a *App) shortenCauses(text string) string {
	return storeFailure.ReplaceAllStringFunc(text, func(failure string) string {
		found := storeFailure.FindStringSubmatch(failure)
		separator, name, url, cause := found[1], found[2], found[3], particulars.ReplaceAllString(found[4], "")
		switch isFirst := !a.repeats(url + cause); {
		case isFirst && (name == "" || strings.HasPrefix(cause, storage.ErrDenied.Error())): // rights depend on the key
			return failure
		case isFirst:
			return separator + name + url + ": " + wrongKey.ReplaceAllString(found[4], "")
		case separator != "":
			return ""
		}
		kind, _, _ := strings.Cut(cause, ": ")
		return name + kind
	})
}

// Prose returns a writer for messages, which applies finishText. Each write must consist of whole lines.
func (a *App) Prose(to io.Writer) io.Writer { return proseWriter{to, a.finishText} }

type proseWriter struct {
	to     io.Writer
	finish func(string) string
}

func (w proseWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.finish(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
