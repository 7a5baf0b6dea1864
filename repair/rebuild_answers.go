package repair

import (
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// RebuildAnswers are what a person states about the old machines, as in the flags of restore.
type RebuildAnswers struct {
	Fenced  []string // the old members, whose machines stay off
	GivenUp []string // the scopes whose last rows may be lost with them
}

// Cover reports whether the answers include all that are needed. A scope can be named by its last part.
func (a RebuildAnswers) Cover(needed RebuildAnswers) bool {
	isUnfenced := func(member string) bool { return !slices.Contains(a.Fenced, member) }
	isKept := func(scope string) bool {
		return !slices.ContainsFunc(a.GivenUp, func(given string) bool {
			return given == path.Base(scope) || path.Join("/", given) == path.Join("/", scope)
		})
	}
	return !slices.ContainsFunc(needed.Fenced, isUnfenced) && !slices.ContainsFunc(needed.GivenUp, isKept)
}

// Flags returns the answers as flags.
func (a RebuildAnswers) Flags() []message.Flag {
	return append(message.Each("--fenced", a.Fenced...), message.Each("--accept-unverified", a.GivenUp...)...)
}

// Condition returns the statement that a person confirms.
func (a RebuildAnswers) Condition() string {
	condition := "the old machines of " + strings.Join(a.Fenced, ", ") + " stay off, or were wiped"
	if len(a.Fenced) == 1 {
		condition = "the old machine of " + a.Fenced[0] + " stays off, or was wiped"
	}
	if len(a.GivenUp) > 0 {
		condition += ", and any rows of " + strings.Join(a.GivenUp, ", ") + " that only the old nodes had are given up"
	}
	return condition
}

// Refusal returns the error for answers that no one has given.
func (a RebuildAnswers) Refusal() error {
	return agents.Refusal{
		What: "only you know whether " + a.Condition(),
		Risk: "an old machine that returns has later writes, and serves a second cluster",
	}.Offering(message.Repeat(a.Flags()...).OnlyIf("that is true").Losing("what only the old machines had"))
}
