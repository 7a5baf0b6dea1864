package capture

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// JoinAfter is the number of segments between two rounds of a [Joiner]: three minutes of a busy cluster by default.
// An idle cluster has no rounds.
const JoinAfter = 36

const (
	// stepTime limits the search and the joins of a round. The next round continues the joins.
	stepTime = 10 * time.Minute

	// The rounds that a step skips after failures.
	maxSkipped    = 16
	skippedByLock = 480 // a day by default
)

// A Joiner keeps the young changes of a cluster cheap to read. It searches them for mass deletions and stores the
// result, so that commands need not search them again. Then it joins their objects in each store.
type Joiner struct {
	Repository *repository.Repository
	// Create returns an empty file without a name. If it is nil, nothing is searched.
	Create func(size int64) (*os.File, error)

	archive *archive.Archive
	search  backoff
	stores  map[string]*joinState
}

// A joinState is what the earlier rounds have found out about one store.
type joinState struct {
	backoff
	mayDelete bool
	stream    string
	done      int64 // see [archive.Archive.JoinYoung]
}

// A backoff lets a step that fails skip more and more rounds.
type backoff struct{ failures, toSkip int }

// isDue reports whether the step runs in this round.
func (b *backoff) isDue() bool {
	b.toSkip--
	return b.toSkip < 0
}

func (b *backoff) note(err error) {
	switch {
	case err == nil:
		*b = backoff{}
	case errors.Is(err, storage.ErrLocked):
		b.toSkip = skippedByLock
	default:
		b.toSkip, b.failures = min(b.failures*b.failures, maxSkipped), b.failures+1
	}
}

// withArchive is a repository with other settings for its changes.
type withArchive struct {
	*repository.Repository
	archive *archive.Archive
}

func (r withArchive) Changes() *archive.Archive { return r.archive }

// useArchive sets the archive that the rounds use. The queue is left out, because other machines lack it.
func (j *Joiner) useArchive(a archive.Archive) {
	a.Queue = ""
	j.archive, j.stores = &a, map[string]*joinState{}
	for _, store := range a.Stores {
		j.stores[store.Name] = new(joinState)
	}
}

// Round searches and joins the changes of a stream, from the backup before the newest one on. A step that has failed
// is left out of some later rounds. An error or a kill loses nothing. Calls must not overlap.
func (j *Joiner) Round(ctx context.Context, stream *archive.Stream) error {
	if j.archive == nil {
		j.useArchive(*j.Repository.Changes())
	}
	searches := j.Create != nil && j.archive.CanDecrypt(stream) && j.search.isDue()
	var joined []string
	for name, state := range j.stores {
		if !j.archive.HasLockSetting(name) && state.isDue() {
			joined = append(joined, name)
		}
	}
	if !searches && len(joined) == 0 {
		return nil
	}

	listing, cancel := context.WithTimeout(ctx, listTime)
	h := (&history.History{Backups: withArchive{j.Repository, j.archive}}).ReloadBackups(listing) // marks do not matter
	cancel()
	newest, _ := catalog.Newest(h.Snaps)
	listing, cancel = context.WithTimeout(ctx, stepTime)
	defer cancel()
	listed := h.Captured(listing, decide.ListedAfter(decide.SearchedBackups(h.Snaps, newest.Line, time.Now())))
	stream = listed.Named(stream.Name)
	unreadable := j.probeReads(ctx, stream)

	errs := make([]error, len(joined)+1)

	// The search comes first, so that no later one needs a joined object. It waits while an interrupted join is ended.
	if searches && !stream.IsContestedAfter(newest.Revision) {
		err := errors.Join(h.Unlisted(), listed.Err)
		if len(unreadable) == len(j.stores) {
			err = errors.Join(err, storage.ErrDenied)
		}
		if err == nil {
			err = j.storeSearch(ctx, h, newest.Line)
		}
		if j.search.note(err); err != nil {
			errs[len(joined)] = fmt.Errorf("search the new changes for deleted keys: %w", err)
		} else if len(joined) == 0 { // without joins, no saved download pays for the requests of the search
			j.search.toSkip = 1
		}
	}

	var all sync.WaitGroup
	for i, name := range joined {
		all.Go(func() {
			err := unreadable[name]
			if err == nil {
				err = j.join(ctx, stream, name)
			}
			if j.stores[name].note(err); err != nil {
				errs[i] = fmt.Errorf("join the changes in store %s: %w", name, err)
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}

// probeReads returns the stores that refuse to return changes. The uploads in memory would hide that.
func (j *Joiner) probeReads(ctx context.Context, s *archive.Stream) map[string]error {
	denied := map[string]error{}
	for name := range j.stores {
		objects := s.In(name).Objects
		if len(objects) == 0 {
			continue
		}
		probing, cancel := context.WithTimeout(ctx, listTime)
		err := j.archive.ProbeRead(probing, name, s.Key(objects[len(objects)-1].Label))
		if cancel(); errors.Is(err, storage.ErrDenied) {
			denied[name] = err
		}
	}
	return denied
}

func (j *Joiner) storeSearch(ctx context.Context, h *history.History, line string) error {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()

	// A Finder leaves the file of its chains to the garbage collector.
	var files []*os.File
	defer func() {
		for _, file := range files {
			_ = file.Close() // it has no name
		}
	}()
	create := func(size int64) (*os.File, error) {
		file, err := j.Create(size)
		if err == nil {
			files = append(files, file)
		}
		return file, err
	}

	finder := &history.Finder{History: h, Now: time.Now(), Create: create, Progress: progress.Discard{}}
	found, err := decide.FindDeletions(ctx, finder, j.Repository, line, nil)
	if err != nil {
		return err
	}
	return found.StoreResult(ctx)
}

func (j *Joiner) join(ctx context.Context, s *archive.Stream, store string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	state := j.stores[store]
	if len(s.In(store).Objects) == 0 {
		return nil
	}
	if state.stream != s.Name {
		state.stream, state.done = s.Name, 0
	}

	if !state.mayDelete {
		err = j.archive.ProbeDelete(ctx, s, store)
	}
	if err == nil {
		state.done, err = j.archive.JoinYoung(ctx, s, store, state.done)
	}
	state.mayDelete = err == nil
	return err
}

// joinRegularly runs a round of a [Joiner] after every [JoinAfter] segments, until ctx ends.
func (c *capture) joinRegularly(ctx context.Context) {
	j := &Joiner{Repository: c.Repository, Create: c.Create}
	j.useArchive(*c.archive)
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.uploaded:
		}
		c.mu.Lock()
		stream := c.stream
		c.mu.Unlock()
		segments := c.checkpoint.unjoined()
		if stream == nil || segments < JoinAfter {
			continue
		}

		err := j.Round(ctx, stream)
		if ctx.Err() != nil {
			return
		}
		if c.checkpoint.noteJoined(segments); err != nil { // commands only get slower, and config check names the cause
			c.Log.Debug("new changes stay as they were stored", "error", err)
		}
	}
}
