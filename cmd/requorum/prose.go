package main

import (
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/text/safetext"
)

// advised matches the beginning of a command in a message, if the command reads a configuration and names none.
var advised = regexp.MustCompile("(^|[ \"`(])requorum (backup|check|config check|copy|diff|drills?|expire|export|get|" +
	`import|keep|lines|list|log|replace-member|restore|rollback|runs|serve|show|verify)\b`)

// finishText prepares a message for a person: its commands get the -c of this call, and its lines fit the screen.
func (a *app) finishText(text string) string {
	if !a.isDetailed() {
		text = a.shortenCauses(liftCommands(text))
	}
	text = a.fillCluster(text)
	if a.configFile != "" && !strings.Contains(text, " [flags]") { // a synopsis is no advice
		text = advised.ReplaceAllString(text, "${1}"+strings.ReplaceAll(a.commandPrefix(), "$", "$$")+"${2}")
	}
	if a.isDetailed() {
		return text
	}
	return safetext.Wrap(text)
}

// unnamed matches a command from a package that does not know the name of the cluster.
var unnamed = regexp.MustCompile(`requorum [a-z]+ CLUSTER\b`)

// fillCluster puts the cluster of this call, or else the only configured one, into the commands of a text.
func (a *app) fillCluster(text string) string {
	if a.flags == nil { // the text is about the syntax
		return text
	}
	return unnamed.ReplaceAllStringFunc(text, func(command string) string {
		names := []string{a.named}
		if a.named == "" {
			names = slices.Collect(maps.Keys(a.configured().Clusters))
		}
		if len(names) != 1 {
			return command
		}
		return strings.TrimSuffix(command, "CLUSTER") + safetext.Command(names[0])
	})
}

// ownCommand matches a call of this program, under any name, up to the end of its clause.
const ownCommand = `(?:requorum|(?:'[^']*'|\S+) -c) (?:'[^']*'|[^'(),;\n]|,\S)+`

var (
	anyCommand = regexp.MustCompile(ownCommand)
	// enclosed matches advice in parentheses that ends with commands.
	enclosed = regexp.MustCompile(` \(([^()\n]+?): (` + ownCommand + `(?:; ` + ownCommand + `)*)\)`)
)

// liftCommands moves advice with commands out of its parentheses, to lines of its own at the end of the text.
func liftCommands(text string) string {
	var lifted []string
	for _, found := range enclosed.FindAllStringSubmatch(text, -1) {
		advice := "\n  " + found[1] + ":\n    " + strings.Join(anyCommand.FindAllString(found[2], -1), "\n    ")
		if !slices.Contains(lifted, advice) {
			lifted = append(lifted, advice)
		}
	}
	body := strings.TrimRight(text, "\n")
	return enclosed.ReplaceAllString(body, "") + strings.Join(lifted, "") + text[len(body):]
}

var (
	// storeFailure matches the error of a store, unless it is about an existing object, whose name matters.
	storeFailure = regexp.MustCompile(`\b(?:put|list) \S+ in (\w+://\S+): ((?:[^;·\n()]|\([^()\n]*\))+)`)
	// particulars matches what differs between two failures with one cause: the path or URL, and the request.
	particulars = regexp.MustCompile(`\w+ "?(?:https?:)?/\S*: |, request [\w-]+`)
)

// shortenCauses leaves only the kind of a store's failure, such as "access denied", if its cause was printed before.
func (a *app) shortenCauses(text string) string {
	return storeFailure.ReplaceAllStringFunc(text, func(failure string) string {
		found := storeFailure.FindStringSubmatch(failure)
		store, cause := found[1], particulars.ReplaceAllString(found[2], "")
		if !a.repeats(store + cause) {
			return failure
		}
		kind, _, _ := strings.Cut(cause, ": ")
		return kind
	})
}

// prose returns a writer for messages, which applies finishText. Each write must consist of whole lines.
func (a *app) prose(to io.Writer) io.Writer { return proseWriter{to, a.finishText} }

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
