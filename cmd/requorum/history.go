package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// past reads past states of a cluster from its backups.
type past struct {
	*target
	repo    *repository.Repository
	backups *history.Backups
	files   map[string]*os.File // fetched databases, by the ID of the backup
}

// openPast lists the backups. The caller must close the result.
func (t *target) openPast(ctx context.Context) (*past, error) {
	repo, err := t.repository(ctx)
	if err != nil {
		return nil, err
	}
	backups, warning, err := history.Load(ctx, repo, now())
	if err != nil {
		return nil, err
	}
	if warning != nil {
		t.printNote("warning: not all backups are known: %v", warning)
	}
	return &past{target: t, repo: repo, backups: backups, files: make(map[string]*os.File)}, nil
}

func (p *past) close() {
	for _, f := range p.files {
		_ = f.Close() // it was only read, and has no name
	}
}

// find returns the state that a person named with at. Empty means the newest backup.
func (p *past) find(ctx context.Context, at string) (history.Point, error) {
	if at == "" {
		at = "latest"
	}
	ref, err := p.backupRef(at)
	if err != nil {
		return history.Point{}, err
	}
	point, err := p.backups.Find(ctx, ref)
	if errors.Is(err, catalog.ErrNothingToRestore) {
		err = notInBackups{p.addOtherClusters(ctx, err)}
	}
	return point, err
}

// notInBackups is the error of a command that reads backups and restores nothing.
type notInBackups struct{ error }

func (e notInBackups) Unwrap() error { return e.error }

// describe returns a point in words.
func describe(p history.Point) string {
	text := fmt.Sprintf("revision %d, from backup %s of %s", p.Revision, p.Backup.ID,
		p.Backup.Time.Format(time.RFC3339))
	if p.Note != "" {
		text += " (" + p.Note + ")"
	}
	return text
}

// database returns the database of a backup. Its checksums are right, but its pages were not checked.
func (p *past) database(ctx context.Context, snap catalog.Snapshot, m catalog.Manifest) (*os.File, error) {
	if f := p.files[snap.ID]; f != nil {
		return f, nil
	}
	f, err := p.spool().Create(m.Data.Bytes)
	if err != nil {
		return nil, err
	}
	p.reporter.Start(backup.StageFetch, m.Data.Bytes)
	err = p.repo.Fetch(ctx, snap, m, f, func(n int64) { p.reporter.Advance(backup.StageFetch, n) })
	p.reporter.Close()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	p.files[snap.ID] = f
	return f, nil
}

// keys returns the keys of a range at a point.
func (p *past) keys(ctx context.Context, point history.Point, keys dbfile.KeyRange) (iter.Seq2[history.Key, error],
	error) {
	f, err := p.database(ctx, point.Backup, point.Manifest)
	if err != nil {
		return nil, err
	}
	versions := dbfile.ReadState(ctx, f, point.Revision, dbfile.HistoryOptions{Keys: keys})
	return history.InBackup(versions, f), nil
}

// lastChange returns the last change up to a point, or a zero Version if the history in the backup has no change.
func (p *past) lastChange(ctx context.Context, point history.Point, keys dbfile.KeyRange) (last dbfile.Version,
	err error) {
	first := max(1, point.Manifest.CompactRevision+1)
	if first > point.Revision {
		return last, nil
	}
	f, err := p.database(ctx, point.Backup, point.Manifest)
	if err != nil {
		return last, err
	}
	for v, err := range dbfile.ReadHistory(ctx, f, first, point.Revision, dbfile.HistoryOptions{Keys: keys}) {
		if err != nil {
			return last, err
		}
		last = v
	}
	return last, nil
}

// beforeChange returns the state before the last change of a key.
func (p *past) beforeChange(ctx context.Context, key string) (history.Point, error) {
	revision, err := p.revisionBefore(ctx, key)
	if err != nil {
		return history.Point{}, err
	}
	return p.find(ctx, fmt.Sprint(revision))
}

// revisionBefore returns the revision before the last change of a key. If the key was deleted after the newest backup,
// this revision is unknown, and revisionBefore returns that of the backup.
func (p *past) revisionBefore(ctx context.Context, key string) (int64, error) {
	newest, err := p.find(ctx, "")
	if err != nil {
		return 0, err
	}
	last, err := p.lastChange(ctx, newest, dbfile.OneKey(key))
	if err != nil {
		return 0, err
	}
	if last.ModRevision == 0 { // a key that exists has the revision of its last change, even if that is compacted
		keys, err := p.keys(ctx, newest, dbfile.OneKey(key))
		if err != nil {
			return 0, err
		}
		for k, err := range keys {
			if err != nil {
				return 0, err
			}
			last = k.Version
		}
	}
	running, err := p.runningVersion(ctx, key)
	switch {
	case err != nil:
		p.printNote("changes since backup %s of %s are unknown: %v", newest.Backup.ID,
			newest.Backup.Time.Format(time.RFC3339), err)
	case running.ModRevision > newest.Revision:
		p.printNote("%s was changed at revision %d, after the newest backup: %s", printable(key), running.ModRevision,
			p.backupAdvice())
		return running.ModRevision - 1, nil
	case running.ModRevision == 0 && last.ModRevision != 0 && !last.Deleted:
		p.printNote("%s was deleted after the newest backup: %s", printable(key), p.backupAdvice())
		return newest.Revision, nil
	}
	if last.ModRevision == 0 {
		return 0, fmt.Errorf("%w: there is no key %s in backup %s, nor a change of it since revision %d; "+
			"name a revision with --at", catalog.ErrNothingToRestore, printable(key), newest.Backup.ID,
			max(1, newest.Manifest.CompactRevision))
	}
	change := "changed"
	if last.Deleted {
		change = "deleted"
	}
	p.printNote("%s was %s at revision %d", printable(key), change, last.ModRevision)
	return last.ModRevision - 1, nil
}

// backupAdvice returns how to reach the revisions after the newest backup.
func (p *past) backupAdvice() string {
	return fmt.Sprintf("to lose nothing that was written before that, first run: requorum backup %s", p.cluster.Name)
}

// runningVersion returns the version of a key in the running cluster. ModRevision is 0 if the key does not exist.
func (p *past) runningVersion(ctx context.Context, key string) (v dbfile.Version, err error) {
	client, err := p.dial()
	if err != nil {
		return v, err
	}
	defer client.Close()
	_, keys, err := runningKeys(ctx, client, dbfile.OneKey(key))
	if err != nil {
		return v, err
	}
	for k, err := range keys {
		if err != nil {
			return v, err
		}
		v = k.Version
	}
	return v, nil
}

// textOrBinary returns b as text if it is UTF-8, because JSON cannot contain other bytes.
func textOrBinary(b []byte) (text string, binary []byte) {
	if utf8.Valid(b) {
		return string(b), nil
	}
	return "", b
}

// keyJSON is a version of a key in JSON.
type keyJSON struct {
	Key            string  `json:"key,omitempty"`
	KeyBase64      []byte  `json:"key_base64,omitempty"` // if the key is not UTF-8
	CreateRevision int64   `json:"create_revision,omitempty"`
	ModRevision    int64   `json:"mod_revision"`
	Version        int64   `json:"version,omitempty"`
	Lease          string  `json:"lease,omitempty"` // hexadecimal
	Size           int64   `json:"size"`            // of the value, in bytes
	Value          *string `json:"value,omitempty"`
	ValueBase64    []byte  `json:"value_base64,omitempty"` // if the value is not UTF-8
	Uncertain      bool    `json:"uncertain,omitempty"`    // see [history.Key]
}

func newKeyJSON(v dbfile.Version) keyJSON {
	out := keyJSON{CreateRevision: v.CreateRevision, ModRevision: v.ModRevision, Version: v.Version, Size: v.ValueSize}
	out.Key, out.KeyBase64 = textOrBinary([]byte(v.Key))
	if v.Lease != 0 {
		out.Lease = fmt.Sprintf("%x", v.Lease)
	}
	return out
}

func (k *keyJSON) setValue(value []byte) {
	text, binary := textOrBinary(value)
	if k.ValueBase64 = binary; binary == nil {
		k.Value = &text
	}
}

// streamJSON writes an object with the fields of head and a list, whose items it does not keep in memory.
func (a *app) streamJSON(head any, list string, items func(add func(any) error) error) error {
	text, err := encodeJSON(head, "")
	if err != nil {
		return err
	}
	w := bufio.NewWriter(a.out)
	fmt.Fprintf(w, "%s,\n  %q: [", strings.TrimSuffix(text, "}\n"), list)
	separator := "\n    "
	err = items(func(v any) error {
		text, err := encodeJSON(v, "")
		if err != nil {
			return err
		}
		_, err = w.WriteString(separator + strings.TrimSuffix(text, "\n"))
		separator = ",\n    "
		return err
	})
	if err != nil {
		return errors.Join(err, w.Flush())
	}
	fmt.Fprint(w, "\n  ]\n}\n")
	return w.Flush()
}
