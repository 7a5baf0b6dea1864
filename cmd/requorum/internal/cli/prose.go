package cli

import (
	"io"
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/text/safetext"
)

// advised matches the beginning of a command in a message, if the command reads a configuration and names none.
var advised = regexp.MustCompile("(^|[ \"`(])requorum (backup|check|config check|copy|diff|drills?|expire|export|get|" +
	`import|keep|lines|list|log|repair|replace-member|restore|rollback|runs|serve|show|verify)\b`)

// finishText prepares a message for a person: its commands get the -c of this call, and its lines fit the screen.
func (a *App) finishText(text string) string {
	if !a.IsDetailed() {
		text = a.shortenCauses(text)
	}
	if a.ConfigFile != "" && !strings.Contains(text, " [flags]") { // a synopsis is no advice
		text = advised.ReplaceAllString(text, "${1}"+strings.ReplaceAll(a.CommandPrefix(), "$", "$$")+"${2}")
	}
	if a.IsDetailed() {
		return text
	}
	return safetext.Wrap(text)
}

var (
	// storeFailure matches the error of a store, unless it is about an existing object, whose name matters.
	storeFailure = regexp.MustCompile(`\b(?:put|list) \S+ in (\w+://\S+): ((?:[^;·\n()]|\([^()\n]*\))+)`)
	// particulars matches what differs between two failures with one cause: the path or URL, and the request.
	particulars = regexp.MustCompile(`\w+ "?(?:https?:)?/\S*: |, request [\w-]+`)
)

// shortenCauses leaves only the kind of a store's failure, such as "access denied", if its cause was printed before.
func (a *App) shortenCauses(text string) string {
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
