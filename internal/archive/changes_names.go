package archive

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// ChangesPrefix begins the keys of all objects, below the path of the cluster.
const ChangesPrefix = "changes/"

const (
	sealedSuffix = ".age"    // of a stream
	lateSuffix   = "-late"   // of a label
	failedSuffix = ".failed" // of the mark beside an object that has failed a verification
	searchSuffix = ".search" // of the result of a search for mass deletions
)

// A Span has the revisions from First to Last. It is empty if Last is less than First.
type Span struct{ First, Last int64 }

func (s Span) String() string {
	if s.First == s.Last {
		return fmt.Sprint("revision ", s.First)
	}
	return fmt.Sprintf("revisions %d to %d", s.First, s.Last)
}

// continues reports whether the span has the revision after this one.
func (s Span) continues(revision int64) bool { return s.First <= revision+1 && revision < s.Last }

func (s Span) overlaps(other Span) bool { return s.First <= other.Last && other.First <= s.Last }

// IsWithin reports whether another span has all revisions of this one.
func (s Span) IsWithin(other Span) bool { return other.First <= s.First && s.Last <= other.Last }

// A Label describes a segment or an object.
type Label struct {
	Span
	Time time.Time // when the last revision was received, rounded down to a second
	Late bool      // it was written earlier, at an unknown time
	Tag  string    // lets the machine that captured the last revision recognize it; 16 hexadecimal digits

	isSearch bool // it describes a search result, with the time of the search and a random tag
}

// name begins with the last revision, so that a listing can skip what a backup has.
func (l Label) name() string {
	name := fmt.Sprintf("%019d-%d-%s-%s", l.Last, l.First, l.Time.UTC().Format(catalog.TimeLayout), l.Tag)
	if l.Late {
		name += lateSuffix
	}
	if l.isSearch {
		name += searchSuffix
	}
	return name
}

func parseLabel(name string) (l Label, ok bool) {
	rest, late := strings.CutSuffix(name, lateSuffix)
	parts := strings.Split(rest, "-")
	if len(parts) != 4 {
		return l, false
	}
	// After an error, the name is not written again.
	l.Last, _ = strconv.ParseInt(parts[0], 10, 63)
	l.First, _ = strconv.ParseInt(parts[1], 10, 63)
	l.Time, _ = time.Parse(catalog.TimeLayout, parts[2])
	l.Tag, l.Late = parts[3], late
	isTag := len(l.Tag) == 16 && strings.Trim(l.Tag, "0123456789abcdef") == ""
	return l, isTag && l.First > 1 && l.First <= l.Last && l.name() == name
}

// An Object is one copy in one store.
type Object struct {
	Label
	Store  string
	Size   int64
	Failed bool // it is empty, or has failed its last verification

	outlines int // for an entry of an outline, which cannot be read, the number of objects that it stands for
}

// A Stream has revisions of one history, perhaps with gaps.
type Stream struct {
	Name      string
	Began     time.Time // rounded down to a second
	ClusterID string
	Encrypted bool
	Objects   []Object // by their first revisions, the longest first

	searches []Object // see [Stream.SearchResults]
}

var streamName = regexp.MustCompile(`^(\d{8}T\d{6}Z)-([0-9a-f]{16})-[0-9a-z]{8}(\.age)?$`)

// NewStream returns a stream that begins now.
func (a *Archive) NewStream(clusterID string, now time.Time) *Stream {
	name := now.UTC().Format(catalog.TimeLayout) + "-" + clusterID + "-" + strings.ToLower(rand.Text()[:8])
	if len(a.Recipients) > 0 {
		name += sealedSuffix
	}
	return ParseStream(name)
}

// ParseStream returns the stream with a name, without its objects, or nil.
func ParseStream(name string) *Stream {
	parts := streamName.FindStringSubmatch(name)
	if parts == nil {
		return nil
	}
	began, err := time.Parse(catalog.TimeLayout, parts[1])
	if err != nil {
		return nil
	}
	return &Stream{Name: name, Began: began, ClusterID: parts[2], Encrypted: parts[3] != ""}
}

// Key returns the key of the stream's object with a label.
func (s *Stream) Key(l Label) string { return s.folder() + l.name() }

func (s *Stream) folder() string { return ChangesPrefix + s.Name + "/" }

// In returns the stream with only the objects of one store.
func (s *Stream) In(store string) *Stream {
	return s.without(func(o Object) bool { return o.Store != store })
}

// without returns the stream without some objects and search results.
func (s *Stream) without(isLeftOut func(Object) bool) *Stream {
	part := *s
	part.Objects = slices.DeleteFunc(slices.Clone(s.Objects), isLeftOut)
	part.searches = slices.DeleteFunc(slices.Clone(s.searches), isLeftOut)
	return &part
}
