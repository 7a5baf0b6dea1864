package state

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/store/changes"
	"github.com/requorum/requorum/internal/text/advice"
)

// Offer returns the choice to repeat a call with this state.
func (p Point) Offer() advice.Choice {
	return advice.Repeat(advice.At(p.Ref())).Keeping(fmt.Sprintf("revision %d of %s", p.Revision, p.Source)).
		Losing(advice.WritesAfter(p.Revision))
}

// offerRevision returns the choice of a revision in the history of a backup.
func offerRevision(backup string, revision int64) advice.Choice {
	return advice.Repeat(advice.At(changes.RefAt(backup, revision))).Losing(advice.WritesAfter(revision))
}

// offerNewBackup returns the choice of a revision that no backup has yet.
func offerNewBackup(revision int64) advice.Choice {
	return offerRevision("ID", revision).After("take a new backup for ID")
}

// offerLive returns the choice of a revision that only the live source has.
func offerLive(live *Source, revision int64) advice.Choice {
	if live.Kind == KindCluster {
		return offerNewBackup(revision).Keeping("the history of the running cluster")
	}
	return advice.Repeat(live.flag(), advice.At(strconv.FormatInt(revision, 10))).
		Keeping("the history on the disk of " + live.ID).Losing(advice.WritesAfter(revision))
}

// flag returns the flag that names a source on a disk.
func (s *Source) flag() advice.Flag { return advice.From(fmt.Sprint(s.Kind, ":", s.ID)) }

// describeHistories returns the choices of histories as a part of a note.
func describeHistories(choices []advice.Choice) string {
	var texts []string
	for _, c := range choices {
		text := c.Command.String() + " for " + c.Keeps
		if c.First != "" {
			text += " (" + c.First + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", or ")
}
