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

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// A RecoverRequest is what [Recover] needs besides the cluster.
type RecoverRequest struct {
	To             string // the file that the caller will write, or - for stdout
	UsesFoundSpool bool   // the operator has named the spool of the cluster, which replaces the recovered one
	// ReadLogin returns the operator's login to etcd, which can be empty. It is called once a configuration is found.
	ReadLogin func() (username, password string, _ error)
}

// Recover returns the newest configuration in the stores of a cluster that a [cluster.Source] describes, adapted to
// this machine. It writes nothing, and uses nothing that the configuration names.
func Recover(ctx context.Context, c *cluster.Cluster, request RecoverRequest) (_ Recovered, err error) {
	r := recovery{RecoverRequest: request, source: c}
	if r.repo, err = c.Repository(ctx); err != nil {
		return Recovered{}, err
	}
	m, err := NewestConfigured(ctx, r.repo, func(err error) { c.Note("warning: %v; the backup before it is read", err) })
	if err != nil {
		return Recovered{}, c.AddOtherClusters(ctx, err)
	}

	if r.identities, err = c.Identities(); err != nil {
		return Recovered{}, err
	}
	if r.username, r.password, err = r.ReadLogin(); err != nil {
		return Recovered{}, err
	}
	return r.adapt(ctx, m)
}

// A recovery turns the configuration in a manifest into one for this machine.
type recovery struct {
	RecoverRequest
	source     *cluster.Cluster // where the backup was found, with the keys and signers that the operator gave
	repo       *repository.Repository
	identities []age.Identity // can be empty

	username, password string // for etcd; can be empty
}

func (r recovery) note(format string, args ...any) { r.source.Note(format, args...) }

// Recovered is a configuration that is ready to be written.
type Recovered struct {
	Text    []byte
	Missing []string // the keys of the secrets that the operator must fill in
	Keys    RecoveredKeys
	Note    RebuildNote

	Backup        catalog.Manifest   // that had the configuration
	NewerUnsigned []catalog.Snapshot // the later backups that no given signer has signed
}

// Write writes the configuration to a new file, with its keys and its note. The file comes last, so that it is complete
// if it exists.
func (r Recovered) Write(to string) error {
	if _, err := os.Lstat(to); err == nil {
		return fmt.Errorf("writing %s: it exists and is not overwritten: choose another name or directory", to)
	}

	if err := r.Keys.Write(); err != nil {
		return err
	}
	if err := r.Note.Write(to); err != nil {
		return err
	}
	return disk.WriteNew(to, r.Text)
}

// Preview returns the configuration for a plan, which writes nothing outside of the directory scratch.
func (r Recovered) Preview(scratch string) ([]byte, error) {
	edit, k := config.NewEdit(r.Text, r.Backup.Cluster), r.Keys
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

// adapt returns the configuration of a manifest.
func (r recovery) adapt(ctx context.Context, m catalog.Manifest) (got Recovered, err error) {
	if m.Config, err = config.Unseal(m.Config, r.identities); err != nil {
		return Recovered{}, err
	}
	if len(r.identities) > 0 && len(m.Recipients) > 0 && !archive.IdentitiesFit(r.identities, m.Recipients) {
		return Recovered{}, fmt.Errorf("backup %s: %w: --identity-file has no key for %s. If the key was replaced, use "+
			"your newest copy of the file. To get only the configuration, leave --identity-file out",
			m.ID, archive.ErrCannotDecrypt, message.SafeLine(strings.Join(m.Recipients, " or ")))
	}
	if got.Text, got.Missing, err = r.recoverText(ctx, m, &got.Keys); err != nil {
		return Recovered{}, fmt.Errorf("backup %s of %s: %w", m.ID, r.source.Settings.Name, err)
	}
	if m.Signed {
		got.Text = config.MarkSigned(got.Text)
	}

	got.Backup, got.Note = m, newRebuildNote(m, got.Keys)
	got.Note.IsFromPod = got.Note.IsFromPod || r.followsPod(ctx, m)
	got.NewerUnsigned = r.repo.Changes().Trust.Last().Newer()
	return got, nil
}

// recoverText returns the configuration of a manifest for this machine, and the keys of its missing secrets.
func (r recovery) recoverText(ctx context.Context, m catalog.Manifest,
	files *RecoveredKeys) (text []byte, missing []string, err error) {
	var keyErr error
	raw, err := config.Amend(m.Config, func(top, keys map[string]any) {
		if r.UsesFoundSpool {
			top["spool_dir"], top["allow_tmpfs_spool"] = string(r.source.Config.SpoolDir), r.source.Config.AllowTmpfsSpool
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
	if !usesStores(recovered, r.source.Config) {
		if raw, err = r.addGivenStores(ctx, raw, recovered); err != nil {
			return nil, nil, err
		}
	}
	return r.adaptRecovered(raw)
}

// addGivenStores adds the stores of --store to raw, in the place of those that they can stand for. recovered is raw
// after parsing, or nil.
func (r recovery) addGivenStores(ctx context.Context, raw json.RawMessage,
	recovered *config.Config) (json.RawMessage, error) {
	unplaced, err := config.UnplacedStores(raw, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if raw, err = r.source.Config.AddStores(raw, r.source.Settings.Name); err != nil {
		return nil, err
	}
	if moved := findMovedDirectory(ctx, recovered, r.source.Config); moved != nil && len(unplaced) == 0 {
		r.note("the directory of --store replaces %s, which this machine does not have. If --store names a copy, "+
			"the original can have newer backups", message.SafeLine(string(moved.File.Path)))
		if raw, err = config.DropStores(raw, moved.Name); err != nil || !moved.File.Mounted {
			return raw, err
		}
		return r.keepMounted(ctx, raw)
	}

	repeated := r.findRepeatedStores(raw)
	if len(repeated) == len(r.source.Config.Stores) {
		r.note("warning: the backups are at another path in its store, so path becomes %s", r.source.Settings.Path)
	} else {
		r.note("warning: the store with this backup was not among its stores, and is added as recovered; look " +
			"through them before the next backup")
		r.warnOfMissingDirectories(ctx, recovered)
	}
	for _, name := range unplaced {
		r.note("warning: store %s is left out, because the variables of its place are not set", message.SafeLine(name))
	}
	return config.DropStores(raw, slices.Concat(unplaced, repeated)...)
}

// findRepeatedStores returns the stores in raw that are the same place as a later one. Added stores come first.
func (r recovery) findRepeatedStores(raw json.RawMessage) (names []string) {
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
func (r recovery) warnOfMissingDirectories(ctx context.Context, recovered *config.Config) {
	if recovered == nil || onlyDirectory(r.source.Config) == nil {
		return
	}

	for _, name := range slices.Sorted(maps.Keys(recovered.Stores)) {
		if store := recovered.Stores[name]; isMissingDirectory(ctx, store) {
			r.note("warning: this machine lacks %s, so mount it. If --store is its new place, remove %s from both lists "+
				"of stores in the configuration", message.SafeLine(string(store.File.Path)), message.SafeLine(name))
		}
	}
}

// adaptRecovered returns the text of a configuration, without the secrets that this machine lacks and can do without.
func (r recovery) adaptRecovered(raw json.RawMessage) (text []byte, missing []string, err error) {
	if text, missing, err = config.FromManifest(raw); err != nil {
		return nil, nil, err
	}
	cfg, err := config.Parse(r.To, text, os.LookupEnv)
	problems, _ := errors.AsType[config.Problems](err)
	if cfg == nil {
		return text, missing, nil
	}
	adapted, err := config.NewRecovery(raw, problems)
	if err != nil {
		return nil, nil, err
	}
	reached := map[string]bool{}
	for name, store := range cfg.Stores {
		for _, given := range r.source.Config.Stores {
			if _, isInside := given.PathTo(store, ""); !isInside {
				continue
			}
			reached[name] = true
			for _, changed := range adapted.UseLoginOf(name, given) {
				r.note("store %s gets its credentials from the environment, like this command", message.SafeLine(changed))
			}
		}
	}
	if ServiceFor(r.To) != nil {
		adapted.SetAside(func(store string) bool { return reached[store] })
	}
	if len(adapted.Aside) > 0 {
		r.note("warning: this machine lacks files or secrets for these keys, which are a comment at the end of the "+
			"file: %s", message.SafeLine(strings.Join(adapted.Aside, ", ")))
	}
	return adapted.Text()
}

// RecoveredFile returns the file that a recovered configuration gets unless the operator names one.
func RecoveredFile() string {
	if named := os.Getenv(config.FileVariable); named != "" {
		return named
	}
	if service := DefaultFile(); ServiceFor(service) != nil {
		return service
	}
	return "requorum.yaml"
}

// ChooseRecoveredFile returns [RecoveredFile], unless that is the existing configuration of a service.
func ChooseRecoveredFile(op cluster.Operator) string {
	const here = "requorum.yaml"
	file := RecoveredFile()
	if _, err := os.Lstat(file); err != nil || file == here || os.Getenv(config.FileVariable) != "" {
		return file
	}

	op.Note("warning: %s exists, so ./%s is written, and counts instead while you are in this directory", file, here)
	return here
}
