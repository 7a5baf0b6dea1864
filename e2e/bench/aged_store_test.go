package bench

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

const (
	day = 24 * time.Hour

	agedKeys   = 1000                        // are written in turn, one in each interval
	perHour    = int64(time.Hour / interval) // revisions, and segments
	recordsFor = 90 * day                    // as expire keeps them
)

// A storeAge describes a store with regular backups, the changes between them, and their records. The next backup is
// due, so as many changes as possible follow the last one.
type storeAge struct {
	hours      int  // since the first backup
	every      int  // hours from one backup to the next
	expired    bool // what the retention gave up is deleted when it is due; otherwise it is only marked
	neighbours int  // other clusters in the bucket

	// detailedHours is the number of last hours with a segment for each interval. An earlier hour has one segment, which
	// saves the time to seal them, and matters only to commands that read it.
	detailedHours int
	// isReleased means that [command.SeventhRelease] has written the store. It joins changes only after a backup.
	isReleased bool
}

var (
	week  = storeAge{hours: 167, every: 1, detailedHours: 1}
	daily = storeAge{hours: 168, every: 24, detailedHours: 1}
	year  = storeAge{hours: 365 * 24, every: 1, expired: true, detailedHours: 1}
)

func (a storeAge) period() time.Duration { return time.Duration(a.every) * time.Hour }

// A pastWriter writes what serve would have stored, by its own clock and without etcd.
type pastWriter struct {
	storeAge
	dir        string // of the objects
	begin, end time.Time
	now        time.Time

	cluster *config.Cluster
	store   *memory.Store
	repo    *repository.Repository
	first   catalog.Manifest // of the backup of init
	base    []byte           // its database
	scratch string           // path of a file
}

// newPastWriter takes the backup of init out of the store of a site.
func newPastWriter(t testing.TB, s *agedSite, of storeAge) *pastWriter {
	t.Helper()
	w := &pastWriter{storeAge: of, dir: s.objects(), end: time.Now().UTC().Truncate(time.Second), scratch: s.newPath(t)}
	w.begin = w.end.Add(-time.Duration(of.hours) * time.Hour)
	clock := func() time.Time { return w.now }

	w.cluster = s.cluster(t)
	recipients, err := archive.ParseRecipients([]string{string(w.cluster.Recipients[0])})
	must(t, err)
	identities, err := archive.ReadIdentities(string(w.cluster.IdentityFile))
	must(t, err)
	trust := w.cluster.Trust()
	sign, err := trust.Key()
	must(t, err)
	trust.Key = func() (func([]byte) []byte, error) { return sign, nil }
	w.store = memory.New(clock)
	w.repo, err = repository.New(repository.Options{Cluster: "dcs", Recipients: recipients, Trust: trust, Now: clock,
		Stores:     []repository.Named{{Name: "main", Store: w.store}},
		Identities: func() ([]age.Identity, error) { return identities, nil }})
	must(t, err)

	manifests, err := filepath.Glob(filepath.Join(w.dir, "snapshots", "*", "*", "manifest.json"))
	must(t, err)
	text, err := os.ReadFile(manifests[0])
	must(t, err)
	w.first, err = catalog.ParseManifest(text)
	must(t, err)
	s.run(t, "export", "dcs", w.first.ID, "-f", w.scratch).Exits(t, command.ExitOK)
	w.base, err = os.ReadFile(w.scratch)
	must(t, err)
	for _, folder := range []string{"snapshots", "lines"} {
		must(t, os.RemoveAll(filepath.Join(w.dir, folder)))
	}
	removeAll(t, filepath.Join(w.dir, "runs", "*.json")) // the result of readiness stays
	return w
}

// revisionAt returns the revision at a time. Each key has been written before the first backup.
func (w *pastWriter) revisionAt(at time.Time) int64 {
	return w.first.Revision + agedKeys + int64(at.Sub(w.begin)/interval)
}

func (w *pastWriter) timeOf(revision int64) time.Time {
	return w.begin.Add(time.Duration(revision-w.revisionAt(w.begin)) * interval)
}

// agedKey returns one of the agedKeys.
func agedKey(n int64) string { return fmt.Sprintf("/app/items/%04d", n) }

// row returns the only row of a revision.
func (w *pastWriter) row(t testing.TB, revision int64) []byte {
	n := revision - w.first.Revision - 1
	value := fmt.Appendf(nil, `{"revision":%d,"token":"%x","state":"%s"}`, revision,
		sha256.Sum256(fmt.Append(nil, revision)), bytes.Repeat([]byte("running "), 25))
	row, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(agedKey(n % agedKeys)), Value: value,
		CreateRevision: w.first.Revision + 1 + n%agedKeys, ModRevision: revision, Version: 1 + n/agedKeys})
	if err != nil {
		t.Fatal(err)
	}
	return row
}

// database returns the database file at a revision, with the history of one hour.
func (w *pastWriter) database(t testing.TB, revision int64) ([]byte, dbfile.Report) {
	t.Helper()
	must(t, os.WriteFile(w.scratch, w.base, 0o600))
	f, err := os.OpenFile(w.scratch, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	rows, err := dbfile.Append(f)
	must(t, err)
	compacted := revision - perHour
	for r := max(w.first.Revision, compacted-agedKeys) + 1; r <= revision; r++ {
		must(t, rows.Add(r, w.row(t, r), false))
	}
	must(t, rows.Compact(compacted))
	must(t, rows.Close())
	report, err := dbfile.CheckInChild(t.Context(), f, dbfile.CheckOptions{})
	must(t, err)
	data, err := os.ReadFile(w.scratch)
	must(t, err)
	return data, report
}

// writeStore writes all objects behind the back of the S3 server, with the times at which they would have been stored.
func (w *pastWriter) writeStore(t testing.TB) {
	t.Helper()
	line := w.newLine(w.first.Line, "dcs", w.first.ClusterID, w.revisionAt(w.begin))
	w.now = w.begin
	must(t, w.repo.OpenLine(t.Context(), line))

	all := make([]catalog.Snapshot, w.hours/w.every)
	for i := range all {
		at := w.begin.Add(time.Duration(i) * w.period())
		all[i] = catalog.NewSnapshot(line.Line, at, w.revisionAt(at), true)
		all[i].Committed = true
	}
	stored, dropped := w.applyRetention(all)
	for _, snap := range stored {
		w.writeBackup(t, snap)
	}
	for id, at := range dropped {
		w.now = at
		mark := catalog.BackupMark{Kind: catalog.MarkExpire, Backup: id, Time: at.Add(w.cluster.Trust().DeleteAfter)}
		must(t, w.repo.PutMark(t.Context(), mark, "no rule keeps it"))
	}
	w.writeRecords(t, all)
	since := w.end.Add(-w.cluster.ChangesFor() - time.Hour)
	firstAfter := slices.IndexFunc(stored, func(s catalog.Snapshot) bool { return s.Time.After(since) })
	w.writeChanges(t, stored[max(0, firstAfter-1)].Revision)
	w.writeNeighbours(t)

	for o, err := range w.store.List(t.Context(), "", "") {
		must(t, err)
		body, err := w.store.Get(t.Context(), o.Key, 0)
		must(t, err)
		data, err := io.ReadAll(body)
		must(t, err)
		w.writeObject(t, o.Key, data, o.Modified)
	}
}

func (w *pastWriter) newLine(id, cluster, clusterID string, revision int64) catalog.Line {
	return catalog.Line{Format: catalog.Format, Line: id, Cluster: cluster, ClusterID: clusterID, Time: w.begin,
		FirstRevision: revision, RaftTerm: w.first.RaftTerm, ParentKnown: true, Reason: "first backup",
		Source: catalog.LineLive}
}

// applyRetention returns the backups that an expiry after each backup has left, and when it has marked which of them.
func (w *pastWriter) applyRetention(all []catalog.Snapshot) (stored []catalog.Snapshot, marked map[string]time.Time) {
	policy, _ := w.cluster.Policy()
	marked = map[string]time.Time{}
	start := max(1, len(all)+1-int(w.cluster.Trust().DeleteAfter/w.period())) // earlier marks would be due
	for _, d := range policy.Decide(all[start-1].Time, w.first.Line, all[:start]) {
		if d.Keep || !w.expired {
			stored = append(stored, d.Snapshot)
		}
	}
	archive.SortBackups(stored)
	for _, snap := range all[start:] {
		stored = append(stored, snap)
		for _, d := range policy.Decide(snap.Time, w.first.Line, stored) {
			if _, isMarked := marked[d.Snapshot.ID]; !d.Keep && !isMarked {
				marked[d.Snapshot.ID] = snap.Time.Add(time.Second)
			}
		}
	}
	return stored, marked
}

// isVerified reports whether the daily verification has read a backup.
func (a storeAge) isVerified(snap catalog.Snapshot) bool {
	return snap.Time.Hour()/a.every == 23/a.every
}

func (w *pastWriter) writeBackup(t testing.TB, snap catalog.Snapshot) {
	t.Helper()
	ctx := t.Context()
	data, report := w.database(t, snap.Revision)
	trailer := sha256.Sum256(data)

	m := w.first
	m.Revision, m.CompactRevision, m.HashKV = report.Revision, report.CompactRevision, catalog.HashKV(report.HashKV)
	m.Keys, m.Rows, m.Census = report.Keys, report.Rows, report.Census
	m.Proofs, m.Gaps, m.BlindGaps, m.Moments = m.Proofs[:len(m.Proofs)-1], nil, nil, nil
	for at := snap.Time.Add(-23 * w.period()); !at.After(snap.Time); at = at.Add(w.period()) {
		if at.After(w.begin) {
			m.Gaps = append(m.Gaps, [2]time.Time{at.Add(-w.period()), at})
		}
	}
	for r := m.CompactRevision; r <= m.Revision; r += int64(time.Minute / interval) {
		m.Moments = m.Moments.Add(w.timeOf(r), r)
	}

	w.now = snap.Time
	_, err := w.repo.Snapshots(ctx) // for the inventory
	must(t, err)
	snap = writeDatabase(t, w.repo, snap, m, append(data, trailer[:]...))
	if w.isVerified(snap) {
		w.now = snap.Time.Add(time.Minute)
		must(t, w.repo.Mark(ctx, snap, true))
	}
}

// writeDatabase stores a backup, and returns it.
func writeDatabase(t testing.TB, repo *repository.Repository, snap catalog.Snapshot, m catalog.Manifest,
	data []byte) catalog.Snapshot {
	t.Helper()
	ctx := t.Context()
	upload, err := repo.Begin(ctx, snap)
	must(t, err)
	_, err = upload.Data(ctx, func(context.Context) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(data)), nil
	})
	must(t, err)
	must(t, upload.Facts(ctx, snap.Revision, catalog.Facts{}))
	_, err = upload.Commit(ctx, m)
	must(t, err)
	return upload.Snapshot()
}

// writeRecords writes the routine records of 90 days, even if the first backup is younger.
func (w *pastWriter) writeRecords(t testing.TB, all []catalog.Snapshot) {
	t.Helper()
	for at := w.end.Add(-recordsFor); at.Before(w.end); at = at.Add(time.Hour) {
		record := func(kind string, after time.Duration, backup string) {
			w.now = at.Add(after)
			run := catalog.Run{ID: catalog.NewID(catalog.KindRun), Kind: kind, Outcome: "ok", Cluster: "dcs",
				Host: w.first.Host, Version: w.first.Version, Started: w.now, Ended: w.now, Snapshot: backup}
			if !at.Before(w.begin) && (kind == "backup" || kind == catalog.WatchRecords) {
				run.Seen = &catalog.Seen{ClusterID: w.first.ClusterID, Line: w.first.Line,
					Revision: w.revisionAt(w.now), RaftTerm: w.first.RaftTerm, Time: w.now}
			}
			must(t, w.repo.Record(t.Context(), run))
		}
		record(catalog.WatchRecords, 30*time.Minute, "")
		if at.Sub(w.begin)%w.period() != 0 {
			continue
		}

		var snap catalog.Snapshot
		if !at.Before(w.begin) {
			snap = all[at.Sub(w.begin)/w.period()]
		}
		record("backup", 0, snap.ID)
		record("expire", time.Second, "")
		if snap.ID != "" && w.isVerified(snap) {
			record("verify", time.Minute, snap.ID)
		}
	}
}

// writeChanges writes the changes after the revision of a backup, as one stream.
func (w *pastWriter) writeChanges(t testing.TB, revision int64) {
	t.Helper()
	changes := w.repo.Changes()
	stream := changes.NewStream(w.first.ClusterID, w.begin.Add(-time.Second))
	writer := archive.SegmentWriter{Recipients: changes.Recipients, Trust: changes.Trust, Machine: w.first.Host}
	label := func(first, last int64) archive.Label {
		return archive.Label{First: first, Last: last, Time: w.timeOf(last), Tag: "0123456789abcdef"}
	}
	writeObject := func(segments, revisionsEach int64) {
		var object []byte
		first := revision + 1
		for range segments {
			var before archive.Digest
			before.Add(w.row(t, revision))
			writer.Begin(before.Sum())
			for range revisionsEach {
				revision++
				writer.Revision(revision, w.timeOf(revision), false)
				writer.Row(w.row(t, revision), false)
			}
			segment, err := writer.End(stream, label(revision-revisionsEach+1, revision))
			must(t, err)
			object = append(object, segment...)
		}
		w.now = w.timeOf(revision)
		_, err := w.store.Put(t.Context(), "dcs/"+stream.Key(label(first, revision)), bytes.NewReader(object))
		must(t, err)
	}

	last, unjoinedHours := w.revisionAt(w.end), int64(1)
	if w.isReleased {
		unjoinedHours = int64(w.every)
	}
	for revision < last-unjoinedHours*perHour {
		if last-revision <= int64(w.detailedHours)*perHour {
			writeObject(perHour, 1)
		} else {
			writeObject(1, perHour)
		}
	}
	for revision < last {
		if revision == last-capture.JoinAfter+1 && !w.isReleased { // the next round is due after one more segment
			joiner := capture.Joiner{Repository: w.repo, Create: backup.Spool{Dir: t.TempDir(), AllowMemory: true}.Create}
			must(t, joiner.Round(t.Context(), stream))
		}
		writeObject(1, 1)
	}
}

// writeNeighbours writes other clusters with one backup each, under names that begin like the name dcs.
func (w *pastWriter) writeNeighbours(t testing.TB) {
	t.Helper()
	w.now = w.end.Add(-time.Minute)
	for i := range w.neighbours {
		o := w.repo.Options()
		o.Cluster = fmt.Sprint("dcs", i)
		repo, err := repository.New(o)
		must(t, err)

		m := w.first
		m.ClusterID, m.Host, m.Config, m.Proofs = fmt.Sprintf("%016x", i+1), o.Cluster, nil, m.Proofs[:len(m.Proofs)-1]
		m.Members = []catalog.Member{{ID: m.ClusterID, Name: o.Cluster, PeerURLs: []string{fmt.Sprint("http://127.0.1.",
			i+1, ":2380")}}}
		line := w.newLine(catalog.NewID(catalog.KindLine), o.Cluster, m.ClusterID, m.Revision)
		must(t, repo.OpenLine(t.Context(), line))
		writeDatabase(t, repo, catalog.NewSnapshot(line.Line, w.now, m.Revision, true), m, w.base)
	}
}

func (w *pastWriter) writeObject(t testing.TB, key string, data []byte, modified time.Time) {
	t.Helper()
	path := filepath.Join(filepath.Dir(w.dir), key)
	must(t, os.MkdirAll(filepath.Dir(path), 0o700))
	must(t, os.WriteFile(path, data, 0o600))
	must(t, os.Chtimes(path, modified, modified))
}
