package history

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// The kinds of sources that this package builds. Plans of restores store these names. A restore adds members' disks.
const (
	KindStore   = "store"   // a backup, perhaps with the captured changes after it
	KindFile    = "file"    // a snapshot, the copy of a data dir or a key list, see [dbfile.UserFile]
	KindCluster = "cluster" // the running cluster
	KindChanges = "changes" // captured changes without a backup, which are a history and no state
)

// A Source is a place from which an etcd database can be read.
type Source struct {
	Kind      string
	ID        string // of the backup; the path of the file; the name of the member
	ClusterID string // etcd's, in 16 hexadecimal digits; empty if unknown
	Line      string // the history that the database belongs to; empty if unknown
	Last      int64  // the newest revision; a lower limit until the source is opened, except for a backup
	Size      int64  // in bytes; 0 if unknown

	Backup   catalog.Snapshot   // with KindStore
	Manifest *catalog.Manifest  // with KindStore: what the database must contain
	Chain    *archive.Chain     // the captured changes up to Last, which Manifest does not describe; or nil
	Branch   string             // which of several histories Chain is, or ""; see [archive.Chain.Branch]
	Member   *etcd.MemberStatus // with KindCluster
	Split    string             // with KindCluster: a note if the members have different data, or ""
	Follows  *catalog.Manifest  // a backup for [dbfile.Report.CompareHistory], or nil

	Extracted dbfile.Extracted // with KindFile, once it is open

	// Write writes the database to the empty file dst, and reports the bytes that it adds. A backup does not need it.
	Write func(ctx context.Context, dst *os.File, progress func(int64)) error
	// NamesDamage means that an error of Write about a damaged database says whose database it is.
	NamesDamage bool

	backups   Fetcher
	warned    bool              // see [Finder.warnUnsigned]
	compacted int64             // known for a backup, and for a source that is open
	opened    *Database         // see [Finder.Open]
	receipts  []archive.Receipt // of an open Chain: the first of each second
}

// A Fetcher writes the database of a backup to a file, as [repository.Repository.FetchHashed] does.
type Fetcher interface {
	FetchHashed(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest, dst *os.File,
		newHash func() repository.Hash, progress func(n int64)) error
}

// StoredSource returns a backup as a source.
func StoredSource(backups Fetcher, snap catalog.Snapshot, m catalog.Manifest) *Source {
	return &Source{Kind: KindStore, ID: snap.ID, ClusterID: m.ClusterID, Line: snap.Line, Last: snap.Revision,
		Size: m.Data.Bytes, Backup: snap, Manifest: &m, backups: backups, compacted: m.CompactRevision}
}

// FileSource returns a snapshot or the copy of a data dir as a source. size comes from [dbfile.UserFile.Stat], or 0.
func FileSource(path string, size int64) *Source {
	return UserFileSource(dbfile.UserFile{Path: path}, size)
}

// UserFileSource is like [FileSource], and can accept a key list.
func UserFileSource(file dbfile.UserFile, size int64) *Source {
	s := &Source{Kind: KindFile, ID: file.Path, Size: size}
	s.Write = func(ctx context.Context, dst *os.File, progress func(int64)) (err error) {
		s.Extracted, err = file.Extract(ctx, dst, progress)
		return err
	}
	return s
}

// RunningSource returns the running cluster as a source: the member that a backup would choose. It is read as a
// snapshot, because a watch that catches up blocks the writes of the cluster.
func RunningSource(ctx context.Context, connect func() (*etcd.Client, error)) (*Source, error) {
	c, err := connect()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	all, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	usable, rejected := etcd.Choose(all)
	if len(usable) == 0 {
		return nil, &etcd.Unusable{Rejected: rejected}
	}
	difference := c.CompareData(ctx, all)
	m, split := difference.Agreeing(usable)[0], ""
	if difference.What != "" || etcd.MixedClusters(all) != "" {
		split = "the members have different data, and only " + m.Label() + " was compared"
	}
	write := func(ctx context.Context, dst *os.File, progress func(int64)) error {
		return WriteSnapshot(ctx, connect, m.Endpoint, dst, progress)
	}
	return &Source{Kind: KindCluster, ID: m.Label(), ClusterID: etcd.HexID(m.ClusterID), Last: m.Revision,
		Size: m.DBSize, Member: &m, Split: split, Write: write}, nil
}

// WriteSnapshot writes the database of the running member at an endpoint to dst.
func WriteSnapshot(ctx context.Context, connect func() (*etcd.Client, error), endpoint string, dst io.Writer,
	progress func(int64)) error {
	c, err := connect()
	if err != nil {
		return err
	}
	defer c.Close()
	stream, err := c.Snapshot(ctx, endpoint, time.Minute)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(dst, copySize)
	return errors.Join(copyTo(ctx, buffered, stream, progress), buffered.Flush(), stream.Close())
}

const copySize = 256 << 10

// copyTo copies until src or ctx ends.
func copyTo(ctx context.Context, dst io.Writer, src io.Reader, progress func(int64)) error {
	for ctx.Err() == nil {
		n, err := io.CopyN(dst, src, 16*copySize)
		if progress(n); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
	}
	return context.Cause(ctx)
}

// Report describes the database of a source that [Finder.Open] has opened.
func (s *Source) Report() dbfile.Report { return s.opened.Whole }

// Partial reports whether the source is a safety copy with only some keys. See [catalog.Manifest.Partial].
func (s *Source) Partial() bool { return s.Manifest != nil && s.Manifest.Partial }

// RefusePartial returns the error for a partial source where the state of a whole cluster is needed.
func (s *Source) RefusePartial() error {
	return badRef("backup %s has only the keys that one command changed: put them back with restore-keys --undo %[1]s, "+
		"or objects of Kubernetes with kube undelete --undo %[1]s", s.ID)
}

// contains reports whether the source is known to contain the state at a revision.
func (s *Source) contains(revision int64) bool {
	return revision >= max(1, s.compacted) && revision <= s.Last && s.Kind != KindChanges
}

// String describes the source for a person.
func (s *Source) String() string {
	switch s.Kind {
	case KindStore:
		text := fmt.Sprintf("backup %s of %s", s.ID, s.Backup.Time.Format(time.RFC3339))
		if s.Chain != nil {
			text += " with its captured changes"
		}
		return text
	case KindChanges:
		return "the captured changes"
	case KindCluster:
		return "the running cluster"
	}
	return s.Kind + " " + s.ID
}
