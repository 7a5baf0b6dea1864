package history

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
	"github.com/requorum/requorum/storage/storagetest"
)

// This file stores real backups and captured changes of one fixed history in memory, without an etcd server.
// Revision n is written n minutes after noon, and a backup of it is taken 30 seconds later.

func TestMain(m *testing.M) {
	dbfile.RunChild()
	os.Exit(m.Run())
}

const (
	stateClusterID = "00000000000000c1"
	namespace      = "/registry/namespaces/shop"
)

// lives has the revisions at which keys are created, changed and deleted. Every other revision n creates the key "/n".
var lives = map[string]struct{ created, changed, deleted int64 }{
	"/early":  {2, 0, 7},
	"/config": {3, 17, 0},
	"/gone":   {4, 0, 23},
	"/late":   {5, 28, 0},
	namespace: {6, 12, 14}, // the change marks it as terminating
}

func eventAt(revision int64, value string) *mvccpb.Event {
	kv := &mvccpb.KeyValue{Key: fmt.Append(nil, "/", revision), Value: []byte(value), CreateRevision: revision,
		ModRevision: revision, Version: 1}
	event := &mvccpb.Event{Kv: kv}

	for key, life := range lives {
		switch revision {
		case life.created:
			kv.Key = []byte(key)
		case life.changed:
			kv.Key, kv.CreateRevision, kv.Version = []byte(key), life.created, 2
		case life.deleted:
			kv.Key, event.Type = []byte(key), mvccpb.DELETE
		}
	}
	if revision == lives[namespace].changed {
		kv.Value = []byte(`{"apiVersion":"v1","kind":"Namespace",` +
			`"metadata":{"name":"shop","deletionTimestamp":"2026-03-01T12:12:00Z"}}`)
	}

	return event
}

// A stateWorld is a store, and perhaps a running cluster.
type stateWorld struct {
	t     *testing.T
	dir   string
	store storage.Store
	trust archive.TrustSettings
	now   time.Time

	line      catalog.Line
	value     string // of the keys; it differs between histories
	compacted int64
	steps     map[int64]time.Duration // by how much the clock is ahead at a revision
	stream    *archive.Stream
	live      *Source
	ids       map[string]string // of the backups, by their names in the tables
}

// An event changes a world.
type event func(*stateWorld)

type stateEvents []event

func (all stateEvents) then(later ...event) stateEvents {
	return append(all[:len(all):len(all)], later...)
}

// build returns the world after the events, and a Finder for it at 18:00.
func (all stateEvents) build(t *testing.T) (*stateWorld, *Finder) {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	w := &stateWorld{t: t, dir: t.TempDir(), now: noon, ids: map[string]string{}, steps: map[int64]time.Duration{}}
	w.store = memory.New(func() time.Time { return w.now })
	w.openLine(catalog.Line{Time: noon, Source: catalog.LineLive})
	for _, happen := range all {
		happen(w)
	}

	w.now = noon.Add(6 * time.Hour)
	f := LoadFinder(t.Context(), w.repository(), w.now)
	f.Progress = progress.Discard{}
	f.Create = func(int64) (*os.File, error) { return w.createFile(), nil }
	if w.live != nil {
		f.Live = func(context.Context) (*Source, error) { return w.live, nil }
	}

	t.Cleanup(f.Close)
	return w, f
}

func (w *stateWorld) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *stateWorld) createFile() *os.File {
	file, err := os.CreateTemp(w.dir, "")
	w.must(err)
	w.t.Cleanup(func() { _ = file.Close() })
	return file
}

func (w *stateWorld) repository() *repository.Repository {
	repo, err := repository.New(repository.Options{Cluster: "dcs", Trust: w.trust,
		Stores: []repository.Named{{Name: "main", Store: w.store}}, Now: func() time.Time { return w.now }})
	w.must(err)
	return repo
}

func (w *stateWorld) openLine(l catalog.Line) {
	l.Format, l.Cluster, l.ClusterID = catalog.Format, "dcs", stateClusterID
	l.Line, l.Parent = catalog.NewID(catalog.KindLine), w.line.Line
	w.must(w.repository().OpenLine(w.t.Context(), l))
	w.line, w.stream = l, nil
}

func (w *stateWorld) timeOf(revision int64) time.Time {
	return w.line.Time.Add(time.Duration(revision)*time.Minute + w.steps[revision])
}

func (w *stateWorld) rowAt(revision int64) (row []byte, deleted bool) {
	e := eventAt(revision, w.value)
	row, err := dbfile.RowOf(nil, e)
	w.must(err)
	return row, e.Type == mvccpb.DELETE
}

// snapshot returns what etcd would send at a revision.
func (w *stateWorld) snapshot(last int64) ([]byte, dbfile.Report) {
	file := w.createFile()
	db, err := dbfile.Append(file)
	w.must(err)
	for revision := int64(2); revision <= last; revision++ {
		row, deleted := w.rowAt(revision)
		w.must(db.Add(revision, row, deleted))
	}
	if w.compacted > 0 {
		w.must(db.Compact(w.compacted))
	}
	w.must(db.Close())

	report, err := dbfile.CheckInChild(w.t.Context(), file, dbfile.CheckOptions{})
	w.must(err)
	w.must(dbfile.AddTrailer(file, report))
	data, err := os.ReadFile(file.Name())
	w.must(err)
	return data, report
}

// backup stores a backup. Its name is one capital letter.
func backup(name string, revision int64) event {
	return func(w *stateWorld) {
		ctx := w.t.Context()
		data, r := w.snapshot(revision)
		w.now = w.timeOf(revision).Add(30 * time.Second)

		upload, err := w.repository().Begin(ctx, catalog.NewSnapshot(w.line.Line, w.now, revision, false))
		w.must(err)
		_, err = upload.Data(ctx, func(context.Context) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(data)), nil
		})
		w.must(err)

		m, err := upload.Commit(ctx, catalog.Manifest{Source: catalog.SourceLive, ClusterID: stateClusterID,
			Revision: revision, CompactRevision: r.CompactRevision, HashKV: catalog.HashKV(r.HashKV), Keys: r.Keys,
			Rows: r.Rows, LeaseHash: r.LeaseHash, AuthHash: r.AuthHash})
		w.must(err)
		w.ids[name] = m.ID
	}
}

func failed(name string) event {
	return func(w *stateWorld) {
		repo := w.repository()
		snap, _, err := Load(w.t.Context(), repo).Find(w.ids[name], w.now)
		w.must(err)
		w.must(repo.Mark(w.t.Context(), snap, false))
	}
}

// stateCaptured stores one segment of changes.
func stateCaptured(first, last int64) event {
	return func(w *stateWorld) {
		captured := w.repository().Changes()
		if w.stream == nil {
			w.stream = captured.NewStream(stateClusterID, w.timeOf(first-1))
		}

		var before archive.Digest
		row, _ := w.rowAt(first - 1)
		before.Add(row)

		writer := archive.SegmentWriter{Trust: captured.Trust}
		writer.Begin(before.Sum())
		for revision := first; revision <= last; revision++ {
			writer.Revision(revision, w.timeOf(revision), false)
			writer.Row(w.rowAt(revision))
		}

		w.now = w.timeOf(last)
		label := archive.Label{First: first, Last: last, Time: w.now, Tag: stateClusterID}
		data, err := writer.End(w.stream, label)
		w.must(err)
		storagetest.Put(w.t, captured.Stores[0].Store, w.stream.Key(label), data)
	}
}

func runsAt(revision int64) event {
	return func(w *stateWorld) {
		data, _ := w.snapshot(revision)
		write := func(_ context.Context, dst *os.File, _ func(int64)) error {
			_, err := dst.Write(data)
			return err
		}
		w.live = &Source{Kind: KindCluster, ID: "m1", ClusterID: stateClusterID, Last: revision, Write: write}
	}
}

func compactedAt(revision int64) event { return func(w *stateWorld) { w.compacted = revision } }

func captureRestarts(w *stateWorld) { w.stream = nil }
func otherValues(w *stateWorld)     { w.value = "other" }
func storeIsAway(w *stateWorld)     { w.store = storagetest.Refused(w.store, errors.New("no route")) }

// startsEmpty begins another history at 13:00, which no one has accepted.
func startsEmpty(w *stateWorld) {
	otherValues(w)
	w.openLine(catalog.Line{Time: w.line.Time.Add(time.Hour), Source: catalog.LineLive, Empty: true})
}

func accepted(w *stateWorld) { w.must(w.repository().AcceptLine(w.t.Context(), w.line)) }

// signs requires signatures, and signs what is stored from now on.
func signs(w *stateWorld) {
	public, private, err := ed25519.GenerateKey(nil)
	w.must(err)

	sign := func(message []byte) []byte { return ed25519.Sign(private, message) }
	w.trust.Signers = []ed25519.PublicKey{public}
	w.trust.Key = func() (func([]byte) []byte, error) { return sign, nil }
}

func unsigned(happen event) event {
	return func(w *stateWorld) {
		settings := w.trust
		w.trust = archive.TrustSettings{}
		happen(w)
		w.trust = settings
	}
}

func allowsUnsigned(w *stateWorld) { w.trust.AllowUnsigned = true }

// withIDs replaces the names of backups in a value of --at.
func (w *stateWorld) withIDs(at string) string {
	for name, id := range w.ids {
		at = strings.ReplaceAll(at, name, id)
	}
	return at
}

// nameOf returns the name of a backup, with "+" if captured changes continue it, or else the kind of the source.
func (w *stateWorld) nameOf(s *Source) string {
	for name, id := range w.ids {
		if s.ID == id && s.Chain != nil {
			return name + "+"
		} else if s.ID == id {
			return name
		}
	}
	return s.Kind
}

// The outcomes of a request that has no point.
const (
	ambiguous  = "ambiguous"
	refused    = "refused"
	unlisted   = "unlisted"
	nothing    = "nothing to restore"
	badRequest = "bad request"
)

// outcome returns the kind of an error, or a point as "SOURCE REVISION [inexact] [broken]".
func (w *stateWorld) outcome(p Point, err error) string {
	switch {
	case errors.As(err, new(*AmbiguityError)):
		return ambiguous
	case errors.As(err, new(agents.Refusal)):
		return refused
	case errors.As(err, new(UnlistedError)):
		return unlisted
	case errors.Is(err, catalog.ErrNothingToRestore):
		return nothing
	case errors.Is(err, catalog.ErrReference):
		return badRequest
	case err != nil:
		return err.Error()
	}

	text := fmt.Sprint(w.nameOf(p.Source), " ", p.Revision)
	if !p.Exact() {
		text += " inexact"
	}
	if p.Break != (Break{}) {
		text += " broken"
	}
	return text
}
