package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// The numbers of simultaneous requests to a store. Most objects are small, so the round trips count.
const (
	atOnce          = 16
	downloadsAtOnce = 96 // each has only a small buffer
)

// A Chain is a local copy of consecutive revisions of a stream, with checked bytes. It is still encrypted.
type Chain struct {
	Span
	Stream *Stream
	// Broken is why the chain ends before the revision that was asked for, although the stream has later ones; or nil.
	Broken error
	// Behind reports that changes after that place can be read, or may be when a store answers.
	Behind bool
	Failed bool // one of its objects has failed a verification
	// IsBranch reports that the stream also has another history in these revisions.
	IsBranch bool

	archive  *Archive
	file     ChainFile
	size     int64
	segments []segment
	read     map[Object]*download
}

// A ChainFile has the bytes of a chain. Several goroutines write at once.
type ChainFile interface {
	io.ReaderAt
	io.WriterAt
}

// A SharedFile is a ChainFile for several chains, which download an intact object only once. They are fetched one after
// the other.
type SharedFile struct {
	ChainFile
	size   int64
	intact map[storedObject]*download
}

type storedObject struct {
	stream string
	Object
}

// ShareFile returns a SharedFile in an empty file.
func ShareFile(file ChainFile) *SharedFile {
	return &SharedFile{ChainFile: file, intact: map[storedObject]*download{}}
}

// A memoryFile is a ChainFile for one object, so that retention needs no spool.
type memoryFile struct {
	mu   sync.Mutex
	data []byte
}

func (f *memoryFile) WriteAt(p []byte, at int64) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if at > maxRecord {
		return 0, errors.New("it is too large for the memory")
	}
	f.data = append(f.data, make([]byte, max(0, int(at)+len(p)-len(f.data)))...)
	return copy(f.data[at:], p), nil
}

func (f *memoryFile) ReadAt(p []byte, at int64) (int, error) {
	return bytes.NewReader(f.data).ReadAt(p, at)
}

type download struct {
	intact []segment
	err    error
}

// Fetch copies as much of a span as it can to an empty or shared file, from any store that has it. It needs no
// identity. Of several [Archive.Branches] it returns that of this machine, or else the longest. The caller checks
// whether ctx has ended.
func (a *Archive) Fetch(ctx context.Context, s *Stream, want Span, file ChainFile) *Chain {
	branches := a.Branches(ctx, s, want, file)
	if len(branches) == 1 {
		return branches[0]
	}
	return branches[max(0, slices.IndexFunc(branches, (*Chain).IsOwn))]
}

// maxRelistings limits how often a chain lists its stream again, because objects were joined while it read them.
const maxRelistings = 4

// fetchByRevisions returns a chain of segments whose revisions fit. Only [Chain.Rows] compares their contents.
func (a *Archive) fetchByRevisions(ctx context.Context, s *Stream, want Span, file ChainFile) *Chain {
	c := &Chain{Span: Span{want.First, want.First - 1}, Stream: s, archive: a, file: file, read: map[Object]*download{}}
	want.Last = min(want.Last, s.End().Last)
	c.follow(ctx, s.Objects, want.Last)
	for i := 0; i < maxRelistings && errors.Is(c.Broken, fs.ErrNotExist); i++ {
		tried := len(c.read)
		if c.follow(ctx, a.List(ctx, nil, c.Last).Named(s.Name).Objects, want.Last); len(c.read) == tried {
			break // no other object has the revision
		}
	}
	if c.Last >= want.Last {
		c.Broken = nil
		return c
	}
	isBehind := func(l Label) bool { return l.First > c.Last+1 }
	c.Behind = slices.ContainsFunc(s.Objects, func(o Object) bool { return isBehind(o.Label) })
	for o, d := range c.read {
		isUnknown := d.err != nil && !errors.Is(d.err, ErrDamaged) && !errors.Is(d.err, fs.ErrNotExist)
		c.Behind = c.Behind || isUnknown && o.Last > c.Last ||
			slices.ContainsFunc(d.intact, func(g segment) bool { return isBehind(g.Label) && g.Last <= o.Last })
	}
	if c.Broken == nil {
		c.Broken = fmt.Errorf("revision %d is in no store", c.Last+1)
	}
	return c
}

// follow extends the chain. After each object that lacks something, it chooses again among the others.
func (c *Chain) follow(ctx context.Context, objects []Object, until int64) {
	objects = slices.Clone(objects)
	for path := choose(objects, c.Last, until); len(path) > 0 && ctx.Err() == nil; path = choose(objects, c.Last, until) {
		c.download(ctx, path)
		for _, o := range path {
			for _, g := range c.read[o].intact {
				if g.continues(c.Last) && c.Last < until {
					c.segments, c.Last = append(c.segments, g), min(g.Last, until)
					c.Failed, c.Broken = c.Failed || o.Failed, nil
				}
			}
			if c.Last < min(o.Last, until) {
				c.Broken = c.read[o].err
				objects = slices.DeleteFunc(objects, func(other Object) bool { return other == o })
				break
			}
		}
	}
}

// choose returns objects that continue each other after a revision.
func choose(objects []Object, revision, until int64) (path []Object) {
	for _, o := range objects {
		if revision < until && o.continues(revision) {
			path, revision = append(path, o), o.Last
		}
	}
	return path
}

// download appends the objects to the file, unless it has them.
func (c *Chain) download(ctx context.Context, objects []Object) {
	file, isShared := c.file.(*SharedFile)
	if !isShared {
		file = ShareFile(c.file)
		c.file = file
	}

	var group errgroup.Group
	group.SetLimit(downloadsAtOnce)
	for _, o := range objects {
		if c.read[o] = cmp.Or(c.read[o], file.intact[storedObject{c.Stream.Name, o}]); c.read[o] != nil {
			continue
		}
		d, at := &download{}, file.size
		c.read[o], file.size, c.size = d, at+o.Size, c.size+o.Size
		group.Go(func() error {
			d.intact, d.err = c.archive.get(ctx, c.Stream, o, io.NewOffsetWriter(file, at), at)
			return nil
		})
	}
	_ = group.Wait() // each has its own error

	for _, o := range objects { // another chain may require signatures
		if d := c.read[o]; d.err == nil && !slices.ContainsFunc(d.intact, isUnsigned) {
			file.intact[storedObject{c.Stream.Name, o}] = d
		}
	}
}

// open returns the bytes of a listed object.
func (a *Archive) open(ctx context.Context, s *Stream, o Object) (io.ReadCloser, error) {
	if data, ok := a.Uploads.find(s, o); ok {
		return io.NopCloser(bytes.NewReader(data)), nil
	}
	return OpenVerified(ctx, a.store(o.Store).Store, s.Key(o.Label), func(version io.Reader) bool {
		found, err := a.Signed().scan(s, io.LimitReader(version, o.Size), 0)
		return err == nil && len(found) > 0
	})
}

// get copies an object to an offset, and returns its intact segments, also with an error.
func (a *Archive) get(ctx context.Context, s *Stream, o Object, to io.Writer, at int64) (intact []segment, err error) {
	body, err := a.open(ctx, s, o)
	if err == nil {
		defer body.Close()
		intact, err = a.scan(s, io.TeeReader(io.LimitReader(body, o.Size), to), at)
	}
	reached := o.First - 1
	for _, g := range intact {
		if g.continues(reached) {
			reached = g.Last
		}
	}
	if err == nil && reached < o.Last {
		err = fmt.Errorf("%w: it lacks revision %d", ErrDamaged, reached+1)
	}
	if err != nil {
		err = fmt.Errorf("%s in store %s: %w", s.Key(o.Label), o.Store, err)
	}
	return intact, err
}

// scan is [Stream.scan] with the check of signatures.
func (a *Archive) scan(s *Stream, object io.Reader, at int64) ([]segment, error) {
	intact, err := s.scan(object, at)
	for i, g := range intact {
		intact[i].unsigned = a.Trust.Requires() && !a.Trust.Verifies(SignedSegment, g.sum, g.signature)
	}
	if a.onlySigned && slices.ContainsFunc(intact, isUnsigned) {
		return slices.DeleteFunc(intact, isUnsigned), cmp.Or(err, errUnsigned)
	}
	return intact, err
}

func isUnsigned(g segment) bool { return g.unsigned }

// HasUnsigned reports whether a segment lacks the signature that the cluster requires. c can be nil.
func (c *Chain) HasUnsigned() bool { return c != nil && slices.ContainsFunc(c.segments, isUnsigned) }

// Check reads an object from its store, and returns [ErrDamaged] unless it has all that its name states. It needs no
// identity.
func (a *Archive) Check(ctx context.Context, s *Stream, o Object) error {
	stored := *a
	stored.Uploads = nil
	_, err := stored.get(ctx, s, o, io.Discard, 0)
	return err
}

// keptSize is the size up to which CheckAll keeps an object. For a larger one, the second request costs little.
const keptSize = 64 << 10

// CheckAll returns the result of [Archive.Check] for each of the objects. It keeps small ones in a file, so that a
// later chain need not download them. The file can be nil. What it has already counts as checked.
func (a *Archive) CheckAll(ctx context.Context, s *Stream, objects []Object, file *SharedFile) map[Object]error {
	kept := &Chain{Stream: s, archive: a, file: file, read: map[Object]*download{}}
	if file != nil {
		kept.download(ctx, slices.DeleteFunc(slices.Clone(objects), func(o Object) bool { return o.Size > keptSize }))
	}

	var group errgroup.Group
	group.SetLimit(atOnce)
	for _, o := range objects {
		if d := kept.read[o]; d == nil || d.err != nil { // the error may be one of the file
			d = &download{}
			kept.read[o] = d
			group.Go(func() error { d.err = a.Check(ctx, s, o); return nil })
		}
	}
	_ = group.Wait() // each has its own error

	errs := map[Object]error{}
	for o, d := range kept.read {
		errs[o] = d.err
	}
	return errs
}

// Time returns the last time before which the chain is known to lack nothing, without decrypting it; or zero.
func (c *Chain) Time() time.Time {
	for _, g := range slices.Backward(c.segments) {
		if !g.Late && g.Last <= c.Last {
			return g.Time
		}
	}
	return time.Time{}
}

// Part returns a chain with some of the revisions. Both use one file.
func (c *Chain) Part(span Span) *Chain {
	part := *c
	part.Span = span
	part.segments = slices.DeleteFunc(slices.Clone(c.segments), func(g segment) bool {
		return g.Last < span.First || g.First > span.Last
	})
	return &part
}

// reader returns the segments as one object.
func (c *Chain) reader() io.Reader {
	var parts []io.Reader
	for _, g := range c.segments {
		parts = append(parts, io.NewSectionReader(c.file, g.start, g.end-g.start))
	}
	return io.MultiReader(parts...)
}
