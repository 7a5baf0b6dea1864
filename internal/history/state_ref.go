package history

import (
	"cmp"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// The code in state*.go names and opens the states of a cluster. Every command that reads or restores data passes
// through its two functions:
//
// - [Finder.Resolve] turns what a person asked for into a [Point], once. - [Open] turns a point into a checked
// [Database].
//
// An etcd database contains every revision since its last compaction, so one [Source] answers for many points. Stored
// backups come first, and then the changes that were captured after them. The running cluster, or a member's disk, is
// read only for what happened later.

// A Ref is what a person names with --at. It has a Moment, or a Name, a Revision or both.
type Ref struct {
	Name     string // "latest", or the first characters of the ID of a backup or a line
	Revision int64  // with a Name: in the history of this backup
	Branch   string // with both: which history, if two writers have continued the backup
	Moment   time.Time
}

const latest = "latest"

// refForm matches every Ref except moments.
var refForm = regexp.MustCompile(`^(?:(latest|[bl][0-9a-z]*)|(?:(b[0-9a-z]+)@)?([0-9]+)(?:\.([0-9a-f]{8}))?)?$`)

// ParseRef reads "latest", an ID, a revision, ID@REVISION[.BRANCH], or a moment as [ParseTime] does. Empty means
// "latest". The error is a [catalog.ErrReference].
func ParseRef(text string, now time.Time) (Ref, error) {
	parts := refForm.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		at, err := ParseTime(text, now)
		if err != nil {
			return Ref{}, badRef("%v. A backup can also be named by its id or a revision", err)
		}
		return Ref{Moment: at}, nil
	}
	if parts[3] == "" {
		return Ref{Name: cmp.Or(parts[1], latest)}, nil
	}
	revision, err := strconv.ParseInt(parts[3], 10, 64)
	if err != nil {
		return Ref{}, badRef("revision %s: too large", parts[3])
	}
	if revision == 0 && parts[2] != "" {
		return Ref{}, badRef("%s: the first revision is 1", text)
	}
	if parts[4] != "" && parts[2] == "" {
		return Ref{}, badRef("%s: a revision is a whole number", text)
	}
	return Ref{Name: parts[2], Revision: revision, Branch: parts[4]}, nil
}

// namesHistoryOf reports whether the point that was found for r can be of only one history.
func (r Ref) namesHistoryOf(p Point) bool {
	isInNamedBackup := r.namesBackupOf(p) && p.Chain == nil
	return isInNamedBackup || r.Branch != ""
}

// namesBackupOf reports whether the reference has the id of the backup on which a point builds.
func (r Ref) namesBackupOf(p Point) bool { return r.Name != "" && strings.HasPrefix(p.ID, r.Name) }

// String returns the form that [catalog.Find] reads.
func (r Ref) String() string {
	if !r.Moment.IsZero() {
		return r.Moment.Format(time.RFC3339Nano)
	}
	return cmp.Or(r.Name, strconv.FormatInt(r.Revision, 10))
}

// IsRelative reports whether text is a moment that moves with the clock, such as "2h ago" or "15:10".
func IsRelative(text string, now time.Time) bool {
	early, _ := ParseRef(text, now)
	late, _ := ParseRef(text, now.AddDate(0, 0, 2))
	return !early.Moment.Equal(late.Moment)
}

// Repeats reports whether text asks for the same as earlier did at the time then. Earlier versions have stored a
// relative moment as the time that it meant shortly before then.
func Repeats(text, earlier string, then time.Time) bool {
	a, _ := ParseRef(text, then)
	b, _ := ParseRef(earlier, then)
	if a.Moment.IsZero() || b.Moment.IsZero() {
		return text == earlier
	}
	late := a.Moment.Sub(b.Moment)
	return late == 0 || late > 0 && late < catalog.ClockSkew && IsRelative(text, then) && !IsRelative(earlier, then)
}

// refError is a [catalog.ErrReference] with its reason.
type refError string

func (e refError) Error() string      { return string(e) }
func (refError) Is(target error) bool { return target == catalog.ErrReference }

func badRef(format string, args ...any) error { return refError(fmt.Sprintf(format, args...)) }
