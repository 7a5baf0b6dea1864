package dbfile

import (
	"archive/tar"
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"github.com/requorum/requorum/storage/catalog"
)

const zipMagic = "PK\x03\x04"

// The limits of an archive.
const (
	// maxSkipped is how much of other files may come before the database in a tar archive, which has no index. Scripts
	// add certificates and manifests. An archive with more is probably no backup of etcd, and can take minutes to unpack.
	maxSkipped = 64 << 20
	// maxMemberBytes and maxMemberFiles limit the files that etcd keeps beside its database. By default, these are five
	// segments of 64 MB, and five small snapshots of raft.
	maxMemberBytes = 16 << 30
	maxMemberFiles = 10_000
)

var (
	// segmentName matches the files of a raft log, also those that etcd has repaired.
	segmentName = regexp.MustCompile(`^[0-9a-f]{16}-[0-9a-f]{16}\.wal(\.broken)?$`)
	// leftoverPath matches etcd's other files beside a database. Some are databases, but never the current one.
	leftoverPath = regexp.MustCompile(
		`(^|/)(wal/\d+\.tmp|snap/(db\.tmp[.\d]*|tmp\d+|[0-9a-f]{16}(\.snap\.db|-[0-9a-f]{16}\.snap)))$`)
)

var errNoDatabase = &CheckError{Stage: StageStructure,
	Err: errors.New("no file in the archive is a bbolt database, as a snapshot of etcd is")}

// An archiveWalk finds the only database and the only raft log among the entries of an archive.
type archiveWalk struct {
	// saveSegment, if set, gets each file of the raft log. name matches segmentName, so it cannot leave a directory.
	saveSegment func(name string, size int64, content io.Reader) error

	dbPath, logDir string // in the archive; empty until they are found

	skipped     int64 // bytes that count for maxSkipped
	memberBytes int64
	memberFiles int
}

// isDataDir reports whether the database belongs to a data dir, and is not a snapshot.
func (w *archiveWalk) isDataDir() bool { return strings.HasSuffix("/"+w.dbPath, "/snap/db") }

// hasLog reports whether the raft log lies beside the database, as in a data dir.
func (w *archiveWalk) hasLog() bool {
	return w.isDataDir() && w.logDir == path.Join(w.dbPath, "../../wal")
}

// visit reads the beginning of an entry, and returns its whole content if that is the database.
func (w *archiveWalk) visit(name string, info fs.FileInfo, content io.Reader) (*databaseStream, error) {
	const headerSize = 512
	name = path.Clean(strings.ReplaceAll(name, `\`, "/")) // as some programs of Windows write it
	if info.Mode().IsRegular() && (segmentName.MatchString(path.Base(name)) || leftoverPath.MatchString(name)) {
		return nil, w.visitMemberFile(name, info.Size(), content)
	}

	db, err := checkStart(content)
	switch {
	case errors.As(err, new(*CheckError)): // it could be read, and is no database
		w.skipped += min(info.Size(), maxSkipped) + headerSize
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("read %q in the archive: %w", name, err)
	case w.dbPath != "":
		return nil, fmt.Errorf("the archive has several databases, such as %q and %q: unpack it, and name one snapshot "+
			"or data dir", w.dbPath, name)
	}
	w.dbPath = name
	return db, nil
}

// visitMemberFile counts a file that etcd keeps beside its database, and saves it if it belongs to the raft log.
func (w *archiveWalk) visitMemberFile(name string, size int64, content io.Reader) error {
	if size < 0 || size > maxMemberBytes-w.memberBytes || w.memberFiles == maxMemberFiles {
		return fmt.Errorf("the archive has over %s or %d files in wal and snap: if you trust it, unpack it, and name "+
			"the data dir", catalog.Size(maxMemberBytes), maxMemberFiles)
	}
	w.memberBytes += size
	w.memberFiles++

	dir, base := path.Dir(name), path.Base(name)
	switch {
	case w.saveSegment == nil || !segmentName.MatchString(base):
		return nil
	case w.logDir != "" && w.logDir != dir:
		return fmt.Errorf("the archive has several raft logs, such as %q and %q: unpack it, and name one data dir",
			w.logDir, dir)
	}
	w.logDir = dir
	if err := w.saveSegment(base, size, content); err != nil {
		return fmt.Errorf("unpack %q: %w", name, err)
	}
	return nil
}

// openZip visits all entries of a zip archive, and opens its database.
func (w *archiveWalk) openZip(f io.ReaderAt, size int64) (io.ReadCloser, error) {
	archive, err := zip.NewReader(f, size)
	if err != nil {
		return nil, fmt.Errorf("read the zip archive: %w", err)
	}
	var found *zip.File
	for _, entry := range archive.File {
		isDatabase, err := w.visitZipEntry(entry)
		if err != nil {
			return nil, err
		}
		if isDatabase {
			found = entry
		}
	}
	if found == nil {
		return nil, errNoDatabase
	}
	return found.Open()
}

func (w *archiveWalk) visitZipEntry(entry *zip.File) (isDatabase bool, _ error) {
	if entry.Flags&1 != 0 {
		return false, fmt.Errorf("%q in the zip archive has a password: unpack it, and name the snapshot", entry.Name)
	}
	content, err := entry.Open()
	if err != nil {
		return false, fmt.Errorf("read %q in the zip archive: %w", entry.Name, err)
	}
	defer content.Close()
	db, err := w.visit(entry.Name, entry.FileInfo(), content)
	return db != nil, err
}

// openTar opens the database in a tar archive. The later entries are visited when the database has been read.
func (w *archiveWalk) openTar(content io.Reader) (*databaseStream, error) {
	archive := tar.NewReader(content)
	for w.skipped <= maxSkipped {
		switch db, err := w.visitNext(archive); {
		case err == io.EOF:
			return nil, errNoDatabase
		case err != nil:
			return nil, err
		case db != nil:
			return &databaseStream{io.MultiReader(db, tarRest{w, archive}), db.size}, nil
		}
	}
	return nil, fmt.Errorf("the first %s of the tar archive have no snapshot: unpack it, and name the snapshot",
		catalog.Size(maxSkipped))
}

// visitNext visits the next entry of a tar archive. The last error is io.EOF.
func (w *archiveWalk) visitNext(archive *tar.Reader) (*databaseStream, error) {
	entry, err := archive.Next()
	switch {
	case err == io.EOF:
		return nil, err
	case err != nil:
		return nil, fmt.Errorf("read the tar archive: %w", err)
	}
	return w.visit(entry.Name, entry.FileInfo(), archive)
}

// tarRest is what follows the database in an archive. It has no bytes, but can have an error.
type tarRest struct {
	walk    *archiveWalk
	archive *tar.Reader
}

func (r tarRest) Read([]byte) (int, error) {
	for {
		if _, err := r.walk.visitNext(r.archive); err != nil {
			return 0, err
		}
	}
}
