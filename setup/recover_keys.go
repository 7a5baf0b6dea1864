package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage/catalog"
)

// RecoveredKeys are the key files of a recovered configuration.
type RecoveredKeys struct {
	IdentityFile string          // can be empty
	NewSigner    config.Signer   // of a signing key that was created for this machine, or ""
	Signers      []config.Signer // all that the configuration has

	givenIdentity string // the file that the operator gave, or ""
	identityCopy  []byte // the text of IdentityFile, if it is a copy for the service
	signingFile   string // to write, or ""
	signingKey    SigningKey

	passwordFile, password string // empty unless the file is new
}

// Write writes the key files. The identity file changes only if the signing key is new.
func (k RecoveredKeys) Write() (err error) {
	if k.identityCopy != nil {
		err = disk.WriteNew(k.IdentityFile, k.identityCopy)
	}
	if k.passwordFile != "" {
		err = errors.Join(err, disk.WriteNew(k.passwordFile, []byte(k.password)))
	}
	if k.signingFile != "" {
		err = errors.Join(err, disk.WriteNew(k.signingFile, k.signingKey.PEM))
	}
	if err == nil && k.NewSigner != "" {
		_, _ = readSignerRecord(k.IdentityFile).Add(k.signingKey) // the operator gets the signer instead
	}
	return err
}

// DescribeNewSigner returns what the operator must save so that a later recovery trusts the backups of this machine.
func DescribeNewSigner(identityFile string, signer config.Signer) string {
	record := readSignerRecord(identityFile)
	if !record.Names(signer) {
		return "Keep the new signer beside your key, and give it to a recovery with --signer: " + string(signer)
	}

	verb := "names"
	if record.hasKeyOf(signer) {
		verb = "contains"
	}
	return "Copy " + identityFile + " to its safe place again, and keep the earlier copy. The file now " + verb +
		" the key that signs new backups."
}

// recoverIdentity sets identity_file. The service gets a copy beside its configuration, where it may read.
func (r recovery) recoverIdentity(keys map[string]any, files *RecoveredKeys) {
	if r.source.IdentityFile == nil {
		return
	}
	given := string(r.source.Settings.IdentityFile)
	files.givenIdentity = given
	if ServiceFor(r.To) != nil {
		files.IdentityFile = unusedPath(filepath.Join(filepath.Dir(r.To), "requorum"), ".key")
		files.identityCopy = r.source.IdentityFile.Text
	} else if info, err := os.Stat(given); err == nil && info.Mode().IsRegular() { // no pipe
		files.IdentityFile = given
	}
	if files.IdentityFile != "" {
		keys["identity_file"] = strings.ReplaceAll(files.IdentityFile, "$", "$$")
	}
}

// recoverPassword replaces a password file that this machine lacks, if the operator has the password of the same user.
func (r recovery) recoverPassword(keys map[string]any, files *RecoveredKeys) {
	file, _ := keys["password_file"].(string)
	if file == "" || r.hasFile(file) || r.password == "" || keys["username"] != r.username || r.To == "-" {
		return
	}
	files.passwordFile, files.password = unusedPath(filepath.Join(filepath.Dir(r.To), "requorum"), ".password"), r.password
	keys["password_file"] = filepath.Base(files.passwordFile)
	r.note("%s gets the password of ETCDCTL_USER", files.passwordFile)
}

// locate returns the path of a file that the configuration names.
func (r recovery) locate(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(filepath.Dir(r.To), path)
}

// hasFile reports whether a file that the configuration names is on this machine.
func (r recovery) hasFile(path string) bool {
	info, err := os.Stat(r.locate(path))
	return err == nil && !info.IsDir()
}

// hasSigningKey reports whether this machine has the signing key that the configuration names. A file of that name can
// be the key of another cluster.
func (r recovery) hasSigningKey(path string) bool {
	key, err := readSigningKey(r.locate(path))
	if err != nil || len(r.source.Settings.Signers) == 0 {
		return r.hasFile(path)
	}
	return slices.Contains(r.source.Settings.Signers, key.Signer)
}

// recoverSigners gives a cluster the signers that the operator gave, and a signing key, because an unsigned backup
// would look like an intruder's. The key is new only if no trusted one is found.
func (r recovery) recoverSigners(ctx context.Context, m catalog.Manifest, keys map[string]any,
	files *RecoveredKeys) (err error) {
	signers := r.source.Settings.Signers
	if path, _ := keys["signing_key_file"].(string); !r.hasSigningKey(path) {
		if len(signers) > 0 && r.To != "-" {
			key, isFound := r.findSigningKey(ctx, m, keys)
			if !isFound {
				key, err = newSigningKey()
				files.NewSigner, signers = key.Signer, append(signers, key.Signer)
			}
			files.signingKey, files.signingFile = key, signingKeyPath(r.To)
			keys["signing_key_file"] = filepath.Base(files.signingFile)
		} else {
			delete(keys, "signing_key_file")
		}
	}
	if len(signers) > 0 {
		keys["signers"], files.Signers = signers, signers
	} else if keys["signers"] != nil {
		r.note("warning: its signers are left out, so no signature is checked: give --signer")
		delete(keys, "signers")
	}
	return err
}

// findSigningKey returns a trusted key from the identity file, or else from the Secret of the Helm chart. Without an
// identity file it finds none, so that a machine that only backs up never gets the key of another machine.
func (r recovery) findSigningKey(ctx context.Context, m catalog.Manifest,
	keys map[string]any) (_ SigningKey, isFound bool) {
	if r.source.IdentityFile == nil {
		return SigningKey{}, false
	}

	trusted := keepListed(r.source.Settings.Signers, keys)
	key, isFound := chooseSigningKey(signingKeysIn(r.source.IdentityFile.Text), trusted)
	if isFound || keys["statefulset"] != nil || !mayBeKubernetes(m, keys) { // a StatefulSet has no Secret of its chart
		return key, isFound
	}

	secrets, err := r.readChartKeys(ctx, m)
	if err != nil {
		r.note("warning: cannot look for the signing key of the Helm chart in the backup: %v", err)
	}
	return chooseSigningKey(secrets, trusted)
}

// keepListed returns those signers that the stored keys of a cluster list too. The others were revoked, or belong to
// another cluster, so its other machines would reject their backups. A list with variables excludes no signer.
func keepListed(signers []config.Signer, keys map[string]any) []config.Signer {
	written, _ := keys["signers"].([]any)
	listed := make([]config.Signer, len(written))
	for i, value := range written {
		if text, _ := value.(string); listed[i].UnmarshalText([]byte(text)) != nil {
			return signers
		}
	}
	return slices.DeleteFunc(slices.Clone(signers), func(s config.Signer) bool {
		return len(listed) > 0 && !slices.Contains(listed, s)
	})
}
