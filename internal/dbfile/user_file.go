package dbfile

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// The code in user_file*.go turns what a user has after a disaster into a database. It never writes to the original.

// A UserFile is the path of a snapshot, of the copy of a data dir, or of a key list. Each can be packed as for
// [OpenSnapshotFile]. A key list is the JSON of "etcdctl get -w json" or of "requorum get -o json".
type UserFile struct {
	Path           string
	AcceptsKeyList bool // otherwise a key list is [ErrKeyList]
}

// An Extracted describes the database that [UserFile.Extract] has written.
type Extracted struct {
	// IsKeyList means that the database has only some keys of a cluster, and no history, members or users.
	IsKeyList bool
	Note      string // for the user: what was added to the database, or what it lacks; can be empty
}

// Stat returns the size of the file, and when it was last written. For a data dir, the size counts only its database,
// and the time includes its raft log.
func (u UserFile) Stat() (size int64, modified time.Time, err error) {
	info, err := os.Stat(u.Path)
	switch {
	case err != nil:
		return 0, modified, err
	case !info.IsDir():
		return info.Size(), info.ModTime(), nil
	}
	dir, err := findDataDir(u.Path)
	if err != nil {
		return 0, modified, err
	}
	return dir.stat()
}

// IsKeyList reports whether the file begins as a key list. It does not read a pipe, and leaves errors to Extract.
func (u UserFile) IsKeyList() bool {
	if info, err := os.Stat(u.Path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	f, err := os.Open(u.Path)
	if err != nil {
		return false
	}
	defer f.Close()

	content, err := decompress(bufio.NewReader(f))
	if err != nil {
		return false
	}
	defer content.Close()
	return unpackedFile{Reader: bufio.NewReader(content)}.isJSON()
}

// Extract writes the database to the empty file dst, which the caller then checks. A data dir gets the writes that are
// only in its raft log. The directory of dst is the spool: all other files are written below it, and are removed.
func (u UserFile) Extract(ctx context.Context, dst *os.File, progress func(int64)) (Extracted, error) {
	x := &extraction{dst: dst, progress: progress}
	defer x.close()

	if info, err := os.Stat(u.Path); err != nil || !info.IsDir() {
		return x.fromFile(ctx, u)
	}
	dir, err := findDataDir(u.Path)
	if err != nil {
		return Extracted{}, err
	}
	if _, err := x.fromFile(ctx, UserFile{Path: dir.db}); err != nil {
		return Extracted{}, fmt.Errorf("%s: %w", dir.db, err)
	}
	return x.addLog(ctx, dir.wal)
}

// An extraction is one call of [UserFile.Extract].
type extraction struct {
	dst      *os.File
	progress func(int64)

	workDir       string // empty until it is needed
	removeWorkDir func()
}

func (x *extraction) close() {
	if x.workDir != "" {
		x.removeWorkDir()
	}
}

func (x *extraction) spool() string { return disk.NearestExisting(filepath.Dir(x.dst.Name())) }

// makeDir returns a private directory in the spool with this name.
func (x *extraction) makeDir(name string) (dir string, err error) {
	if x.workDir == "" {
		if x.workDir, x.removeWorkDir, err = NewTrialDir(x.spool()); err != nil {
			return "", err
		}
	}
	dir = filepath.Join(x.workDir, name)
	return dir, os.MkdirAll(dir, 0o700)
}

// requireRoom returns an error if the spool is known to have too little space for more bytes.
func (x *extraction) requireRoom(size int64) error {
	if free, err := disk.Free(x.spool()); err == nil && free < disk.WithReserve(size) {
		return fmt.Errorf("%s has %s free, but the unpacked database needs %s, including a reserve: free some space, "+
			"or set spool_dir to another disk", x.spool(), catalog.Size(free), catalog.Size(disk.WithReserve(size)))
	}
	return nil
}

// fromFile extracts all but a directory.
func (x *extraction) fromFile(ctx context.Context, u UserFile) (Extracted, error) {
	f, err := os.Open(u.Path)
	if err != nil {
		return Extracted{}, err
	}
	defer f.Close()

	var walDir string
	walk := &archiveWalk{saveSegment: func(name string, size int64, content io.Reader) (err error) {
		if walDir, err = x.makeDir("wal"); err != nil {
			return err
		}
		return x.save(ctx, filepath.Join(walDir, name), size, content)
	}}
	content, err := unpack(f, walk)
	if err != nil {
		return Extracted{}, err
	}
	if content.isJSON() {
		defer content.Close()
		if !u.AcceptsKeyList {
			return Extracted{}, ErrKeyList
		}
		return writeKeyList(ctx, x.dst, content, x.requireRoom)
	}

	switch err := x.copyDatabase(ctx, content); {
	case err != nil || !walk.isDataDir():
		return Extracted{}, err
	case !walk.hasLog():
		return x.addLog(ctx, "")
	}
	return x.addLog(ctx, walDir)
}

// copyDatabase copies the database in the content to dst, and closes the content.
func (x *extraction) copyDatabase(ctx context.Context, content unpackedFile) error {
	db, err := content.openDatabase()
	if err != nil {
		return err
	}
	defer db.Close()
	if db.IsPacked { // the caller knows only the size of the file
		if err := x.requireRoom(db.MaxSize); err != nil {
			return err
		}
	}
	return copyInto(ctx, x.dst, db, x.progress)
}

// save writes content of a size to a new file.
func (x *extraction) save(ctx context.Context, path string, size int64, content io.Reader) error {
	if err := x.requireRoom(size); err != nil {
		return err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, disk.NewContextReader(ctx, content))
	return errors.Join(err, f.Close())
}
