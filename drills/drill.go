package drills

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ErrObjective means that the restore is proven, but an objective was missed.
var ErrObjective = errors.New("an objective was missed")

// Repository is the repository of a drill. *repository.Repository implements it.
type Repository interface {
	restore.Repository
	Recorded(ctx context.Context, since time.Time) ([]catalog.Run, error)
	// MarkDrilled stores what a drill proved about a backup, beside the backup.
	MarkDrilled(ctx context.Context, snap catalog.Snapshot, found catalog.Rehearsal) error
	Shelf
}

// Shelf stores the reports of drills. *repository.Repository implements it.
type Shelf interface {
	StoreDrill(ctx context.Context, d catalog.Drill, files map[string][]byte) error
	Drills(ctx context.Context) ([]repository.StoredDrill, error)
	DrillFile(ctx context.Context, d catalog.Drill, file, store string) ([]byte, error)
	DrillFailure(ctx context.Context, d catalog.Drill) (string, error)
	Fields() archive.Fields
}

// Etcd is a client of the restored cluster. It is safe for concurrent use.
type Etcd interface {
	Registrar
	Contents
	Close() error
}

// Asked are the objectives. 0 means that there is no objective.
type Asked struct{ RPO, RTO, DrillAge time.Duration }

// Common contains the options of both kinds of drills.
type Common struct {
	ID         string // of the drill; "" means a new one
	Cluster    string
	Repository Repository
	Asked      Asked
	Settings   Settings
	By         Starter
	Versions   Versions // Etcd is the version of the restored members
	Signer     *Signer  // nil means that reports are not signed

	// Readiness answers whether a restore of the real cluster would work. It is called after the drill, and can be nil.
	Readiness func(context.Context) *diagnosis.Readiness

	// Advise returns what to try after an error, or "". It can be nil.
	Advise func(error) string
	// Code returns the exit code for an error. It can be nil.
	Code func(error) int

	Progress restore.Progress // can be nil
	Log      *slog.Logger     // can be nil
	Now      func() time.Time // can be nil
}

// Options configure a drill in a sandbox.
type Options struct {
	Common
	At    string   // the backup, in the format of a restore; "" means the newest of the current line
	Names []string // of the members; empty means the members in the backup
	// LostAt is when the cluster was lost, in the scenario of the drill. The drill restores the newest state before
	// that. Zero means the start of the drill.
	LostAt time.Time
	// QuotaBytes is the quota of the members' databases. 0 means that it is unknown, and then the members have no
	// quota.
	QuotaBytes int64
	Agents     []Rehearsed
	Dir        string // directory for sandboxes, which contain unencrypted databases

	// Restore contains the options of a real restore of this cluster. The drill sets its members, agents, spool
	// and progress.
	Restore restore.Options
	// Host returns the host of the members. find returns the server of a member.
	Host func(find func(member string) Server) hostapi.Host
	// Secure means that the members demand TLS from clients.
	Secure bool
	// Prepare is called with the directory of the new sandbox, before the functions below.
	Prepare func(dir string) error
	// Serve returns the server for a member. It does not start the server.
	Serve func(Place) Server
	// Open returns a client of the restored cluster.
	Open func(endpoints []string) (Etcd, error)
	// Untouched starts an etcd on a whole backup and its captured changes, if any, with its files in dir.
	Untouched func(ctx context.Context, dir string, point history.Point) (Untouched, error)
	// Quorum asks whether the real cluster has a quorum, for a limited time. It can be nil.
	Quorum func(context.Context) decide.Quorum
	// Compare compares the backup with the running cluster, without writing. It can be nil.
	Compare func(ctx context.Context, m catalog.Manifest) (Comparison, error)
	// StoredUntil returns the newest stored revision, and the last time at which the running cluster was known to have no
	// later one. The RPO counts from then. It is nil for a cluster without capture.
	StoredUntil func(ctx context.Context) catalog.Moment
}

// complete sets the defaults.
func (c *Common) complete() {
	if c.ID == "" {
		c.ID = catalog.NewID(catalog.KindDrill)
	}
	if c.Log == nil {
		c.Log = slog.New(slog.NewTextHandler(io.Discard, nil))
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Progress == nil {
		c.Progress = progress.Discard{}
	}
	if c.Advise == nil {
		c.Advise = func(error) string { return "" }
	}
	if c.Code == nil {
		c.Code = func(error) int { return 1 }
	}
}

// drill is a running drill in a sandbox.
type drill struct {
	Options
	stepLog
	report   Report
	finder   *history.Finder // has chosen the point, and has its captured changes
	snap     catalog.Snapshot
	manifest catalog.Manifest
	at       string // names the chosen point for the restore
	box      *sandbox
	probes   []*probe
	plan     restore.Plan

	hasChanges bool  // the stores have captured changes
	broken     error // why the chosen point lacks some of them, or nil
}

// Plan returns the report that a drill would begin with: the chosen backup and the settings. It reads the stores, but
// changes nothing.
func Plan(ctx context.Context, o Options) (Report, error) {
	d := newDrill(o)
	err := d.chooseBackup(ctx)
	d.report.Steps = d.steps
	d.report.fillLists()
	return d.report, err
}

func newDrill(o Options) *drill {
	o.complete()
	d := &drill{Options: o, report: newReport(&o.Common, Sandbox)}
	d.stepLog.now, d.stepLog.progress = o.Now, o.Progress
	return d
}

// Run runs a drill in a sandbox. If it fails, Run returns the error together with the report. The error is
// [ErrObjective] if the restore is proven and only an objective was missed.
//
// Run stores the report and a record of the run, and marks the backup if the drill proved something about its data. If
// some stores fail, the error contains a [*StoreFailure]. If ctx ends, Run stores nothing, because an interrupted drill
// proves nothing.
func Run(ctx context.Context, o Options) (Report, error) {
	d := newDrill(o)
	var quorum decide.Quorum
	var asking sync.WaitGroup
	if d.Quorum != nil {
		asking.Go(func() { quorum = d.Quorum(ctx) })
	}

	Sweep(ctx, d.Dir, d.Log)
	err := d.chooseBackup(ctx)
	if err == nil {
		err = d.runInSandbox(ctx)
	}
	if d.hasChanges && (err == nil || isAboutChanges(err)) { // the proof marks what did not apply
		err = cmp.Or(err, d.runStep(proofStep, func() ([]string, error) { return d.proveChanges(ctx) }))
	}
	asking.Wait()
	d.report.Quorum = quorum
	if context.Cause(ctx) != nil {
		return d.report, context.Cause(ctx)
	}
	if err == nil {
		err = d.runStep("objective", func() ([]string, error) { return checkObjectives(&d.report, d.Asked) })
	}
	d.report.Steps = d.steps
	if isAboutChanges(err) {
		d.snap = catalog.Snapshot{} // so that it is not marked
	}
	return d.Common.finish(ctx, &d.report, d.snap, err)
}

// loadStores lists the backups.
func (d *drill) loadStores(ctx context.Context) *history.Finder {
	f := history.LoadFinder(ctx, d.Repository, d.Now())
	f.Create = func(int64) (*os.File, error) {
		if err := disk.MkdirAll(d.Dir); err != nil {
			return nil, err
		}
		return disk.Temp(d.Dir)
	}
	return f
}

// chooseBackup chooses what is restored, and begins the report with it.
func (d *drill) chooseBackup(ctx context.Context) error {
	return d.runStep("source", func() ([]string, error) {
		var stored catalog.Moment
		if d.StoredUntil != nil && d.At == "" {
			stored = d.StoredUntil(ctx)
		}
		f, at := d.loadStores(ctx), d.At
		d.finder, d.hasChanges = f, f.HasChanges(ctx)
		if at == "" && !d.LostAt.IsZero() { // later backups did not exist yet
			at = d.LostAt.Format(time.RFC3339Nano)
			f.Snaps = slices.DeleteFunc(f.Snaps, func(s catalog.Snapshot) bool { return s.Time.After(d.LostAt) })
		}
		point, err := f.Resolve(ctx, history.Request{At: at, Stored: true, Installs: true,
			Whole: d.At == "" && !d.hasChanges})
		if err != nil {
			return nil, err
		}
		if line, _ := catalog.Current(f.Lines); point.Line == line.Line && point.Revision >= stored.Revision &&
			stored.Time.After(point.Time) {
			point.Time = stored.Time
		}
		d.setSource(point)
		d.setLoss(ctx, point)
		d.nameMembers()
		evidence := []string{d.report.Source.describe()}
		if point.Note != "" {
			evidence = append(evidence, point.Note)
		}
		if f.Unlisted() != nil {
			evidence = append(evidence, "not every store answered: "+f.Unlisted().Error())
		}
		d.report.Notes = append(d.report.Notes, f.Holdings().Doubts()...)
		return evidence, nil
	})
}

// setSource adds the chosen point to the report.
func (d *drill) setSource(point history.Point) {
	snap, m := point.Backup, *point.Manifest
	d.snap, d.manifest, d.at = snap, m, point.Ref()
	s := newSource(m)
	s.ID, s.Line, s.Revision, s.Time, s.Stores = snap.ID, snap.Line, point.Revision, snap.Time, snap.Stores
	s.Verified, s.Asked, s.Note = snap.VerifiedAt, d.At, point.Note
	s.Captured, d.broken = max(0, point.Revision-snap.Revision), breakOf(point)
	d.report.Source, d.report.Backup = s, &m.HashKV
}

// setLoss adds to the report how much a restore of the point would lose.
func (d *drill) setLoss(ctx context.Context, point history.Point) {
	restored, lost := cmp.Or(point.Time, point.Backup.Time), d.report.Started
	d.report.RPOBasis = "the age of the backup when the drill began: what would be lost had the cluster " +
		"been lost at that moment"
	if !d.LostAt.IsZero() {
		lost = d.LostAt
		d.report.RPOBasis = "the age of the backup at the assumed loss of the cluster, " + formatTime(lost)
		d.report.ReactionSeconds = d.report.Started.Sub(lost).Seconds()
	}
	d.report.RPOSeconds = max(0, lost.Sub(restored).Seconds())
	if d.StoredUntil != nil && d.At == "" || point.Chain != nil { // the time between backups is not what can be lost
		d.report.RPOBasis = "from the last moment at which everything was known to be stored to " + formatTime(lost)
		return
	}
	gap := d.longestGap(ctx)
	if gap > 0 {
		gap = max(gap, d.report.RPOSeconds)
	}
	d.report.LossSeconds = gap
}

// nameMembers chooses the names of the members, unless they are configured.
func (d *drill) nameMembers() {
	d.report.Settings.Members = "as configured"
	if len(d.Names) == 0 {
		d.report.Settings.Members = "as in the backup"
		for _, member := range d.manifest.Members {
			if !member.Learner {
				d.Names = append(d.Names, member.Name)
			}
		}
	}
	if len(d.Names) == 0 {
		d.Names = []string{"etcd1"}
		d.report.Settings.Members = "one: neither the configuration nor the backup knows any"
	}
	slices.Sort(d.Names)
}

// gapDays is the number of days in which a drill looks for the longest time between two backups.
const gapDays = 7

// longestGap returns the longest time between the starts of two successive backups in the last days, in seconds. It
// returns 0 if it is unknown, also if a store did not answer: without its records, a gap would seem longer.
func (d *drill) longestGap(ctx context.Context) (seconds float64) {
	runs, err := d.Repository.Recorded(ctx, d.report.Started.AddDate(0, 0, -gapDays))
	if err != nil {
		return 0
	}
	var last time.Time
	for _, run := range runs {
		if run.Kind != "backup" || run.Outcome != "ok" && run.Outcome != "partly" {
			continue
		}
		if !last.IsZero() {
			seconds = max(seconds, run.Started.Sub(last).Seconds())
		}
		last = run.Started
	}
	return seconds
}

// runInSandbox restores the backup in a sandbox, checks the result and removes the sandbox, also after errors.
func (d *drill) runInSandbox(ctx context.Context) (err error) {
	err = d.runStep("sandbox", func() ([]string, error) {
		box, err := newSandbox(d.Dir, d.ID, d.Names, d.QuotaBytes)
		if err != nil {
			return nil, err
		}
		if d.Secure {
			box.secure()
		}
		if err := d.Prepare(box.dir); err != nil {
			return nil, errors.Join(err, box.remove(ctx))
		}
		d.box = box
		evidence := []string{fmt.Sprintf("%s on private sockets, etcd %s (%s)",
			catalog.Count(len(box.members), "member"), d.Versions.Etcd, d.Settings.Program)}
		if d.QuotaBytes == 0 {
			evidence = append(evidence, "the members' quota is not known, so none is set: thresholds.quota tells it")
		}
		return evidence, nil
	})
	if err != nil {
		return err
	}
	defer func() {
		removeErr := d.runStep("teardown", func() ([]string, error) {
			if err := errors.Join(d.box.stop(ctx), d.box.remove(ctx)); err != nil {
				return nil, err
			}
			return []string{"no process and no file of the sandbox is left"}, nil
		})
		if err == nil {
			err = removeErr
		} else if removeErr != nil {
			d.report.Notes = append(d.report.Notes, removeErr.Error())
		}
	}()
	if err := d.restoreBackup(ctx); err != nil {
		return err
	}
	return d.checkCluster(ctx)
}

// restoreBackup restores the backup, and records the questions that a real restore would ask.
func (d *drill) restoreBackup(ctx context.Context) error {
	started := d.Now()
	r, err := d.runRestore(ctx)
	questions, _ := agents.SplitRefusals(err) // addRestore reports the error
	d.report.Questions = append(d.report.Questions, questions...)
	for _, p := range d.probes {
		d.report.Questions = append(d.report.Questions, p.questions...)
	}
	if context.Cause(ctx) != nil {
		return err
	}
	stepErr := d.addRestore(started, r, err)
	if r.Run != "" {
		d.recordRestore(r)
	}
	if err != nil {
		d.report.RTOSeconds = 0
	}
	return stepErr
}

// runRestore restores the backup in the sandbox.
func (d *drill) runRestore(ctx context.Context) (restore.Report, error) {
	o := d.Restore
	o.Cluster = d.Cluster
	q := restore.Request{At: d.at, From: "store"}
	o.Members = d.box.restoreMembers(d.Host, d.Serve)
	for _, m := range d.manifest.Members { // the old members cannot reach the sandbox
		if !m.Learner { // it has no vote, so a restore does not know it
			q.Fenced = append(q.Fenced, m.Name)
		}
	}
	o.SpoolDir = d.box.dir
	o.Repository = readOnlyRepository{d.Repository}
	o.Sandbox = true
	o.Backup = nil
	o.TargetVersion = d.Versions.Etcd
	o.Progress, o.Log, o.Now = d.Progress, d.Log, d.Now
	o.Agents = nil
	for _, a := range d.Agents {
		p := &probe{Rehearsed: a, id: d.ID, registrar: func() (Registrar, error) { return d.Open(d.box.urls()) }}
		d.probes = append(d.probes, p)
		o.Agents = append(o.Agents, agents.Configured{Name: a.Name, Kind: a.Kind, Agent: p})
	}
	q.Confirm = func(_ context.Context, plan restore.Plan) (bool, error) {
		d.plan = plan
		if s := plan.Source; s.ID != d.snap.ID || s.Revision != d.report.Source.Revision {
			return false, fmt.Errorf("the restore chose revision %d of backup %s: the backups have changed since the "+
				"drill began; begin it again", s.Revision, s.ID)
		}
		return true, d.checkQuota(plan.Prepared.Size)
	}
	r, err := restore.New(o)
	if err != nil {
		return restore.Report{}, err
	}
	return r.Run(ctx, q)
}

// isPast reports whether the drill restores another revision than that of the backup: a past or a captured one.
func (d *drill) isPast() bool { return d.report.Source.Revision != d.manifest.Revision }

// checkQuota returns an error if members cannot write to a database of this size.
func (d *drill) checkQuota(size int64) error {
	if d.QuotaBytes == 0 || size < d.QuotaBytes {
		return nil
	}
	return &mismatch{
		expected: fmt.Sprintf("a database smaller than the members' quota of %d bytes", d.QuotaBytes),
		found: fmt.Sprintf("%d bytes without history: etcd would refuse every write (NOSPACE) from its first "+
			"moment", size),
		try: "raise --quota-backend-bytes of the members and thresholds.quota with it, or remove what the cluster " +
			"does not need",
	}
}

// recordRestore adds the results of the restore to the report.
func (d *drill) recordRestore(r restore.Report) {
	d.report.Restore, d.report.Agents = &r, r.Agents
	d.report.RTOSeconds, d.report.HealthySeconds = r.RTOSeconds, r.HealthySeconds
	for _, p := range d.box.members {
		m := Member{Name: p.Name, ClientURL: p.ClientURL, Hash: "unknown"}
		m.setProof(r)
		d.report.Members = append(d.report.Members, m)
	}
	for _, c := range d.plan.Checks {
		if c.Name == kube.KeysCheck && c.Severity == message.OK {
			d.addEvidence("check", c.What)
		} else if c.Name == kube.KeysCheck {
			d.report.Notes = append(d.report.Notes, c.What)
		}
	}
	data, hash := d.manifest.Data, d.manifest.HashKV
	d.addEvidence("fetch", fmt.Sprintf("%d stored bytes, %d of the database, sha256 %s: as the manifest says",
		data.StoredBytes, data.Bytes, data.SHA256))
	d.addEvidence("check", fmt.Sprintf("HashKV %08x at revision %d, recomputed: as the manifest says; so are the key "+
		"count and the hashes of leases and users", hash.Hash, hash.Revision))
	for _, m := range r.Members {
		d.addEvidence("prove", fmt.Sprintf("%s: revision %d, hash %s %s", m.Name, m.Revision, m.Hash, m.Detail))
	}
}
