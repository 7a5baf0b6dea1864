package datadir

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// decisionFormat is the version of the stored form of a [Decision]. A program refuses a higher one.
const decisionFormat = 1

// The file of a decision is a zip archive, whose checksums show a damaged or incomplete copy. These are its entries.
const (
	decisionEntry = "decision.json"
	databaseEntry = "db"
)

// The limits of a decision, beside disk.MaxFile for its text. A value needs far more memory than its text when it is
// decoded. A real decision has one value for each lease, and a few addresses for each member.
const (
	mostValues    = 1_000_000
	mostLevels    = 32
	mostMembers   = 1000
	mostAddresses = 10_000
)

// A Decision has all that the hosts of a restore must agree on. Its plan can contain secrets of agents.
type Decision struct {
	Format  int          `json:"format"`
	Plan    restore.Plan `json:"plan"`
	Clients clients      `json:"clients"`
	// Stopped are the addresses of the old and the new members.
	Stopped []address `json:"stopped"`
	// Member is set in the copy that a data dir has. That copy has no database.
	Member string `json:"member,omitempty"`
}

// Name returns the name that the first call gives to the file of the decision.
func (d Decision) Name() string { return d.Plan.Cluster + "-" + d.Plan.Run + ".restore" }

// save writes the decision to a new file that only this user can read. The file has a name only when it is complete.
// database can be nil.
func (d Decision) save(ctx context.Context, path string, database io.Reader) (err error) {
	f, err := disk.CreatePending(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()

	archive := zip.NewWriter(f)
	entry, err := archive.Create(decisionEntry)
	if err != nil {
		return err
	}
	if err := json.NewEncoder(entry).Encode(d); err != nil {
		return err
	}

	if database != nil {
		entry, err := archive.CreateHeader(&zip.FileHeader{Name: databaseEntry, Method: zip.Store})
		if err != nil {
			return err
		}
		if _, err := io.Copy(entry, database); err != nil {
			return err
		}
	}

	if err := errors.Join(archive.Close(), f.Sync(), context.Cause(ctx)); err != nil {
		return err
	}
	if err := f.Publish(path); err != nil {
		return err
	}
	return disk.Sync(filepath.Dir(path))
}

// A DecisionFile is an open file with a decision.
type DecisionFile struct {
	Decision
	path    string
	archive *zip.ReadCloser
}

// OpenDecision reads the decision in a file. The caller closes the file.
func OpenDecision(path string) (*DecisionFile, error) {
	archive, err := zip.OpenReader(path)
	if _, isOfSystem := errors.AsType[*os.PathError](err); isOfSystem {
		return nil, err
	}
	if err != nil {
		return nil, explainDamage(path, err)
	}

	f := &DecisionFile{path: path, archive: archive}
	if err := f.readDecision(); err != nil {
		return nil, errors.Join(err, archive.Close())
	}
	return f, nil
}

func (f *DecisionFile) readDecision() error {
	if err := f.checkSizes(); err != nil {
		return err
	}
	entry, err := f.archive.Open(decisionEntry)
	if err != nil {
		return explainDamage(f.path, err)
	}
	defer entry.Close()
	text, err := io.ReadAll(io.LimitReader(entry, disk.MaxFile))
	if err != nil {
		return explainDamage(f.path, err)
	}

	if err := checkCounts(text); err != nil {
		return explainDamage(f.path, err)
	}

	err = json.Unmarshal(text, &f.Decision)
	switch {
	case f.Format > decisionFormat:
		return fmt.Errorf("%s is from a newer requorum (format %d): use that version on every host", f.path, f.Format)
	case err != nil:
		return explainDamage(f.path, err)
	case f.Plan.Prepared == nil || len(f.Plan.Members) == 0:
		return explainDamage(f.path, errors.New("it has no plan"))
	}
	return nil
}

// checkSizes refuses an archive that expands. The database is stored without compression, so it fits into the file.
// Package zip returns no more bytes than an entry declares.
func (f *DecisionFile) checkSizes() error {
	info, err := os.Stat(f.path)
	if err != nil {
		return err
	}
	for _, entry := range f.archive.File {
		limit := info.Size()
		if entry.Name == decisionEntry {
			limit = disk.MaxFile
		}
		if entry.UncompressedSize64 > uint64(limit) {
			return explainDamage(f.path, fmt.Errorf("%.40q expands to %d bytes, more than the limit of %s",
				entry.Name, entry.UncompressedSize64, catalog.Size(limit)))
		}
	}
	return nil
}

// checkCounts refuses the text of a decision that has too many values, without the memory that they would need.
func checkCounts(text []byte) error {
	if catalog.IsOversized(text, mostValues, mostLevels) {
		return fmt.Errorf("it has more than the limit of %d values or %d levels", mostValues, mostLevels)
	}

	var lists struct {
		Plan    struct{ Members []struct{} }
		Stopped []struct{}
	}
	_ = json.Unmarshal(text, &lists) // the caller decodes the text again, and reports its errors
	if len(lists.Plan.Members) > mostMembers || len(lists.Stopped) > mostAddresses {
		return fmt.Errorf("it has more than the limit of %d members or %d addresses", mostMembers, mostAddresses)
	}
	return nil
}

// openDatabase returns the database of the decision. Its last read fails if the file is damaged.
func (f *DecisionFile) openDatabase() (io.ReadCloser, error) {
	database, err := f.archive.Open(databaseEntry)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%s has no database, because it is from a data dir or its restore is finished: use the "+
			"file of the first call", f.path)
	case err != nil:
		return nil, explainDamage(f.path, err)
	}
	return database, nil
}

// Path returns the path by which the file was opened.
func (f *DecisionFile) Path() string { return f.path }

// IsReceipt reports whether the file is the copy that a data dir has.
func (f *DecisionFile) IsReceipt() bool { return f.Member != "" }

// Remove deletes the file. For a link, that is also the file to which it leads.
func (f *DecisionFile) Remove() error {
	target, err := filepath.EvalSymlinks(f.path)
	if err != nil {
		return err
	}
	if err := os.Remove(target); err != nil {
		return err
	}
	if err := os.Remove(f.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// RemoveDatabase leaves only the decision in the file, which is enough for [Finish]. If it fails half-way, each data
// dir still has the decision.
func (f *DecisionFile) RemoveDatabase(ctx context.Context) error {
	if err := f.Remove(); err != nil {
		return err
	}
	return f.save(ctx, f.path, nil)
}

// Close closes the file.
func (f *DecisionFile) Close() error { return f.archive.Close() }

func explainDamage(path string, err error) error {
	return fmt.Errorf("%s is damaged, incomplete, or no file of restore --data-dir (%w): copy it again", path, err)
}
