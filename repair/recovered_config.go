package repair

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/setup"
)

// A recoveredConfig is a configuration from a backup. With --plan, it changes only in memory.
type recoveredConfig struct {
	run     *Run
	file    string
	cluster string
	text    []byte
	note    *setup.RebuildNote // nil once the rebuild is complete

	wasConfirmed bool // this call has asked whether it is the operator's
}

// findRecovered returns the configuration of a rebuild, or nil if the call is an ordinary repair.
func (r *Run) findRecovered(ctx context.Context) (*recoveredConfig, error) {
	namesStore := len(r.Source.Stores) > 0
	if r.DataDir != "" || r.NamesConnection {
		return nil, nil
	}

	rc := &recoveredConfig{run: r, cluster: r.Name}
	var err error
	if rc.file, err = config.Find(r.Session.CommandLine.ConfigFile()); err == nil {
		rc.text, err = disk.ReadFile(rc.file)
	}

	isMissing := errors.Is(err, config.ErrNoFile) || errors.Is(err, fs.ErrNotExist)
	switch {
	case isMissing && namesStore:
		return rc.recoverFromStores(ctx)
	case !config.IsRecovered(rc.text): // the ordinary repair reports a file that it cannot read
		return nil, nil
	}

	if rc.note, err = setup.ReadRebuildNote(rc.file); err != nil {
		return nil, err
	}
	if namesStore {
		return rc.matchStores(ctx)
	}
	if !rc.isOpen(ctx) {
		return nil, nil
	}
	return rc, nil
}

// recoverFromStores reads the configuration in the stores of the flags. It returns nil if they have none that this
// call can use, because flags alone describe a cluster, too.
func (rc *recoveredConfig) recoverFromStores(ctx context.Context) (*recoveredConfig, error) {
	r := rc.run
	c, err := r.Opener.OpenStored(ctx)
	if err != nil {
		return nil, err
	}
	isUsable, err := r.hasUsableConfig(ctx, c)
	if !isUsable {
		return nil, err
	}

	if err := r.useKeys(c); err != nil {
		return nil, err
	}
	rc.file = cmp.Or(r.Session.CommandLine.ConfigFile(), setup.RecoveredFile())
	got, err := setup.Recover(ctx, c,
		setup.RecoverRequest{To: rc.file, UsesFoundSpool: r.Source.SpoolDir != "", ReadLogin: r.ReadLogin})
	if err != nil {
		return nil, err
	}
	rc.cluster, rc.note, rc.text = got.Backup.Cluster, &got.Note, got.Text
	got.WarnOfOutdatedKey(r.Session.Operator, rc.file)

	if err := rc.refuseOtherEndpoints(); err != nil {
		return nil, err
	}
	if err := rc.confirm(ctx); err != nil {
		return nil, err
	}
	got.Text = rc.text
	if rc.run.Plan {
		return rc, rc.preview(got)
	}

	if err := got.Write(rc.file); err != nil {
		return nil, err
	}
	rc.run.Session.Operator.Note("wrote %s, the configuration of backup %s", rc.file, got.Backup.ID)
	return rc, nil
}

// useKeys gives a result of [Opener.OpenStored] the keys of the request.
func (r Request) useKeys(c *cluster.Cluster) error {
	if r.Source.IdentityFile != "" {
		path, err := filepath.Abs(r.Source.IdentityFile)
		if err != nil {
			return err
		}
		c.Settings.IdentityFile = config.File(path)
	}
	return c.AddSigners(r.Source.Signers, c.Settings.IdentityFile)
}

// hasUsableConfig reports whether a backup has a configuration that these flags can recover. It reads no key, which
// may come from a pipe. If there is no backup at all, that is an error unless etcd runs on this machine.
func (r *Run) hasUsableConfig(ctx context.Context, c *cluster.Cluster) (bool, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return false, err
	}

	m, err := setup.NewestConfigured(ctx, repo, func(error) {}) // the recovery warns of damaged manifests
	if err != nil {
		if len(history.Load(ctx, repo).Snaps) > 0 { // else err has the reason
			return false, nil
		}
		err = c.AddOtherClusters(ctx, err)
		if !isDefaultEndpointOpen(ctx) {
			return false, err
		}
		c.Note("warning: no configuration is recovered: %v", err)
		return false, nil
	}

	lacksIdentity := len(m.Recipients) > 0 && r.Source.IdentityFile == ""
	cannotBeTrusted := !r.hasKey() && !r.Console.CanAnswer() && isDefaultEndpointOpen(ctx)
	if lacksIdentity || cannotBeTrusted {
		c.Note("backup %s has a configuration; with --identity-file, repair recovers it, and reaches the hosts", m.ID)
		return false, nil
	}
	return true, nil
}

// isDefaultEndpointOpen reports whether something listens where a command without --endpoints expects etcd.
func isDefaultEndpointOpen(ctx context.Context) bool {
	endpoint, _, _ := strings.Cut(cmp.Or(os.Getenv("ETCDCTL_ENDPOINTS"), cluster.DefaultEndpoint), ",")
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	return Dialer(DialDirectly).Answers(ctx, endpoint)
}

// refuseOtherEndpoints returns an error if etcdctl's variable names another cluster than the configuration.
func (rc *recoveredConfig) refuseOtherEndpoints() error {
	named := os.Getenv("ETCDCTL_ENDPOINTS")
	if named == "" {
		return nil
	}
	cfg, err := config.ParseTolerant(rc.file, rc.text, os.LookupEnv)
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
	return message.Usage("ETCDCTL_ENDPOINTS names no member of the cluster in the backup: unset it to repair that "+
		"cluster, or give --endpoints %s to work on the other one", named)
}

func withoutScheme(url string) string {
	return strings.TrimPrefix(strings.TrimPrefix(url, "http://"), "https://")
}

// confirm shows an untrusted configuration, and returns an error unless the operator confirms it.
func (rc *recoveredConfig) confirm(ctx context.Context) error {
	if !config.IsUntrusted(rc.text) {
		return nil
	}

	var isConfirmed bool
	if rc.run.Console.CanAnswer() {
		var err error
		if isConfirmed, err = rc.run.Operator.ConfirmConfig(ctx, rc.text); err != nil {
			return err
		}
	}
	if isConfirmed {
		rc.text, rc.wasConfirmed = config.MarkConfirmed(rc.text), true
		return nil
	}

	recoverByHand := message.Run("config recover", rc.cluster).With(rc.storeFlags()...).
		Noting("writes it; when you have read it, run repair without --store")
	return agents.Refusal{
		What: "no signature confirms the configuration in the backup, and no person has confirmed it",
		Risk: "whoever can write to the store could have written it, and repair would run its commands",
	}.Offering(message.After("give the key file that names your signer, or use a terminal"), recoverByHand)
}

// storeFlags returns the flags of the call that lead to the backups.
func (rc *recoveredConfig) storeFlags() []message.Flag {
	source := rc.run.Source
	flags := message.Each("--store", source.Stores...)
	if source.Path != "" {
		flags = append(flags, message.Flag{Name: "--path", Value: source.Path})
	}
	if source.IdentityFile != "" {
		flags = append(flags, message.Flag{Name: "--identity-file", Value: source.IdentityFile})
	}
	return flags
}

// preview makes a configuration usable that is not written.
func (rc *recoveredConfig) preview(got setup.Recovered) (err error) {
	if err := rc.run.createScratch(); err != nil {
		return err
	}
	rc.run.Session.Operator.Note("would write %s, the configuration of backup %s", rc.file, got.Backup.ID)
	rc.text, err = got.Preview(rc.run.scratch)
	return err
}

// matchStores returns the configuration if it has a store of the flags, and otherwise nil.
func (rc *recoveredConfig) matchStores(ctx context.Context) (*recoveredConfig, error) {
	source := rc.run.Source
	if err := source.CompleteURLs(); err != nil {
		return nil, err
	}
	cfg, err := config.ParseTolerant(rc.file, rc.text, os.LookupEnv)
	if err != nil {
		return nil, err
	}

	clusters := cfg.Sorted()
	i := slices.IndexFunc(clusters, func(cl *config.Cluster) bool {
		paths, meant := setup.FindPaths(cfg, cl, source.Stores), cmp.Or(source.Path, rc.cluster)
		isOnly := meant == "" && len(clusters) == 1 && len(paths) > 0
		isNamed := source.Path == "" && rc.cluster == cl.Name && slices.Contains(paths, cl.Path)
		return isOnly || isNamed || slices.Contains(paths, meant)
	})
	if i < 0 {
		return nil, nil
	}
	rc.cluster = clusters[i].Name

	if err := disk.RefusePlanted(rc.file); err != nil {
		return nil, message.Usage("%v", err)
	}
	if err := rc.refuseOtherEndpoints(); err != nil {
		return nil, err
	}

	wasUntrusted := config.IsUntrusted(rc.text)
	if err := rc.confirm(ctx); err != nil {
		return nil, err
	}
	rc.run.Session.Operator.Note("continuing with %s", rc.file)
	if rc.note != nil {
		setup.WarnOfUnusedKey(rc.run.Session.Operator, *source, clusters[i], rc.file)
	}
	if wasUntrusted {
		return rc, rc.replace(rc.text)
	}
	return rc, nil
}

// isOpen reports whether a repair without --store continues a rebuild. A person who has taken the single steps instead
// has left the note, beside a running service or a later backup.
func (rc *recoveredConfig) isOpen(ctx context.Context) bool {
	if rc.note == nil {
		return false
	}
	if setup.ServiceFor(rc.file) != nil && setup.IsServiceActive(ctx) {
		return false
	}
	if rc.note.IsInRepair {
		return true
	}

	c, err := rc.run.Opener.OpenConfigured(rc.cluster)
	if err != nil {
		return false // the ordinary repair reports it
	}
	newest, isKnown := c.LatestBackup(ctx) // the repair reports a store that fails
	return isKnown && !newest.Time.After(rc.note.BackupTime)
}

// open returns the cluster in the file or, in a plan, in the text that is not written.
func (rc *recoveredConfig) open() (*cluster.Cluster, error) {
	if !rc.run.Plan {
		return rc.run.Opener.OpenConfigured(rc.cluster)
	}
	cfg, err := config.ParseTolerant(rc.file, rc.text, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	if rc.run.scratch != "" {
		cfg.SpoolDir, cfg.AllowTmpfsSpool = config.Path(rc.run.scratch), true
	}
	return rc.run.Session.Open(cfg, rc.cluster)
}

// load returns the cluster as the configuration and the files of this machine are now.
func (rc *recoveredConfig) load() (*cluster.Cluster, error) {
	c, err := rc.open()
	if err != nil {
		return nil, err
	}
	rc.cluster = c.Settings.Name
	if service := setup.ServiceFor(rc.file); service != nil && !rc.run.Plan { // before root creates them
		return c, service.CreateDirs(c.Config, c.Settings)
	}
	return c, nil
}

func (rc *recoveredConfig) replace(text []byte) error {
	rc.text = text
	if rc.run.Plan {
		return nil
	}
	return setup.ReplaceFile(rc.file, text)
}

func (rc *recoveredConfig) saveNote() error {
	if rc.run.Plan {
		return nil
	}
	return rc.note.Write(rc.file)
}
