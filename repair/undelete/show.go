package undelete

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// ErrPartly means that some objects have not returned, or are not ready.
var ErrPartly = errors.New("partly done")

// Writes returns the number of objects that the plan creates or changes.
func (p *Plan) Writes() (n int) {
	for _, s := range p.Steps {
		if s.writes() || s.isUnfinished {
			n++
		}
	}
	return n
}

// Show writes the plan. Objects that need no attention are only counted.
func (p *Plan) Show(w io.Writer) {
	when := fmt.Sprint("at revision ", p.Revision)
	switch at := p.Deletion.Before; {
	case p.Partial():
		when = "before the overwrite of " + p.Backup.Time.Format(time.RFC3339)
	case at.IsZero():
	case p.Deletion.What == Changed:
		when += ", before its last change by " + at.Format(time.RFC3339)
	default:
		when += ", before its deletion by " + at.Format(time.RFC3339)
	}
	message.SafeLinef(w, "Undelete %s on %s, as it was %s", p.subject(), p.api.Server(), when)
	counts := map[string]map[string]int{exists: {}, leave: {}}
	for _, s := range p.Steps {
		if s.shown = s.Note; counts[s.Action] != nil && s.Note+s.Problem == "" {
			counts[s.Action][s.Kind()]++
			continue
		}
		p.showStep(w, s.Action, s, history.JoinNotes(s.Note, s.Problem))
	}
	for _, line := range [][2]string{{exists, "These exist, and stay as they are"}, {leave, "Left to their controllers"}} {
		var kinds []string
		for _, kind := range slices.Sorted(maps.Keys(counts[line[0]])) {
			kinds = append(kinds, fmt.Sprintf("%s (%d)", kind, counts[line[0]][kind]))
		}
		if kinds != nil {
			message.SafeLinef(w, "  %s: %s.", line[1], strings.Join(kinds, ", "))
		}
	}
	for _, warning := range p.Warnings {
		message.SafeLinef(w, "  warning: %s", warning)
	}
}

// ShowDifferences writes what the plan overwrites, as diffs from the present to the past.
func (p *Plan) ShowDifferences(w io.Writer) {
	for _, s := range p.Steps {
		fmt.Fprint(w, message.SafeText(s.diff))
	}
}

// Offer returns the commands that bring back what this plan cannot, or nil.
func (p *Plan) Offer() *message.Offer {
	for _, s := range p.Steps {
		if s.webhook != nil {
			return message.Of(p.offerWithout(*s.webhook))
		}
	}
	if p.countChanged() == 0 {
		return nil
	}
	const note = "shows the differences, saves the changed objects, and puts them back as they were"
	overwrite := message.Repeat(message.Switch("--overwrite")).Noting(note)
	if p.later.Revision == 0 {
		return message.Of(overwrite.With(message.At(p.Ref())))
	}
	return message.Of(
		overwrite.OnlyIf("the object was still right before its last change, by "+p.later.Before.Format(time.RFC3339)).
			Keeping("the object that was created after the deletion"),
		overwrite.With(message.At(p.Ref())).OnlyIf("you want the deleted object, and not the one that was created anew").
			Losing("all changes since that deletion"))
}

// countChanged returns the number of objects that only --overwrite puts back.
func (p *Plan) countChanged() (n int) {
	for _, s := range p.Steps {
		if s.hasChanged {
			n++
		}
	}
	return n
}

func (p *Plan) showStep(w io.Writer, word string, s *Step, note string) {
	name := s.String()
	if s.Namespace == p.Root.Namespace || s.Namespace == p.Root.Name {
		name = s.Ref()
	}
	if note != "" {
		name += ": " + note
	}
	message.SafeLinef(w, "  %-7s %s", word, name)
}

// report writes what was found since [Plan.Show], and the result. It returns [ErrPartly] if an object has a problem,
// or if the named object is not as it was in the state that was asked for.
func (p *Plan) report(w io.Writer) error {
	problems, remark := 0, ""
	for _, s := range p.Steps {
		if s.Note != "" && s.Note != unfinished && (s.Dir == Claims || s.Action == exists || s.Action == leave) {
			remark = ", but see the remarks above"
		}
		if s.Problem != "" {
			problems++
			p.showStep(w, "NO", s, s.Problem)
		} else if s.Note != s.shown && s.Note != "" {
			p.showStep(w, "note", s, s.Note)
		}
	}
	if len(p.Warnings) > 0 {
		remark = fmt.Sprintf(" as of revision %d, but see the warnings above", p.Revision)
	}
	if n := p.countChanged(); n > 0 {
		remark = ", but changes of " + catalog.Count(n, "object") + " stay: see above"
	}
	if i := slices.IndexFunc(p.Steps, func(s *Step) bool { return s.hasLostData }); i >= 0 {
		remark = ", but without the data of " + p.Steps[i].Ref() + ": see the remarks above"
	}
	switch root := p.steps[p.Root.ObjectID]; {
	case problems > 0:
		return fmt.Errorf("%w: %s not back or not ready; when the cause is removed, repeat the command with --at %s",
			ErrPartly, catalog.Count(problems, "object"), p.Ref())
	case p.Partial():
		message.SafeLinef(w, "The overwrite is undone%s.", remark)
	case root.Action == leave:
		return fmt.Errorf("%w: %s is left to its %s; if that was deleted, undelete it", ErrPartly, root.ObjectID,
			cmp.Or(root.controller(), "controller"))
	case root.Action == skip && p.release == kube.Release{}:
		return fmt.Errorf("%w: %s was not created: %s", ErrPartly, root.ObjectID, root.Note)
	case root.hasChanged && root.Dir != namespaces && p.release == kube.Release{}:
		return fmt.Errorf("%w: %s exists with other contents, and stays as it is", ErrPartly, root.ObjectID)
	case !p.Exact():
		return fmt.Errorf("%w: the state that was asked for is not known, so %s is back as of the earlier revision %d",
			ErrPartly, p.subject(), p.Revision)
	case p.Writes() == 0:
		message.SafeLinef(w, "Nothing of %s was missing%s.", p.subject(), remark)
	default:
		message.SafeLinef(w, "%s is back%s.", p.subject(), remark)
	}
	return nil
}

// MarshalJSON implements [json.Marshaler].
func (s *Step) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]string{"kind": s.Kind(), "namespace": s.Namespace, "name": s.Name,
		"action": s.Action, "note": s.Note, "problem": s.Problem, "diff": s.diff})
}
