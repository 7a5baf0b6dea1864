package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// discoverUnlessConfigured makes the cluster of this machine that of the call, if there is no configuration. It writes
// one, so that the remedies can be continued and undone like any other run. That file and the backups stay beside the
// default spool, also with --spool-dir, because the next repair must find them. A plan sets r.Cluster instead.
//
// With a configuration, with --store, or if the operator has edited the file of an earlier repair, it returns nil.
func (r *Run) discoverUnlessConfigured(ctx context.Context) (*setup.FoundCluster, error) {
	if len(r.Source.Stores)+len(r.Source.Endpoints) > 0 {
		return nil, r.refuseDataDirBesideStore()
	}
	if file, err := config.Find(r.Session.CommandLine.ConfigFile()); err == nil {
		if r.DataDir != "" {
			return nil, message.Usage("--data-dir is for a machine without a configuration, and %s exists", file)
		}
		return nil, nil
	}
	flags := config.Flags{Cluster: cmp.Or(r.Name, config.FoundCluster), Stores: []string{"file:///"}}
	if d := kube.FindDistribution(r.DataDir); d != nil && !d.UsesSQLite {
		return nil, refuseDistribution(d.Distribution, flags.Cluster)
	}
	defaults, err := config.FromFlags(flags)
	if err != nil {
		return nil, err
	}
	spool := string(defaults.SpoolDir)
	if r.DataDir == "" { // the file can have what no search finds
		isUsed, err := r.useEditedFile(config.Flags{Cluster: flags.Cluster, SpoolDir: spool}, nil)
		if isUsed || err != nil {
			return nil, err
		}
	}
	if r.Plan {
		if err := r.createScratch(); err != nil {
			return nil, err
		}
	}
	search := setup.Search{DataDir: r.DataDir, AssumesLayout: true, InOutage: true, RepairDir: setup.RepairDir(spool)}
	if file, isFile := strings.CutPrefix(r.RestoreFrom.From, "file:"); isFile {
		db, err := openDatabase(ctx, file, cmp.Or(r.scratch, r.Source.SpoolDir, spool))
		if err != nil {
			return nil, fmt.Errorf("--from %s: %w", r.RestoreFrom.From, err)
		}
		defer db.Close()
		search.Snapshot = fmt.Sprint("/dev/fd/", db.Fd())
	}
	// etcdctl's endpoints and TLS files may be those of another cluster, and the search finds those of this machine.
	if flags.Username, flags.Password, err = r.ReadLogin(); err != nil {
		return nil, err
	}
	if flags.Username != "" && flags.Password == "" {
		return nil, message.Usage("ETCDCTL_USER has no password: write NAME:PASSWORD, or set ETCDCTL_PASSWORD")
	}
	r.Session.Operator.Progress().Say("Searching for etcd on this machine ...")
	found, err := setup.Inspect(ctx, r.Session, flags, search)
	if err != nil {
		return nil, r.explainFailedSearch(err)
	}
	if d := found.Distribution(); d != "" {
		return nil, refuseDistribution(d, flags.Cluster)
	}
	r.Session.Operator.Note("%s", found)
	if name := found.EarlierName(); name != "" {
		r.Session.Operator.Note("an earlier repair has called this cluster %s; its backups are used", name)
		flags.Cluster, r.Name = name, name
		r.Opener.Adopt(r.Session.CommandLine.ConfigFile(), name)
	}
	flags.SpoolDir = spool
	if isUsed, err := r.useEditedFile(flags, found); isUsed || err != nil {
		return nil, err
	}
	if r.Plan {
		return found, r.openPreview(found, flags)
	}
	file, err := found.WriteForRepair(flags, cluster.Hostname())
	r.Opener.Adopt(file, r.Name)
	if err != nil {
		return nil, r.offerDataDir(err)
	}
	r.Session.Operator.Note("wrote this to %s; backups of the repair stay beside it, unencrypted", file)
	return found, nil
}

// openPreview sets the cluster of a plan from a configuration that is not written.
func (r *Run) openPreview(found *setup.FoundCluster, flags config.Flags) error {
	cfg, err := found.PreviewForRepair(flags, cluster.Hostname(), r.scratch)
	if err != nil {
		return r.offerDataDir(err)
	}
	if r.Cluster, err = r.Session.Open(cfg, flags.Cluster); err != nil {
		return err
	}

	if _, err := os.Stat(cfg.File); err == nil { // the offered commands can use the file of an earlier repair
		r.Opener.Adopt(cfg.File, r.Name)
	} else {
		r.Session.Operator.Note("without --plan, repair writes this to %s, which other commands need", cfg.File)
	}
	return r.Source.Override(r.Cluster)
}

// refuseDataDirBesideStore returns an error if the flags are those of restore --data-dir.
func (r *Run) refuseDataDirBesideStore() error {
	if r.DataDir == "" {
		return nil
	}
	c, err := r.Opener.OpenRequested()
	if err != nil {
		return err
	}

	restore := message.Run("restore", c.Settings.Name).With(message.Flag{Name: "--data-dir", Value: r.DataDir})
	return &message.Error{
		Err:   message.Usage("with --store or REQUORUM_STORE, repair reads no data dir"),
		Offer: message.Of(restore.Noting("writes the data dir from the backups")),
	}
}

// explainFailedSearch returns the error of a search for etcd with the ways out, which need no configuration.
func (r Request) explainFailedSearch(err error) error {
	if errors.Is(err, etcd.ErrAuth) {
		return fmt.Errorf("there is no configuration, so give the login of etcd's root user as "+
			"ETCDCTL_USER=root:PASSWORD: %w", etcd.ErrAuth)
	}

	if !errors.Is(err, setup.ErrNoServer) {
		return r.offerDataDir(fmt.Errorf("there is no configuration, and the search for etcd has failed: %w", err))
	}

	stopped := message.Repeat(message.Flag{Name: "--data-dir", Value: "DIR"}).
		OnlyIf("etcd is only stopped, and its data is still in DIR")
	elsewhere := message.After("log in on the machine of a member, as root").
		OnlyIf("etcd is on another machine, or belongs to another user")
	return &message.Error{Err: message.Usage("no etcd was found on this machine, and there is no configuration"),
		Offer: message.Of(stopped, r.chooseRestore(), elsewhere)}
}

// offerDataDir adds the restore that needs no host to an error that keeps a repair from the hosts.
func (r Request) offerDataDir(err error) error {
	return &message.Error{Err: err, Offer: message.Of(r.chooseRestore())}
}

// chooseRestore returns the restore that needs no host, from the source of the call.
func (r Request) chooseRestore() message.Choice {
	if strings.HasPrefix(r.RestoreFrom.From, "file:") {
		return decide.OfferDataDir(message.RunGlobal("restore").With(message.From(r.RestoreFrom.From)))
	}
	return decide.OfferStore()
}

// refuseDistribution returns the refusal for the etcd of a distribution, on a machine without a configuration.
func refuseDistribution(d kube.Distribution, cluster string) error {
	return d.Refusal(cluster).Offering(d.Steps(cluster).OnlyIf("most servers have lost their data, or stay off").
		After("get the configuration back with requorum config recover"))
}

// useEditedFile lets the call use the configuration of an earlier repair, if the operator has edited it.
func (r *Run) useEditedFile(flags config.Flags, found *setup.FoundCluster) (isUsed bool, _ error) {
	file, err := setup.FindEditedRepair(flags, found)
	if file != "" {
		r.Opener.Adopt(file, r.Name)
		r.Session.Operator.Note("%s was edited, and is used; remove it to search for etcd again", file)
	}
	return file != "", err
}

// openDatabase opens a snapshot. It unpacks one that is packed, into a file without a name in the spool.
func openDatabase(ctx context.Context, path, spool string) (*os.File, error) {
	if _, err := dbfile.ReadMembers(path); err == nil {
		return os.Open(path)
	}
	if err := disk.MkdirAll(spool); err != nil {
		return nil, err
	}
	db, err := disk.Temp(spool)
	if err != nil {
		return nil, err
	}
	if err := history.FileSource(path, 0).Write(ctx, db, func(int64) {}); err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}
