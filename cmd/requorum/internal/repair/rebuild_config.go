package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/setup"
)

// This file gives a repair the configuration from a store, or the one that an earlier call has recovered.

// largeTempDir has room for a database, unlike a /tmp in memory.
const largeTempDir = "/var/tmp"

// A recoveredConfig is a configuration from a backup. With --plan, it changes only in memory.
type recoveredConfig struct {
	env     *wiring.Env
	isPlan  bool
	file    string
	cluster string
	text    []byte
	note    *setup.RebuildNote // nil once the rebuild is complete
	scratch string             // the temporary directory of a plan, or ""

	wasConfirmed bool // this call has asked whether it is the operator's
}

// findRecovered returns the configuration of a rebuild, or nil if the call is an ordinary repair.
func findRecovered(ctx context.Context, env *wiring.Env, f *repairFlags) (*recoveredConfig, error) {
	namesStore := len(f.source.Stores) > 0
	if f.dataDir != "" || f.source.NamesConnection() {
		return nil, nil
	}

	c := &recoveredConfig{env: env, isPlan: f.plan, cluster: env.Named}
	var err error
	if c.file, err = config.Find(env.ConfigFile); err == nil {
		c.text, err = disk.ReadFile(c.file)
	}

	isMissing := errors.Is(err, config.ErrNoFile) || errors.Is(err, fs.ErrNotExist)
	switch {
	case isMissing && namesStore:
		return c.recoverFrom(ctx, &f.source)
	case !config.IsRecovered(c.text): // the ordinary repair reports a file that it cannot read
		return nil, nil
	}

	if c.note, err = setup.ReadRebuildNote(c.file); err != nil {
		return nil, err
	}
	if namesStore {
		return c.continueWith(ctx, &f.source)
	}
	if !c.isOpen(ctx) {
		return nil, nil
	}
	return c, nil
}

// recoverFrom reads the configuration in the stores of the flags. It returns nil if they have none that this call can
// use, because flags alone describe a cluster, too.
func (c *recoveredConfig) recoverFrom(ctx context.Context, source *wiring.SourceFlags) (*recoveredConfig, error) {
	t, err := c.env.StoredCluster(ctx, source, c.cluster)
	if err != nil {
		return nil, err
	}
	isUsable, err := hasUsableConfig(ctx, t, source)
	if !isUsable {
		return nil, err
	}

	if err := source.UseKeys(t); err != nil {
		return nil, err
	}
	c.file = cmp.Or(c.env.ConfigFile, setup.RecoveredFile())
	got, err := setup.Recover(ctx, t.Cluster, t.RecoverRequest(c.file))
	if err != nil {
		return nil, err
	}
	c.cluster, c.note, c.text = got.Backup.Cluster, &got.Note, got.Text
	got.WarnOfOutdatedKey(c.env.Operator, c.file)

	if err := c.refuseOtherEndpoints(); err != nil {
		return nil, err
	}
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	got.Text = c.text
	if c.isPlan {
		return c, c.preview(got)
	}

	if err := got.Write(c.file); err != nil {
		return nil, err
	}
	c.env.PrintNote("wrote %s, the configuration of backup %s", c.file, got.Backup.ID)
	return c, nil
}

// hasUsableConfig reports whether a backup has a configuration that these flags can recover. It reads no key, which
// may come from a pipe. If there is no backup at all, that is an error unless etcd runs on this machine.
func hasUsableConfig(ctx context.Context, t *wiring.Target, source *wiring.SourceFlags) (bool, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return false, err
	}

	m, err := setup.NewestConfigured(ctx, repo, func(error) {}) // the recovery warns of damaged manifests
	if err != nil {
		if len(history.Load(ctx, repo).Snaps) > 0 { // else err has the reason
			return false, nil
		}
		err = t.AddOtherClusters(ctx, err)
		if !source.AnswersByDefault(ctx) {
			return false, err
		}
		t.PrintNote("warning: no configuration is recovered: %v", err)
		return false, nil
	}

	lacksIdentity := len(m.Recipients) > 0 && !source.HasIdentity()
	cannotBeTrusted := !source.HasKey() && !cli.IsTerminal(t.In) && source.AnswersByDefault(ctx)
	if lacksIdentity || cannotBeTrusted {
		t.PrintNote("backup %s has a configuration; with --identity-file, repair recovers it, and reaches the hosts", m.ID)
		return false, nil
	}
	return true, nil
}

// refuseOtherEndpoints returns an error if etcdctl's variable names another cluster than the configuration.
func (c *recoveredConfig) refuseOtherEndpoints() error {
	named := os.Getenv("ETCDCTL_ENDPOINTS")
	if named == "" {
		return nil
	}
	cfg, err := config.ParseTolerant(c.file, c.text, os.LookupEnv)
	if err != nil {
		return err
	}

	var known []string
	for _, cl := range cfg.Sorted() {
		known = append(known, setting.Texts(cl.Endpoints)...)
		for _, m := range cl.Members {
			known = append(known, string(m.ClientURL))
		}
	}

	for endpoint := range strings.SplitSeq(named, ",") {
		url := "http://" + withoutScheme(endpoint)
		isKnown := slices.ContainsFunc(known, func(k string) bool { return withoutScheme(k) == withoutScheme(endpoint) })
		if isKnown || network.IsLoopbackURL(url) {
			return nil
		}
	}
	return message.Usage("ETCDCTL_ENDPOINTS names no member of the cluster in the backup: unset it to repair that cluster, "+
		"or give --endpoints %s to work on the other one", named)
}

func withoutScheme(url string) string {
	return strings.TrimPrefix(strings.TrimPrefix(url, "http://"), "https://")
}

// confirm shows an untrusted configuration, and returns an error unless a person confirms it.
func (c *recoveredConfig) confirm(ctx context.Context) error {
	if !config.IsUntrusted(c.text) {
		return nil
	}

	var isConfirmed bool
	if cli.IsTerminal(c.env.In) {
		fmt.Fprintf(c.env.Err, "%s\n", c.text)
		var err error
		isConfirmed, err = c.env.AskWhether(ctx, "the commands, files and addresses in this configuration are yours")
		if err != nil {
			return err
		}
	}
	if isConfirmed {
		c.text, c.wasConfirmed = config.MarkConfirmed(c.text), true
		return nil
	}

	recoverByHand := message.Run("config recover", c.cluster).With(c.storeFlags()...).
		Noting("writes it; when you have read it, run repair without --store")
	return agents.Refusal{
		What: "no signature confirms the configuration in the backup, and no person has confirmed it",
		Risk: "whoever can write to the store could have written it, and repair would run its commands",
	}.Offering(message.After("give the key file that names your signer, or use a terminal"), recoverByHand)
}

// storeFlags returns the flags of the call that lead to the backups.
func (c *recoveredConfig) storeFlags() (flags []message.Flag) {
	for _, name := range []string{"store", "path", "identity-file"} {
		if c.env.Flags.Changed(name) {
			flags = append(flags, cli.FlagsOf("--"+name, c.env.Flags.Lookup(name))...)
		}
	}
	return flags
}

// preview makes a configuration usable that is not written.
func (c *recoveredConfig) preview(got setup.Recovered) (err error) {
	if c.scratch, err = os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), largeTempDir), "requorum-plan-"); err != nil {
		return err
	}
	c.env.PrintNote("would write %s, the configuration of backup %s", c.file, got.Backup.ID)
	c.text, err = got.Preview(c.scratch)
	return err
}

// continueWith returns the configuration if it has a store of the flags, and otherwise nil.
func (c *recoveredConfig) continueWith(ctx context.Context, source *wiring.SourceFlags) (*recoveredConfig, error) {
	if err := source.CompleteURLs(); err != nil {
		return nil, err
	}
	cfg, err := config.ParseTolerant(c.file, c.text, os.LookupEnv)
	if err != nil {
		return nil, err
	}

	clusters := cfg.Sorted()
	i := slices.IndexFunc(clusters, func(cl *config.Cluster) bool {
		paths, meant := setup.FindPaths(cfg, cl, source.Stores), cmp.Or(source.Path, c.cluster)
		isOnly := meant == "" && len(clusters) == 1 && len(paths) > 0
		isNamed := source.Path == "" && c.cluster == cl.Name && slices.Contains(paths, cl.Path)
		return isOnly || isNamed || slices.Contains(paths, meant)
	})
	if i < 0 {
		return nil, nil
	}
	c.cluster = clusters[i].Name

	if err := disk.RefusePlanted(c.file); err != nil {
		return nil, message.Usage("%v", err)
	}
	if err := c.refuseOtherEndpoints(); err != nil {
		return nil, err
	}

	wasUntrusted := config.IsUntrusted(c.text)
	if err := c.confirm(ctx); err != nil {
		return nil, err
	}
	c.env.PrintNote("continuing with %s", c.file)
	if c.note != nil {
		setup.WarnOfUnusedKey(c.env.Operator, source.Source, clusters[i], c.file)
	}
	if wasUntrusted {
		return c, c.replace(c.text)
	}
	return c, nil
}

// isOpen reports whether a repair without --store continues a rebuild. A person who has taken the single steps instead
// has left the note, beside a running service or a later backup.
func (c *recoveredConfig) isOpen(ctx context.Context) bool {
	if c.note == nil {
		return false
	}
	if setup.ServiceFor(c.file) != nil && setup.IsServiceActive(ctx) {
		return false
	}
	if c.note.IsInRepair {
		return true
	}

	t, err := c.env.Target(c.cluster)
	if err != nil {
		return false // the ordinary repair reports it
	}
	newest, isKnown := t.LatestBackup(ctx) // the repair reports a store that fails
	return isKnown && !newest.Time.After(c.note.BackupTime)
}

// load returns the cluster as the configuration and the files of this machine are now.
func (c *recoveredConfig) load() (*wiring.Target, error) {
	if c.isPlan {
		cfg, err := config.ParseTolerant(c.file, c.text, os.LookupEnv)
		if err != nil {
			return nil, err
		}
		if c.scratch != "" {
			cfg.SpoolDir, cfg.AllowTmpfsSpool = config.Path(c.scratch), true
		}
		c.env.Unwritten = cfg
	}

	t, err := c.env.Target(c.cluster)
	if err != nil {
		return nil, err
	}
	c.cluster = t.Settings.Name
	if service := setup.ServiceFor(c.file); service != nil && !c.isPlan { // before root creates them
		return t, service.CreateDirs(t.Config, t.Settings)
	}
	return t, nil
}

func (c *recoveredConfig) replace(text []byte) error {
	c.text = text
	if c.isPlan {
		return nil
	}
	return setup.ReplaceFile(c.file, text)
}

func (c *recoveredConfig) saveNote() error {
	if c.isPlan {
		return nil
	}
	return c.note.Write(c.file)
}

func (c *recoveredConfig) close() {
	if c != nil && c.scratch != "" {
		_ = os.RemoveAll(c.scratch) // the system clears its temporary files
	}
}
