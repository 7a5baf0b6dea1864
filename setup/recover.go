package setup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A Recovery turns the configuration in a manifest into one for this machine.
type Recovery struct {
	// Found and its Cluster describe where the backup was found, with the keys and signers that the person gave.
	Found        *config.Config
	Cluster      *config.Cluster
	Repository   *repository.Repository
	Identities   []age.Identity        // can be empty
	IdentityFile *archive.IdentityFile // nil if the person gave no such file
	To           string                // the file that the caller will write, or - for stdout
	// Username and Password are the person's login to etcd. They can be empty.
	Username, Password string
	UsesFoundSpool     bool // the person has named the spool of Found, which replaces the recovered one

	// FindPoint resolves a state in Repository. The recovery closes the finder.
	FindPoint func(context.Context, history.Request) (*history.Finder, history.Point, error)
	// Note prints a line for the person.
	Note func(format string, args ...any)
}

// Recovered is a configuration that is ready to be written.
type Recovered struct {
	Text    []byte
	Missing []string // the keys of the secrets that the person must fill in
	Keys    RecoveredKeys
	Note    RebuildNote

	Backup        catalog.Manifest   // that had the configuration
	NewerUnsigned []catalog.Snapshot // the later backups that no given signer has signed
}

// Write writes the configuration to a new file, with its keys and its note. The file comes last, so that it is complete
// if it exists.
func (got Recovered) Write(to string) error {
	if _, err := os.Lstat(to); err == nil {
		return fmt.Errorf("writing %s: it exists and is not overwritten: choose another name or directory", to)
	}

	if err := got.Keys.Write(); err != nil {
		return err
	}
	if err := got.Note.Write(to); err != nil {
		return err
	}
	return disk.WriteNew(to, got.Text)
}

// Preview returns the configuration for a plan, which writes nothing outside of the directory scratch.
func (got Recovered) Preview(scratch string) ([]byte, error) {
	edit, k := config.NewEdit(got.Text, got.Backup.Cluster), got.Keys
	if k.givenIdentity != "" {
		edit.SetText("identity_file", k.givenIdentity)
	}

	if k.passwordFile != "" {
		file := filepath.Join(scratch, "password")
		if err := disk.WriteNew(file, []byte(k.password)); err != nil {
			return nil, err
		}
		edit.SetText("password_file", file)
	}
	return edit.Text()
}

// Recover returns the configuration of a manifest. It writes no configuration and no key.
func (r Recovery) Recover(ctx context.Context, m catalog.Manifest) (got Recovered, err error) {
	if m.Config, err = config.Unseal(m.Config, r.Identities); err != nil {
		return Recovered{}, err
	}
	if len(r.Identities) > 0 && len(m.Recipients) > 0 && !archive.IdentitiesFit(r.Identities, m.Recipients) {
		return Recovered{}, fmt.Errorf("backup %s: %w: --identity-file has no key for %s. If the key was replaced, use "+
			"your newest copy of the file. To get only the configuration, leave --identity-file out",
			m.ID, archive.ErrCannotDecrypt, message.SafeLine(strings.Join(m.Recipients, " or ")))
	}
	if got.Text, got.Missing, err = r.recoverText(ctx, m, &got.Keys); err != nil {
		return Recovered{}, fmt.Errorf("backup %s of %s: %w", m.ID, r.Cluster.Name, err)
	}
	if m.Signed {
		got.Text = config.MarkSigned(got.Text)
	}

	got.Backup, got.Note = m, newRebuildNote(m, got.Keys)
	got.Note.IsFromPod = got.Note.IsFromPod || r.followsPod(ctx, m)
	got.NewerUnsigned = r.Repository.Changes().Trust.Last().Newer()
	return got, nil
}

// recoverText returns the configuration of a manifest for this machine, and the keys of its missing secrets.
func (r Recovery) recoverText(ctx context.Context, m catalog.Manifest,
	files *RecoveredKeys) (text []byte, missing []string, err error) {
	var keyErr error
	raw, err := config.Amend(m.Config, func(top, keys map[string]any) {
		if r.UsesFoundSpool {
			top["spool_dir"], top["allow_tmpfs_spool"] = string(r.Found.SpoolDir), r.Found.AllowTmpfsSpool
		}
		r.dropMountedOfCopy(ctx, top)
		r.recoverIdentity(keys, files)
		if m.Signed { // else an intruder could have chosen the endpoints that get the password
			r.recoverPassword(keys, files)
		}
		keyErr = r.recoverSigners(ctx, m, keys, files)
		config.DropListedEndpoints(keys)
		r.recoverKubernetes(ctx, m, top, keys)
	})
	if err = cmp.Or(err, keyErr); err == nil {
		text, _, err = config.FromManifest(raw)
	}
	if err != nil {
		return nil, nil, err
	}
	recovered, _ := config.Parse(r.To, text, os.LookupEnv) // config check reports what is wrong with it
	if !usesStores(recovered, r.Found) {
		if raw, err = r.addGivenStores(ctx, raw, recovered); err != nil {
			return nil, nil, err
		}
	}
	return r.adaptRecovered(raw)
}

// addGivenStores adds the stores of --store to raw, in the place of those that they can stand for. recovered is raw
// after parsing, or nil.
func (r Recovery) addGivenStores(ctx context.Context, raw json.RawMessage,
	recovered *config.Config) (json.RawMessage, error) {
	unplaced, err := config.UnplacedStores(raw, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if raw, err = r.Found.AddStores(raw, r.Cluster.Name); err != nil {
		return nil, err
	}
	if moved := findMovedDirectory(ctx, recovered, r.Found); moved != nil && len(unplaced) == 0 {
		r.Note("the directory of --store replaces %s, which this machine does not have. If --store names a copy, "+
			"the original can have newer backups", message.SafeLine(string(moved.File.Path)))
		if raw, err = config.DropStores(raw, moved.Name); err != nil || !moved.File.Mounted {
			return raw, err
		}
		return r.keepMounted(ctx, raw)
	}

	repeated := r.findRepeatedStores(raw)
	if len(repeated) == len(r.Found.Stores) {
		r.Note("warning: the backups are at another path in its store, so path becomes %s", r.Cluster.Path)
	} else {
		r.Note("warning: the store with this backup was not among its stores, and is added as recovered; look " +
			"through them before the next backup")
		r.warnOfMissingDirectories(ctx, recovered)
	}
	for _, name := range unplaced {
		r.Note("warning: store %s is left out, because the variables of its place are not set", message.SafeLine(name))
	}
	return config.DropStores(raw, slices.Concat(unplaced, repeated)...)
}

// findRepeatedStores returns the stores in raw that are the same place as a later one. Added stores come first.
func (r Recovery) findRepeatedStores(raw json.RawMessage) (names []string) {
	text, _, _ := config.FromManifest(raw) // the next step reports what is wrong with it
	cfg, _ := config.Parse(r.To, text, os.LookupEnv)
	if cfg == nil {
		return nil
	}

	for _, cl := range cfg.Sorted() {
		for i, name := range cl.Stores {
			store := cfg.Stores[name]
			isSame := func(later string) bool { return cfg.Stores[later] != nil && cfg.Stores[later].Same(store) }
			if store != nil && slices.ContainsFunc(cl.Stores[i+1:], isSame) {
				names = append(names, name)
			}
		}
	}
	return names
}

// warnOfMissingDirectories names the stores that --store may have replaced, or that may be further ones. recovered can
// be nil.
func (r Recovery) warnOfMissingDirectories(ctx context.Context, recovered *config.Config) {
	if recovered == nil || onlyDirectory(r.Found) == nil {
		return
	}

	for _, name := range slices.Sorted(maps.Keys(recovered.Stores)) {
		if store := recovered.Stores[name]; isMissingDirectory(ctx, store) {
			r.Note("warning: this machine lacks %s, so mount it. If --store is its new place, remove %s from both lists "+
				"of stores in the configuration", message.SafeLine(string(store.File.Path)), message.SafeLine(name))
		}
	}
}

// adaptRecovered returns the text of a configuration, without the secrets that this machine lacks and can do without.
func (r Recovery) adaptRecovered(raw json.RawMessage) (text []byte, missing []string, err error) {
	if text, missing, err = config.FromManifest(raw); err != nil {
		return nil, nil, err
	}
	cfg, err := config.Parse(r.To, text, os.LookupEnv)
	problems, _ := errors.AsType[config.Problems](err)
	if cfg == nil {
		return text, missing, nil
	}
	recovery, err := config.NewRecovery(raw, problems)
	if err != nil {
		return nil, nil, err
	}
	reached := map[string]bool{}
	for name, store := range cfg.Stores {
		for _, given := range r.Found.Stores {
			if _, isInside := given.PathTo(store, ""); !isInside {
				continue
			}
			reached[name] = true
			for _, changed := range recovery.UseLoginOf(name, given) {
				r.Note("store %s gets its credentials from the environment, like this command", message.SafeLine(changed))
			}
		}
	}
	if ServiceFor(r.To) != nil {
		recovery.SetAside(func(store string) bool { return reached[store] })
	}
	if len(recovery.Aside) > 0 {
		r.Note("warning: this machine lacks files or secrets for these keys, which are a comment at the end of the "+
			"file: %s", message.SafeLine(strings.Join(recovery.Aside, ", ")))
	}
	return recovery.Text()
}
