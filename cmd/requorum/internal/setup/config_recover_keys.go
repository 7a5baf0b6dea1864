package setup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/setting"
	"github.com/requorum/requorum/storage/catalog"
)

// recoveredKeys are the key files of a recovered configuration. New ones are written only after the configuration.
type recoveredKeys struct {
	identity     string // the file, or ""
	identityCopy []byte // its text, if it is a copy for the service
	signing      string // the file of a new signing key, or ""
	private      []byte
	signer       config.Signer
	allSigners   []config.Signer
}

// recoverIdentity sets identity_file. The service gets a copy beside its configuration, where it may read.
func recoverIdentity(t *wiring.Target, keys map[string]any, to string, files *recoveredKeys) {
	if t.IdentityFile == nil {
		return
	}
	given := string(t.Cluster.IdentityFile)
	if setup.ServiceFor(to) != nil {
		files.identity = unusedPath(filepath.Join(filepath.Dir(to), "requorum"), ".key")
		files.identityCopy = t.IdentityFile.Text
	} else if info, err := os.Stat(given); err == nil && info.Mode().IsRegular() { // no pipe
		files.identity = given
	}
	if files.identity != "" {
		keys["identity_file"] = strings.ReplaceAll(files.identity, "$", "$$")
	}
}

// recoverSigners gives a cluster the signers that the person gave. A signing key that this machine lacks is replaced
// by a new one, because an unsigned backup would look like that of an intruder.
func recoverSigners(t *wiring.Target, keys map[string]any, to string, files *recoveredKeys) (err error) {
	signers := t.Cluster.Signers
	key, _ := keys["signing_key_file"].(string)
	if !filepath.IsAbs(key) {
		key = filepath.Join(filepath.Dir(to), key)
	}
	if info, statErr := os.Stat(key); statErr != nil || info.IsDir() {
		delete(keys, "signing_key_file")
		if len(signers) > 0 && to != "-" {
			files.private, files.signer, err = newSigningKey()
			files.signing = signingKeyPath(to)
			keys["signing_key_file"], signers = filepath.Base(files.signing), append(signers, files.signer)
		}
	}
	if len(signers) > 0 {
		keys["signers"], files.allSigners = signers, signers
	} else if keys["signers"] != nil {
		t.PrintNote("warning: its signers are left out, so no signature is checked: give --signer")
		delete(keys, "signers")
	}
	return err
}

func writeRecoveredKeys(a *cli.App, files recoveredKeys) (err error) {
	if files.identityCopy != nil {
		err = disk.WriteNew(files.identity, files.identityCopy)
	}
	if files.signing == "" {
		return err
	}
	if err = errors.Join(err, disk.WriteNew(files.signing, files.private)); err == nil {
		recordSigner(a, files.identity, files.signer)
	}
	return err
}

// printPodSigners prints how the Helm chart gets to trust the new signing key. Until then, its pod reports the backup
// after the restore as that of an intruder.
func printPodSigners(a *cli.App, m catalog.Manifest, files recoveredKeys) {
	isOfKubeadm := func(file string) bool { return strings.HasPrefix(file, "/etc/kubernetes/") }
	if slices.ContainsFunc(m.Files, isOfKubeadm) && files.signing != "" {
		a.PrintNote("if you use requorum's Helm chart, let it trust this machine after the restore:\n"+
			"  helm upgrade RELEASE CHART -n NAMESPACE --reuse-values --set 'signers={%s}'",
			strings.Join(setting.Texts(files.allSigners), ","))
	}
}

// warnOutdatedKey warns of newer backups that no given signer has signed. They are no error, because anyone who can
// write to the store can put them there. to is the recovered configuration.
func warnOutdatedKey(a *cli.App, unsigned []catalog.Snapshot, to string) {
	if len(unsigned) == 0 {
		return
	}
	again := "remove " + to + ", and repeat"
	switch {
	case to == "-":
		again = "repeat"
	case setup.ServiceFor(to) != nil:
		again = "move all files out of " + filepath.Dir(to) + ", and repeat"
	}
	a.PrintNote("warning: your key file may be outdated: the store has %s with no valid signature, such as %s. FIRST "+
		"look for a newer copy of the file. If you find one, %s this command with it. Otherwise an intruder may have "+
		"written to the store", catalog.Count(len(unsigned), "newer backup"), unsigned[0].ID, again)
}
