package setup

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/config/keyfile"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// An age identity file keeps the signing keys as comments, so that a new machine signs like the lost one, and the copy
// of the file stays complete. A key there is used only if its public half is trusted, as by a line "# signer:".
const (
	// secretComment begins a line with a signing key: PKCS #8 in base64, like the middle line of the key's own file.
	secretComment = "# SIGNING-SECRET-KEY: "
	// declinedComment is the line by which the operator keeps signing keys out of the file.
	declinedComment = "# signing keys stay out of this file"
)

// A SigningKey signs backups.
type SigningKey struct {
	Signer config.Signer // the public half
	PEM    []byte        // the text of its file; nil if only the public half is known
}

// newSigningKey generates a key.
func newSigningKey() (SigningKey, error) { return toSigningKey(drills.NewSigner()) }

// readSigningKey reads the file of a key.
func readSigningKey(path string) (SigningKey, error) { return toSigningKey(drills.ReadSigner(path)) }

func toSigningKey(key *drills.Signer, err error) (SigningKey, error) {
	if err != nil {
		return SigningKey{}, err
	}
	text, err := key.PEM()
	return SigningKey{config.Signer(key.Public().String()), text}, err
}

// Comments returns the lines for both halves of the key in an identity file.
func (k SigningKey) Comments() string { return k.Signer.Comment() + k.secretLine() }

func (k SigningKey) secretLine() string {
	block, _ := pem.Decode(k.PEM)
	if block == nil {
		return ""
	}
	return secretComment + base64.StdEncoding.EncodeToString(block.Bytes) + "\n"
}

// signingKeysIn returns the signing keys in the text of an identity file, the oldest first.
func signingKeysIn(identity []byte) (texts [][]byte) {
	for line := range strings.Lines(string(identity)) {
		if encoded, ok := strings.CutPrefix(strings.TrimSpace(line), secretComment); ok {
			der, _ := base64.StdEncoding.DecodeString(encoded) // a damaged key is not chosen
			texts = append(texts, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
		}
	}
	return texts
}

// chooseSigningKey returns the last of some keys in PEM whose public half is trusted.
func chooseSigningKey(texts [][]byte, trusted []config.Signer) (_ SigningKey, isFound bool) {
	for _, text := range slices.Backward(texts) {
		if key, err := toSigningKey(drills.ParseSigner(text)); err == nil && slices.Contains(trusted, key.Signer) {
			return key, true
		}
	}
	return SigningKey{}, false
}

// A signerRecord is what an identity file has of the signing keys.
type signerRecord struct {
	path string
	text []byte // nil unless it is a regular file with an age key: an SSH key takes no comment
	// takesSecrets is false if the operator has declined them, or if every user can read the file.
	takesSecrets bool
}

// readSignerRecord reads an identity file. A file that cannot be read has no keys, and takes none.
func readSignerRecord(identityFile string) signerRecord {
	r := signerRecord{path: identityFile}
	info, err := os.Stat(identityFile)
	if err != nil || !info.Mode().IsRegular() { // a pipe can be read only once
		return r
	}

	text, _ := disk.ReadFile(identityFile) // nil on error
	if text = setting.DecodeText(text); bytes.Contains(text, []byte("AGE-SECRET-KEY-")) {
		r.text, r.takesSecrets = text, info.Mode().Perm()&0o004 == 0 && !bytes.Contains(text, []byte(declinedComment))
	}
	return r
}

// Names reports whether the file trusts a signer.
func (r signerRecord) Names(signer config.Signer) bool {
	named, _ := config.ReadSigners(nil, &archive.IdentityFile{Text: r.text}) // a damaged line makes all useless
	return slices.Contains(named, signer)
}

// LacksKeyOf reports whether the file could take a signing key, and has none of one of these signers.
func (r signerRecord) LacksKeyOf(signers ...config.Signer) bool {
	return r.takesSecrets && !r.hasKeyOf(signers...)
}

func (r signerRecord) hasKeyOf(signers ...config.Signer) bool {
	_, isFound := chooseSigningKey(signingKeysIn(r.text), signers)
	return isFound
}

// Add appends the halves of a key that the file lacks and may have. It reports whether the file has changed.
func (r signerRecord) Add(key SigningKey) (hasChanged bool, _ error) {
	if r.text == nil {
		return false, fmt.Errorf("add a signer to %s: it is no file with an age key", r.path)
	}

	var lines string
	if !r.Names(key.Signer) {
		lines = key.Signer.Comment()
	}
	if r.LacksKeyOf(key.Signer) {
		lines += key.secretLine()
	}
	if lines == "" {
		return false, nil
	}
	err := keyfile.Append(r.path, "\n"+lines)
	return err == nil, err
}

// Decline records in the file that it gets no signing keys.
func (r signerRecord) Decline() error { return keyfile.Append(r.path, "\n"+declinedComment+"\n") }

const signingKeyStem = "requorum-signing"

// signingKeyPath returns an unused path for a signing key beside a configuration.
func signingKeyPath(configFile string) string {
	return unusedPath(filepath.Join(filepath.Dir(configFile), signingKeyStem), ".key")
}

// unusedPath returns the path of a file that does not exist. If necessary, it has a number before its extension.
func unusedPath(stem, extension string) string {
	path := stem + extension
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
		path = fmt.Sprintf("%s-%d%s", stem, i, extension)
	}
}
