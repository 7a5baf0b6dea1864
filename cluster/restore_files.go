package cluster

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/files"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A FilesRequest asks for the certificates and keys of a backup on the machines of the cluster.
type FilesRequest struct {
	Plan bool // only plans, and writes nothing
	Yes  bool // answers the question

	At      string   // the backup; default the newest
	Without []string // members or machines that are left out
	OtherCA bool     // the CA of a control plane that is set up may be replaced
}

// A FilesOperator sees and confirms the files that are written.
type FilesOperator interface {
	// ShowFiles shows every plan, also one that needs no answer.
	ShowFiles(*files.Plan)
	// ConfirmFiles asks whether to write the files that were shown.
	ConfirmFiles(context.Context) (bool, error)
}

// RestoreFiles writes the configured files of a backup. The plan is nil unless it was carried out, or only it was asked
// for. Beside a plan, the error is [restore.ErrPartly] if the backup lacks files.
func (c *Cluster) RestoreFiles(ctx context.Context, r FilesRequest, op FilesOperator) (*files.Plan, error) {
	plan, err := c.planFiles(ctx, r)
	c.Reporter().Close()
	if err != nil {
		return nil, err
	}
	op.ShowFiles(plan)
	if r.Plan {
		return plan, nil
	}

	if !r.Yes && len(plan.Files) > 0 {
		if yes, err := op.ConfirmFiles(ctx); !yes {
			return nil, cmp.Or(err, restore.ErrDeclined)
		}
	}
	if err := plan.Apply(ctx); err != nil {
		return nil, err
	}
	if len(plan.Missing) > 0 {
		return plan, fmt.Errorf("%w: backup %s lacks %s", restore.ErrPartly, plan.Backup, strings.Join(plan.Missing, ", "))
	}
	return plan, nil
}

func (c *Cluster) planFiles(ctx context.Context, r FilesRequest) (*files.Plan, error) {
	if len(c.Settings.Files) == 0 {
		return nil, message.Usage("cluster %s has no files in the configuration, and only those are written; "+
			"%s lists the files of a backup", c.Settings.Name, message.Mention(ctx, "show"))
	}
	members, err := c.placeFileMachines(r)
	if err != nil {
		return nil, err
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	finder, point, err := c.FindPointIn(ctx, repo, history.Request{At: r.At, Stored: true, Installs: true})
	if err != nil {
		return nil, err
	}
	defer finder.Close()
	snap := kube.NearestBackup(finder.Snaps, point.Backup, point.Line, point.Revision)
	if r.At == "" {
		snap = c.mindRestore(ctx, repo, finder, snap)
	}
	if _, err := finder.Resolve(ctx, history.Request{At: snap.ID, Whole: true, Installs: true}); err != nil {
		return nil, err
	}
	stored, earlier, err := kube.LoadAllFiles(ctx, repo, kube.Ancestry(finder.Lines, finder.Snaps, snap.ID))
	if err != nil {
		return nil, err
	}
	if earlier.ID != "" {
		c.Note("the files that backup %s could not read are taken from backup %s", snap.ID, earlier.ID)
	}
	var etcdCA string
	if c.Settings.TLS != nil {
		etcdCA = string(c.Settings.TLS.CA)
	}
	again := []string{"restore-files", c.Settings.Name}
	if r.At != "" { // the id of the backup would lead to a restore without its captured changes
		again = append(again, "--at", r.At)
	}
	return files.Request{Members: members, Paths: setting.Texts(c.Settings.Files), Backup: snap.ID, Stored: stored,
		OtherCA: r.OtherCA, EtcdCA: etcdCA, AreControlPlane: len(c.Settings.ControlPlane) > 0,
		Restore: c.SpellRestoreAfter(r, "--replace-healthy", c.Settings.Name),
		Command: c.Command() + " " + message.QuoteCommand(again...),
		Kubeadm: sync.OnceValues(func() (*kube.KubeadmConfig, error) {
			kubeadm, err := files.ReadKubeadm(ctx, finder, point, stored)
			if kubeadm != nil {
				kubeadm.PlaceOn(c.listNodes())
			}
			return kubeadm, err
		})}.Plan(ctx)
}

// listNodes returns the machines of the members, as kubeadm names them.
func (c *Cluster) listNodes() (nodes []kube.Machine) {
	for _, m := range c.Settings.Members {
		if peer, err := url.Parse(string(m.PeerURL)); err == nil {
			nodes = append(nodes, kube.Machine{Name: m.Name, Address: peer.Hostname()})
		}
	}
	return nodes
}

// mindRestore returns the backup whose files are written by default. The backups after a restore on new machines have
// the files of these machines. Only a person knows whether other contents are intended.
func (c *Cluster) mindRestore(ctx context.Context, backups kube.Backups, finder *history.Finder,
	latest catalog.Snapshot) catalog.Snapshot {
	before := kube.FilesBeforeRestore(finder.Lines, finder.Snaps, latest)
	if kube.FilesMissingSince(ctx, backups, finder.Snaps, before, latest) {
		c.Note("the backups since the restore lack files, so those of the last backup before it are used")
		return before
	}
	old, _ := kube.LoadFiles(ctx, backups, before) // what cannot be read cannot be offered
	now, _ := kube.LoadFiles(ctx, backups, latest)
	maps.DeleteFunc(old, func(path string, data []byte) bool { return now[path] == nil || bytes.Equal(now[path], data) })
	if len(old) > 0 {
		// The id of the backup would lead to a restore without its captured changes.
		c.Note("warning: before the last restore, the files had OTHER contents. Unless you have changed them on "+
			"purpose, write those: %s", message.Mention(ctx, "restore-files", c.Settings.Name, "--at", before.Line))
	}
	return latest
}

// placeFileMachines returns the machines that get the files.
func (c *Cluster) placeFileMachines(r FilesRequest) ([]hostapi.Placed, error) {
	if c.Settings.Distribution != "" { // it has no members, and needs its files on the server that restores
		return c.Place([]config.Member{{Name: Hostname(), Host: hostapi.HostLocal}})
	}
	machines, err := c.Place(c.Settings.FileMachines())
	if err != nil {
		return nil, err
	}
	isMachine := func(name string) bool {
		return slices.ContainsFunc(machines, func(m hostapi.Placed) bool { return m.Name == name })
	}
	members := slices.DeleteFunc(slices.Clone(r.Without), isMachine)
	if err := c.ValidateRestore(RestoreRequest{Without: members}); err != nil {
		return nil, err
	}
	machines = slices.DeleteFunc(machines, func(m hostapi.Placed) bool { return slices.Contains(r.Without, m.Name) })
	if len(machines) == 0 {
		return nil, message.Usage("every machine is left out with --without")
	}
	return machines, nil
}

// SpellRestoreAfter returns the restore of the state that the files belong to, with further words.
func (c *Cluster) SpellRestoreAfter(r FilesRequest, more ...string) string {
	words := []string{"restore", c.Settings.Name}
	if r.At != "" {
		words = append(words, "--at", r.At)
	}
	if c.Session.AllowUnsigned {
		words = append(words, archive.UnsignedFlag)
	}
	for _, name := range r.Without {
		if slices.ContainsFunc(c.Settings.Members, func(m config.Member) bool { return m.Name == name }) {
			words = append(words, "--without", name)
		}
	}
	return c.Command() + " " + message.QuoteCommand(append(words, more...)...)
}
