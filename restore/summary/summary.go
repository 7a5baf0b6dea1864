// Package summary writes the default output of a restore, a rollback or a replacement: what will happen, what has
// happened, and the result.
//
// It leaves out only what has passed, and routine notes. Every warning, doubt, other note and failed check is written
// once, without its background. The Go names can change.
package summary

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// few is the number of agents up to which each has a line of its own.
const few = 3

// A Writer describes one restore, rollback or replacement. It is the [restore.Progress] of the run.
type Writer struct {
	*progress.Reporter           // for bars and waits; can be nil
	Out                io.Writer // it wraps the lines
	Now                time.Time // in the zone of the reader
	Undo               string    // the command that rolls the run back
	Gone               []string  // the members of which the caller has said that they are given up

	// HasOwnMembers means that the members are this program, as in the demo. Their flags and version are in no doubt.
	HasOwnMembers bool

	// Shorten leaves out of a note what the command has printed already. It can be nil.
	Shorten func(progress.FailureNote) string

	// SeenUntil returns until when a stored state is known to have been the newest one. It can be nil.
	SeenUntil func(stored catalog.Moment) time.Time

	plan      restore.Plan
	resumes   bool
	unstarted string    // why a rollback has started no member, for the last line
	since     time.Time // when the last step ended

	mu      sync.Mutex
	written map[string]bool

	waiting sync.Mutex
	waited  time.Time // when a wait began, or was last reported
}

// line writes a line above the bars, unless it was written before.
func (w *Writer) line(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); text == "" || w.isNew(text) {
		w.Aside(func() { message.SafeLinef(w.Out, "%s", text) })
	}
}

// isNew reports whether it is called with a text for the first time.
func (w *Writer) isNew(text string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.written == nil {
		w.written = map[string]bool{}
	}
	seen := w.written[text]
	w.written[text] = true
	return !seen
}

// areGone reports whether the caller has said of all these members that they are given up.
func (w *Writer) areGone(members []string) bool {
	return !slices.ContainsFunc(members, func(name string) bool { return !slices.Contains(w.Gone, name) })
}

// Note writes notes of the run.
func (w *Writer) Note(notes ...string) {
	for _, note := range notes {
		w.Warn(progress.FailureNote{Text: cmp.Or(w.plan.ShortNotes[note], note), Err: w.plan.ErrorOfNote(note)})
	}
}

// Warn writes a note, unless it was written before.
func (w *Writer) Warn(note progress.FailureNote) {
	if !w.isNew(note.Text) {
		return
	}
	if w.Shorten != nil {
		note.Text = w.Shorten(note)
	}

	label := "note:"
	for text := range strings.Lines(note.Text) { // such as commands
		w.line("  %s %s", label, strings.TrimSpace(text))
		label = "     "
	}
}

// A group is a text, and all that it applies to.
type group struct {
	subjects []string
	text     string
}

func (g group) String() string { return strings.TrimPrefix(join(g.subjects)+": ", ": ") + g.text }

type groups []group

// add records that a text applies to a subject. An empty or repeated subject is not listed.
func (all *groups) add(subject, text string) {
	i := slices.IndexFunc(*all, func(g group) bool { return g.text == text })
	if i < 0 {
		i = len(*all)
		*all = append(*all, group{text: text})
	}
	if g := &(*all)[i]; subject != "" && !slices.Contains(g.subjects, subject) {
		g.subjects = append(g.subjects, subject)
	}
}

// title returns the name of an agent as its users know it.
func title(agent string) string {
	return strings.NewReplacer("patroni /service/", "Patroni ", "patroni /", "Patroni /").Replace(agent)
}

func join(items []string) string { return strings.Join(items, ", ") }

// A DrillWriter is the progress of the restore in a drill. It shows only warnings and waits, because the report of the
// drill has the rest.
type DrillWriter struct{ *Writer }

// Begin writes the warnings of the plan.
func (d DrillWriter) Begin(p restore.Plan, _ bool) {
	d.checks(slices.DeleteFunc(slices.Clone(p.Checks), func(c message.Finding) bool {
		return c.Severity != message.Warning
	}))
	d.warnOfAgents(p)
}

// Done implements [restore.Progress].
func (d DrillWriter) Done(stage, detail string) { d.Reporter.Done(stage, detail) }
