package decide

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
)

// The code in deletion*.go finds mass deletions: a quarter fewer keys, and at least 20, within ten minutes. Keys with a
// lease do not count. Neither do transient keys, unless a manifest of the history lacks their number.
//
// One detector follows the number of keys from revision to revision. A backup runs it on its database, and stores the
// result ([DescribeDeletions]). [FindDeletions] runs it on these results and on captured changes, and so needs no
// database. [Deletions.Continue] runs it on the later revisions of a disk or of the running cluster. serve
// stores how far it has searched ([Deletions.StoreResult]), and later searches continue there.

const (
	window = 10 * time.Minute

	// OpenFor is how long a mass deletion is open, unless it is acknowledged or undone.
	OpenFor = 24 * time.Hour

	// These bound the memory.
	maxPeaks = 4096
	maxFalls = 8
)

// isStray reports whether so few keys beside a mass deletion can be the ordinary work of clients.
func isStray(keys, deleted int64) bool { return keys*20 <= deleted }

// A step leads to a count. It is one revision, or several of which only the result is known.
type step struct {
	dbfile.Count
	from      int64     // the revision before it
	after, by time.Time // between which it was written; zero if unknown
}

// mayFollow reports whether the step can be in one window with what was written by a time.
func (s step) mayFollow(by time.Time) bool { return by.IsZero() || s.after.Sub(by) <= window }

// A peak is a state with more keys than every later one. A mass deletion can begin there.
type peak struct {
	dbfile.Count           // its prefix is that of the keys which were deleted before the next peak
	until        time.Time // by when the first of them was deleted
}

// A fall is a mass deletion. Manifests store its JSON form.
type fall struct {
	Before  int64     `json:"before"` // revisions
	Last    int64     `json:"last"`
	Of      int64     `json:"of"` // keys
	Deleted int64     `json:"deleted"`
	Others  int64     `json:"others,omitempty"` // by how many the keys outside the prefix have grown since
	By      time.Time `json:"by,omitzero"`

	prefix string
}

// missing returns how many of the deleted keys a state with a number of keys lacks.
func (f fall) missing(keys int64) int64 { return f.Of + f.Others - keys }

// A detector finds mass deletions in the steps of one history.
type detector struct {
	acknowledged int64 // what began before this revision does not count
	onlyLasting  bool  // transient keys do not count

	revision, keys int64  // after the last step
	peaks          []peak // in the window, and after the last fall; the highest first
	falls          []fall // that are not undone; the oldest first
}

// counted returns a count without the keys that the detector ignores.
func (d *detector) counted(c dbfile.Count) dbfile.Count {
	if d.onlyLasting {
		c.Keys, c.Transient = c.Keys-c.Transient, 0
	}
	return c
}

func (d *detector) add(s step) {
	s.Count = d.counted(s.Count)
	before := d.keys
	d.revision, d.keys = s.Revision, s.Keys
	if s.from < d.acknowledged {
		return
	}
	d.movePeaks(s, before)
	isFalling := s.Keys < before
	if isFalling && (d.extendFall(s) || d.beginFall(s)) {
		d.peaks = nil
	}
	for i := range d.falls {
		f := &d.falls[i]
		if isOutside := !strings.HasPrefix(s.Prefix, f.prefix) && !strings.HasPrefix(f.prefix, s.Prefix); isOutside {
			f.Others += s.Keys - before
		}
	}
	d.closeUndone()
}

// closeUndone forgets the falls of whose keys nine tenths are back.
func (d *detector) closeUndone() {
	d.falls = slices.DeleteFunc(d.falls, func(f fall) bool { return f.missing(d.keys)*10 <= f.Deleted })
	d.falls = d.falls[max(0, len(d.falls)-maxFalls):]
}

// movePeaks updates the peaks for a step. before is the number of keys before it.
func (d *detector) movePeaks(s step, before int64) {
	for len(d.peaks) > 0 && !s.mayFollow(d.peaks[0].until) {
		d.peaks = d.peaks[1:]
	}
	for n := len(d.peaks); n > 0 && d.peaks[n-1].Keys <= s.Keys; n-- {
		if n > 1 {
			d.peaks[n-2].Prefix = sharedBy(d.peaks[n-2:])
		}
		d.peaks = d.peaks[:n-1]
	}
	if len(d.peaks) == maxPeaks { // every second one is enough
		for i := range maxPeaks / 2 {
			joined := d.peaks[2*i]
			joined.Prefix = sharedBy(d.peaks[2*i : 2*i+2])
			d.peaks[i] = joined
		}
		d.peaks = d.peaks[:maxPeaks/2]
	}
	if s.Keys < before {
		d.peaks = append(d.peaks, peak{dbfile.Count{Revision: s.from, Keys: before, Prefix: s.Prefix}, s.by})
	}
}

// beginFall adds a fall if a step completes a mass deletion. Stray or routine deletions that a pause separates from it
// are left out, because the state before them would lack the writes since. Deletions are routine if each is small, most
// revisions among them are other writes, and the rest is a mass deletion without them.
func (d *detector) beginFall(s step) bool {
	top, first := d.peaks[0].Keys, 0
	if !history.LossOfKeys(top, s.Keys).IsMass() {
		return false
	}
	for i := 1; i < len(d.peaks) && isStray(d.peaks[i-1].Keys-d.peaks[i].Keys, top-s.Keys); i++ {
		previous, p := d.peaks[i-1], d.peaks[i]
		followsPause := p.Revision-previous.Revision > s.Revision-p.Revision
		earlier := top - p.Keys
		areRoutine := 2*earlier < previous.Revision-d.peaks[0].Revision && history.LossOfKeys(p.Keys, s.Keys).IsMass()
		if followsPause && (isStray(earlier, top-s.Keys) || areRoutine) {
			first = i
		}
	}
	start := d.peaks[first]
	d.falls = append(d.falls, fall{Before: start.Revision, Last: s.Revision, Of: start.Keys,
		Deleted: start.Keys - s.Keys, By: s.by, prefix: sharedBy(d.peaks[first:])})
	return true
}

// extendFall adds the deletions up to a step to the last fall, if they continue it.
func (d *detector) extendFall(s step) bool {
	if len(d.falls) == 0 {
		return false
	}
	f := &d.falls[len(d.falls)-1]
	others := max(0, f.Others)
	more := f.Of + others - s.Keys - f.Deleted
	followsPause := s.Revision-f.Last > f.Last-f.Before
	isUnrelated := followsPause && isStray(more, f.Deleted) && !strings.HasPrefix(s.Prefix, f.prefix)
	if more <= 0 || isUnrelated || !s.mayFollow(f.By) {
		return false
	}
	f.Last, f.By, f.Deleted, f.Others = s.Revision, s.by, min(f.Of, f.Deleted+more), others
	f.prefix = shared(f.prefix, sharedBy(d.peaks))
	return true
}

// adopt continues at a later count, with the falls that another detector has found on the way there.
func (d *detector) adopt(falls []fall, at dbfile.Count) {
	for _, f := range falls {
		if f.Before < d.acknowledged {
			continue
		}
		for n := len(d.falls); n > 0 && d.falls[n-1].Last >= f.Before; n-- { // both have seen a part of it
			if own := d.falls[n-1]; own.Before < f.Before {
				f.Before, f.Of, f.Deleted = own.Before, own.Of, f.Deleted+own.Of-f.Of
				f.prefix = shared(f.prefix, own.prefix)
			}
			d.falls = d.falls[:n-1]
		}
		d.falls = append(d.falls, f)
	}
	d.revision, d.keys, d.peaks = at.Revision, at.Keys, nil
	d.closeUndone()
}

// shared returns the common prefix of two, up to its last slash.
func shared(a, b string) string {
	for !strings.HasPrefix(b, a) {
		a = a[:strings.LastIndexByte(a[:len(a)-1], '/')+1]
	}
	return a
}

func sharedBy(peaks []peak) string {
	prefix := peaks[0].Prefix
	for _, p := range peaks[1:] {
		prefix = shared(prefix, p.Prefix)
	}
	return prefix
}
