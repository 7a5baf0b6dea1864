package dbfile

import (
	"archive/tar"
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/requorum/requorum/storage/catalog"
)

// maxSkipped is how much of other files may come before the database in a tar archive, which has no index. Scripts add
// certificates and manifests. An archive with more is probably no backup of etcd, and can take minutes to unpack.
const maxSkipped = 64 << 20

var errNoDatabase = &CheckError{Stage: StageStructure,
	Err: errors.New("no file in the archive is a bbolt database, as a snapshot of etcd is")}

func twoDatabases(first, second string) error {
	return fmt.Errorf("the archive has several databases, such as %q and %q: unpack it, and name the snapshot",
		first, second)
}

// isOtherFile reports whether an error of [checkStart] means that the file could be read, and is no database.
func isOtherFile(err error) bool { return errors.As(err, new(*CheckError)) }

// openZip opens the only database in a zip archive.
func openZip(f *os.File, size int64) (io.ReadCloser, error) {
	archive, err := zip.NewReader(f, size)
	if err != nil {
		return nil, fmt.Errorf("read the zip archive: %w", err)
	}
	var found *zip.File
	for _, entry := range archive.File {
		switch err := checkZipEntry(entry); {
		case isOtherFile(err):
		case err != nil:
			return nil, fmt.Errorf("read %q in the zip archive: %w", entry.Name, err)
		case found != nil:
			return nil, twoDatabases(found.Name, entry.Name)
		default:
			found = entry
		}
	}
	if found == nil {
		return nil, errNoDatabase
	}
	return found.Open()
}

// checkZipEntry returns an error unless an entry begins as a database.
func checkZipEntry(entry *zip.File) error {
	if entry.Flags&1 != 0 {
		return errors.New("it has a password: unpack it, and name the snapshot")
	}
	r, err := entry.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	_, err = checkStart(r)
	return err
}

// openTar opens the first database in a tar archive. If another one follows, the end of the first is an error.
func openTar(content io.Reader) (*databaseStream, error) {
	archive := tar.NewReader(content)
	for skipped := int64(0); skipped <= maxSkipped; {
		entry, db, err := nextInTar(archive)
		switch {
		case err == io.EOF:
			return nil, errNoDatabase
		case err != nil:
			return nil, err
		case db != nil:
			return &databaseStream{io.MultiReader(db, tarRest{archive, entry.Name}), db.size}, nil
		}
		skipped += entry.Size + 512 // with its header
	}
	return nil, fmt.Errorf("the first %s of the tar archive have no snapshot: unpack it, and name the snapshot",
		catalog.Size(maxSkipped))
}

// nextInTar returns the next entry of an archive, and its content if that is a database. The last error is io.EOF.
func nextInTar(archive *tar.Reader) (entry *tar.Header, db *databaseStream, err error) {
	if entry, err = archive.Next(); err == nil {
		db, err = checkStart(archive)
	}
	switch {
	case err == nil, isOtherFile(err):
		return entry, db, nil
	case err == io.EOF:
		return nil, nil, err
	}
	return nil, nil, fmt.Errorf("read the tar archive: %w", err)
}

// tarRest is what follows the first database of an archive. It has no bytes, and an error if it has a database.
type tarRest struct {
	archive *tar.Reader
	first   string
}

func (r tarRest) Read([]byte) (int, error) {
	for {
		entry, db, err := nextInTar(r.archive)
		if err != nil {
			return 0, err
		}
		if db != nil {
			return 0, twoDatabases(r.first, entry.Name)
		}
	}
}
