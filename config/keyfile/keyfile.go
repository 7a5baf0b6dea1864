// Package keyfile replaces the age key in an identity file. The file keeps every key and every signer, so it stays the
// one file that a new machine needs. The file and the recipients together show how far a rotation is, so each step can
// be repeated after an interruption.
//
// Its names can change. Programs use package requorum.
package keyfile

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// These comments begin lines about the next key in the file.
const (
	createdComment  = "# created: "
	replacesComment = "# replaces: " // names a key that it replaces
)

// A Key is one key in an identity file.
type Key struct {
	Identity  age.Identity
	Recipient string
	replaces  []string  // recipients
	created   time.Time // zero if the file does not state it
}

// A File is an identity file with age keys.
type File struct {
	Path string
	Keys []Key // the oldest first
}

// Read reads an identity file. It returns an error for an SSH key, to which no other key can be added.
func Read(path string) (*File, error) {
	file, err := archive.ReadIdentityFile(path)
	if err != nil {
		return nil, err
	}
	if _, err := file.Parse(); err != nil {
		return nil, err
	}
	if bytes.HasPrefix(bytes.TrimSpace(file.Text), []byte("-----BEGIN")) {
		return nil, fmt.Errorf("identity file %s is an SSH key, and cannot contain a second key", path)
	}
	f := &File{Path: path}
	var next Key
	for line := range strings.Lines(string(file.Text)) {
		line = strings.TrimSpace(line)
		if old, ok := strings.CutPrefix(line, replacesComment); ok {
			next.replaces = append(next.replaces, old)
		} else if date, ok := strings.CutPrefix(line, createdComment); ok {
			next.created, _ = time.Parse(time.RFC3339, date) // the operator may have written anything
		} else if ids, err := archive.ParseIdentities([]byte(line)); err == nil {
			next.Identity, next.Recipient = ids[0], archive.RecipientOf(ids[0])
			f.Keys, next = append(f.Keys, next), Key{}
		}
	}
	return f, nil
}

// A Rotation is the replacement of some recipients by a new one.
type Rotation struct {
	New string
	Old []string // that backups are still encrypted to; empty once the rotation is confirmed
}

// IsOpen reports whether backups are still encrypted to an old key.
func (r Rotation) IsOpen() bool { return len(r.Old) > 0 }

// Both returns the recipients with the new one.
func (r Rotation) Both(recipients []string) []string {
	if slices.Contains(recipients, r.New) {
		return recipients
	}
	return append(slices.Clone(recipients), r.New)
}

// Confirmed returns the recipients with the new one, and without the old ones.
func (r Rotation) Confirmed(recipients []string) []string {
	return slices.DeleteFunc(slices.Clone(r.Both(recipients)), func(s string) bool { return slices.Contains(r.Old, s) })
}

// Last returns the last rotation, as far as a cluster with these recipients has followed it. It is zero if the newest
// key replaces no other.
func (f *File) Last(recipients []string) Rotation {
	newest := f.Keys[len(f.Keys)-1]
	if len(newest.replaces) == 0 {
		return Rotation{}
	}
	r := Rotation{New: newest.Recipient}
	for _, old := range newest.replaces {
		if slices.Contains(recipients, old) {
			r.Old = append(r.Old, old)
		}
	}
	return r
}

// Begin appends a new key to the file. It replaces those of the recipients whose keys are in the file.
func (f *File) Begin(recipients []string, now time.Time) (Rotation, error) {
	var r Rotation
	for _, k := range f.Keys {
		if slices.Contains(recipients, k.Recipient) {
			r.Old = append(r.Old, k.Recipient)
		}
	}
	if len(r.Old) == 0 {
		return r, fmt.Errorf("identity file %s has the key of none of the recipients", f.Path)
	}
	key, err := newKeyLike(r.Old[0])
	if err != nil {
		return r, err
	}
	r.New = key.Recipient
	text := fmt.Sprintf("\n%s%s\n# recipient: %s\n", createdComment, now.UTC().Format(time.RFC3339), key.Recipient)
	for _, old := range r.Old {
		text += replacesComment + old + "\n"
	}
	return r, Append(f.Path, text+key.Identity+"\n")
}

// newKeyLike returns a key of the same kind as a recipient, because age cannot mix post-quantum keys with others.
func newKeyLike(recipient string) (archive.KeyPair, error) {
	if !strings.HasPrefix(recipient, "age1pq1") {
		return archive.NewKeyPair()
	}
	id, err := age.GenerateHybridIdentity()
	if err != nil {
		return archive.KeyPair{}, fmt.Errorf("generate an age key: %w", err)
	}
	return archive.KeyPair{Identity: id.String(), Recipient: id.Recipient().String()}, nil
}

// Append adds text to an identity file, durably. After an error, the file has its old length, because half a
// key would make all of it unreadable.
func Append(path, text string) error {
	before, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !before.Mode().IsRegular() {
		return fmt.Errorf("add to %s: it is no regular file", path)
	}
	old, err := disk.ReadFile(path)
	if err != nil {
		return fmt.Errorf("add to the identity file: %w", err)
	}
	if !bytes.HasSuffix(setting.DecodeText(append(old, text...)), []byte(text)) { // the text would spoil a UTF-16 file
		return fmt.Errorf("add to %s: the file is not UTF-8: save it as UTF-8", path)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return fmt.Errorf("add to the identity file: %w", err)
	}
	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Sync()); err != nil {
		err = errors.Join(err, f.Truncate(before.Size()))
	}
	return errors.Join(err, f.Close())
}

// IsRotationMissed reports whether an identity file has a new key that the recipients lack. It is false if the file
// cannot be read, because a backup needs no identity file.
func IsRotationMissed(path string, recipients []string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return false
	}
	keys, err := Read(path)
	if err != nil {
		return false
	}
	r := keys.Last(recipients)
	return r.IsOpen() && !slices.Contains(recipients, r.New)
}
