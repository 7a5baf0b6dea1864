package cli

import (
	"io"
	"math"
	"os"
	"regexp"
	"strings"

	"github.com/fatih/color"
	"golang.org/x/term"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
)

// minWidth is the least width of text. In fewer columns, little more than the indentation would remain.
const minWidth = 40

// Width returns the number of columns that text fits on a stream of the app. Lines in a pipe or a file are not broken,
// so that grep finds them.
func (a *App) Width(to io.Writer) int {
	if isReporter(to) {
		to = a.session.stderr
	}
	return widthOf(to)
}

// HelpWidth is like [App.Width], but help that goes through a pipe, such as to less, fits the screen of stderr.
func HelpWidth(a *App, to io.Writer) int {
	if screenWidth(to) == 0 {
		return a.Width(a.Err)
	}
	return widthOf(to)
}

// IsScreen reports whether stdout is a terminal that a user reads.
func IsScreen(a *App) bool { return screenWidth(a.Out) > 0 }

// IsBriefScreen reports whether stdout is a terminal, and no detail was asked for. Tables then leave out what does not
// fit. The words of a message must not depend on it.
func (a *App) IsBriefScreen() bool { return IsScreen(a) && !a.IsDetailed() }

// isReporter reports whether a stream leads through the bars to stderr.
func isReporter(to io.Writer) bool {
	_, ok := message.RawWriter(to).(*progress.Reporter)
	return ok
}

func widthOf(w io.Writer) int {
	if width := screenWidth(w); width > 0 {
		return max(width, minWidth)
	}
	return math.MaxInt
}

// screenWidth returns the columns of a terminal, and otherwise 0. A terminal that a program has opened to record the
// output has no size either, and so gets the same text as a pipe.
func screenWidth(w io.Writer) int {
	f, isFile := withoutSession(message.RawWriter(w)).(*os.File)
	if !isFile {
		return 0
	}

	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil {
		return 0
	}
	return width
}

// withColour returns a stream of a session that colours labels, if its screen allows that, and otherwise w. Data must
// not be written to the result.
func withColour(w io.Writer) io.Writer {
	stream, isOfSession := w.(*sessionStream)
	isUnwanted := os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb"
	if !isOfSession || isUnwanted || screenWidth(w) == 0 {
		return w
	}
	return &sessionStream{session: stream.session, to: stream.to, hasColour: true}
}

// label matches the first word of a line, if a colon or a further column follows it.
var label = regexp.MustCompile(`(?m)^ *[A-Za-z]+(?::|  )`)

// labelColours has the labels that state a result, in lower case. An error begins with the name of the program.
var labelColours = map[string]color.Attribute{
	"ok":      color.FgGreen,
	"warning": color.FgYellow, "unknown": color.FgYellow, "important": color.FgYellow, "risk": color.FgYellow,
	"requorum": color.FgRed, "error": color.FgRed, "critical": color.FgRed, "failed": color.FgRed, "no": color.FgRed,
}

// colourLabels returns whole lines with their labels in colour.
func colourLabels(lines string) string {
	return label.ReplaceAllStringFunc(lines, func(found string) string {
		word := strings.Trim(found, " :")
		attribute, isResult := labelColours[strings.ToLower(word)]
		if !isResult {
			return found
		}

		c := color.New(attribute)
		c.EnableColor() // its default looks only at stdout
		return strings.Replace(found, word, c.Sprint(word), 1)
	})
}
