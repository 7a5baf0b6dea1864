package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

// Bump is how far above the highest known revision a restored cluster opens: more than any
// cluster writes between its last known moment and its end.
const Bump = 1_000_000_000

// A preparedFile is the database of a run in the spool.
type preparedFile struct {
	path       string
	index      *dbfile.Index // nil if it was found there from an earlier attempt
	lock       *os.File      // held while this process works on the run
	prediction *prediction   // nil before the database is what every member starts on
}

// close cancels the prediction and unlocks the run's files in the spool.
func (p *preparedFile) close() {
	if p == nil {
		return
	}
	if p.prediction != nil {
		p.prediction.cancel()
		<-p.prediction.done
	}
	if p.lock != nil {
		_ = p.lock.Close() // nothing was written to it
	}
}

// A prediction computes what the prepared database serves. It runs while the members are staged.
type prediction struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when hash and err are set
	hash   dbfile.HashKV
	err    error
}

// predict starts the prediction.
func (r *restoration) predict(ctx context.Context, p *preparedFile, revision int64) {
	ctx, cancel := context.WithCancel(ctx)
	w := &prediction{cancel: cancel, done: make(chan struct{})}
	p.prediction = w
	r.Progress.Start("predict", 0)
	go func() {
		defer close(w.done)
		if w.hash, w.err = r.Predict(ctx, p.path, revision); w.err == nil {
			r.Progress.Done("predict", fmt.Sprintf("hash %08x", w.hash.Hash))
		}
	}()
}

// awaitPrediction waits for the prediction and writes it into the plan.
func (r *restoration) awaitPrediction(ctx context.Context, plan *Plan, p *preparedFile) error {
	if plan.Prepared == nil || plan.Prepared.predicted() { // a replacement prepares nothing
		return nil
	}
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-p.prediction.done:
	}
	hash, err := p.prediction.hash, p.prediction.err
	if err != nil {
		return fmt.Errorf("start the prepared database once, to know what it must serve: %w", err)
	}
	plan.Prepared.Hash, plan.Prepared.HashCompactRev = hash.Hash, hash.CompactRevision
	plan.Checks = append(plan.Checks, Check{Name: "prediction", Status: CheckOK,
		Detail: fmt.Sprintf("a trial etcd starts, and the prepared database has hash %08x at revision %d", hash.Hash,
			plan.Prepared.Revision)})
	return nil
}

// fetchDatabase copies the source's database into the spool and checks it.
func (r *restoration) fetchDatabase(ctx context.Context, run string, src *databaseSource) (*preparedFile, dbfile.Report,
	error) {
	lock, err := r.lockSpool(run)
	if err != nil {
		return nil, dbfile.Report{}, err
	}
	f, err := os.OpenFile(r.spoolFile(run, "db"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, dbfile.Report{}, errors.Join(fmt.Errorf("make a file in the spool: %w", err), lock.Close())
	}
	fail := func(err error) (*preparedFile, dbfile.Report, error) {
		return nil, dbfile.Report{}, errors.Join(err, f.Close(), r.removeSpool(run), lock.Close())
	}
	if free, err := freeBytes(r.SpoolDir); err == nil && src.size > 0 && free < 2*src.size+(64<<20) {
		// One is started on, to predict.
		return fail(fmt.Errorf("spool_dir %s has %s free, twice the database (%s) passes through it: free some, "+
			"or choose another spool_dir", r.SpoolDir, catalog.Size(free), catalog.Size(src.size)))
	}
	r.Progress.Start("fetch", src.size)
	if err := src.fetch(ctx, f, func(n int64) { r.Progress.Advance("fetch", n) }); err != nil {
		return fail(fmt.Errorf("fetch %s %s: %w", src.Kind, src.ID, err))
	}
	r.Progress.Done("fetch", src.Kind+" "+src.ID)
	r.Progress.Start("check", 0)
	report, err := r.checkDatabase(ctx, f, src)
	if err != nil {
		return fail(err)
	}
	r.Progress.Done("check", fmt.Sprintf("revision %d, %d keys", report.Revision, report.Keys))
	if err := f.Close(); err != nil {
		return fail(fmt.Errorf("close the database in the spool: %w", err))
	}
	return &preparedFile{path: f.Name(), index: report.Index, lock: lock}, report, nil
}

// checkDatabase checks the source's database and compares it with its manifest. The report describes the state to
// restore, which can be a past one.
func (r *restoration) checkDatabase(ctx context.Context, f *os.File, src *databaseSource) (whole dbfile.Report,
	err error) {
	o := dbfile.CheckOptions{Select: dbfile.Select(agents.Selection(r.Agents)), TrailerRequired: src.trailer,
		Unhashed: src.manifest != nil} // what is stored was compared with the manifest's sha256, as it came
	var past dbfile.Report
	var pastErr error
	var checks sync.WaitGroup
	if src.Past { // at the same time, because each check reads the whole file
		o := o
		o.Revision = src.Revision
		checks.Go(func() { past, pastErr = dbfile.CheckInChild(ctx, f, o) })
	}
	whole, err = dbfile.CheckInChild(ctx, f, o)
	checks.Wait()
	if err = cmp.Or(err, pastErr); err != nil {
		return whole, fmt.Errorf("check %s %s: %w", src.Kind, src.ID, err)
	}
	if err := src.compareManifest(whole); err != nil || !src.Past {
		return whole, err
	}
	return past, nil
}

// decideKeys decides which leased keys are removed and which keys the agents change, and writes this into the plan.
func (r *restoration) decideKeys(plan *Plan, index *dbfile.Index) (agents.Decision, error) {
	opt := r.agentOptions()
	opt.Baselines = plan.Gate
	d, err := agents.Ghosts(plan.readerOf(index), r.Agents, opt)
	if err != nil {
		return d, err
	}
	plan.noteEndedLeases(index)
	plan.Ghosts, plan.Kept, plan.Edits = nil, nil, nil
	for _, g := range d.Removed {
		plan.Ghosts = append(plan.Ghosts, Ghost{Prefix: g.Prefix, Count: g.Count, Agent: g.Agent, Reason: g.Reason})
	}
	for _, g := range d.KeptLeased {
		plan.Kept = append(plan.Kept, Ghost{Prefix: g.Prefix, Count: g.Count, Agent: g.Agent, Reason: g.Reason})
	}
	for _, e := range slices.Concat(d.Edits, d.Kept) {
		if e.Agent == "" {
			continue
		}
		action := "write"
		if e.Keep {
			action = "keep"
		} else if e.Value == nil {
			action = "remove"
		}
		plan.Edits = append(plan.Edits, EditNote{Key: e.Key, Action: action, Agent: e.Agent, Reason: e.Reason})
	}
	for _, n := range d.Notes {
		if !slices.Contains(plan.Notes, n) {
			plan.Notes = append(plan.Notes, n)
		}
	}
	return d, nil
}

// editDatabase turns the checked database into the one that every member starts with, and starts its prediction.
func (r *restoration) editDatabase(ctx context.Context, plan *Plan, p *preparedFile, report dbfile.Report,
	d agents.Decision) error {
	o := dbfile.PrepareOptions{DropLeases: d.DropLeases, TargetRevision: plan.TargetRevision,
		TargetVersion: plan.TargetVersion,
		Token:         plan.Token, Index: p.index, Past: plan.Source.Past,
		Advance: func(n int64) { r.Progress.Advance("edit", n) }}
	for _, e := range d.Edits {
		o.Edits = append(o.Edits, dbfile.Edit{Key: []byte(e.Key), Value: e.Value, Delete: e.Value == nil})
	}
	for _, m := range plan.Members {
		o.Members = append(o.Members, dbfile.Member{Name: m.Name, PeerURLs: []string{m.PeerURL}})
	}
	r.Progress.Start("edit", report.Size)
	var disk errgroup.Group
	if slices.ContainsFunc(r.targets(), func(m Placed) bool { return m.Host == HostLocal }) {
		o.Syncs = &disk
	}
	result, err := r.rebuildFile(ctx, p, o, &disk)
	if diskErr := disk.Wait(); diskErr != nil { // staging may need the space of the old file
		return errors.Join(err, discardUnsynced(p.path, diskErr))
	}
	if err != nil {
		return err
	}
	r.Progress.Done("edit", fmt.Sprintf("%s without its history, opens at revision %d", catalog.Size(result.Size),
		result.Revision))
	plan.Prepared = result
	return nil
}

// rebuildFile replaces the checked database with the prepared one, and starts its prediction. It frees the old file in
// the background, because this can take seconds.
func (r *restoration) rebuildFile(ctx context.Context, p *preparedFile, o dbfile.PrepareOptions,
	background *errgroup.Group) (*Prepared, error) {
	old, err := os.Open(p.path)
	if err != nil {
		return nil, fmt.Errorf("prepare the database: %w", err)
	}
	done, err := dbfile.Prepare(ctx, p.path, o)
	background.Go(old.Close)
	if err != nil {
		return nil, fmt.Errorf("prepare the database: %w", err)
	}
	result := &Prepared{Revision: done.OpenedRevision, ClusterID: hexID(done.ClusterID), MemberIDs: map[string]string{},
		Keys: done.Keys}
	for name, id := range done.MemberIDs {
		result.MemberIDs[name] = hexID(id)
	}
	for id := range p.index.Leases() {
		if !slices.Contains(o.DropLeases, id) {
			result.Leases = append(result.Leases, id)
		}
	}
	r.predict(ctx, p, result.Revision)
	if result.Checksum, result.Size, err = ChecksumOf(ctx, p.path); err != nil {
		return nil, fmt.Errorf("read the prepared database: %w", err)
	}
	return result, nil
}

// discardUnsynced removes the prepared database after the error of a sync. A resumed run would trust the file: the
// kernel's cache still has the right bytes, and reports the error only once.
func discardUnsynced(path string, err error) error {
	return errors.Join(fmt.Errorf("write the prepared database to disk: %w", err), os.Remove(path))
}

func hexID(id uint64) string { return fmt.Sprintf("%016x", id) }

func copyFile(ctx context.Context, dst *os.File, path string, progress func(int64)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(dst, reader{ctx, f, progress})
	return err
}

// reader ends with its context and reports how much it has read.
type reader struct {
	ctx      context.Context
	r        io.Reader
	progress func(int64)
}

func (r reader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	n, err := r.r.Read(p)
	if r.progress != nil && n > 0 {
		r.progress(int64(n))
	}
	return n, err
}

func freeBytes(dir string) (int64, error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, err
	}
	return int64(st.Bavail) * int64(st.Bsize), nil
}
