package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// Bump is how far above the highest known revision a restored cluster opens: more than any
// cluster writes between its last known moment and its end.
const Bump = catalog.RestoreRaise

// A preparer turns a source into the database on which every member starts.
type preparer struct {
	*call
	spool    *spool
	agentSet *agentSet
}

// A preparedFile is the database of a run in the spool.
type preparedFile struct {
	path       string
	index      *dbfile.Index // nil if it was found there from an earlier attempt
	lock       *os.File      // held while this process works on the run
	prediction *prediction   // nil before the database is what every member starts on

	found []agents.Configured // by Options.Finder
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
func (pr *preparer) predict(ctx context.Context, p *preparedFile, revision int64) {
	ctx, cancel := context.WithCancel(ctx)
	w := &prediction{cancel: cancel, done: make(chan struct{})}
	p.prediction = w
	pr.Progress.Start("predict", 0)
	go func() {
		defer close(w.done)
		if w.hash, w.err = pr.Predict(ctx, p.path, revision); w.err == nil {
			pr.Progress.Done("predict", fmt.Sprintf("hash %08x", w.hash.Hash))
		}
	}()
}

// awaitPrediction waits for the prediction and writes it into the plan.
func (pr *preparer) awaitPrediction(ctx context.Context, plan *Plan, p *preparedFile) error {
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
	plan.Checks = append(plan.Checks, message.Finding{Name: predictionCheck, Severity: message.OK,
		What: fmt.Sprintf("a trial etcd starts, and the prepared database has hash %08x at revision %d", hash.Hash,
			plan.Prepared.Revision)})
	return nil
}

// decideKeys decides which leased keys are removed and which keys the agents change, and writes this into the plan.
func (pr *preparer) decideKeys(plan *Plan, index *dbfile.Index) (agents.Decision, error) {
	opt := pr.agentOptions()
	opt.Baselines, opt.Seeded = plan.Gate, plan.Source.Keys
	opt.OpenPaused = opt.OpenPaused || plan.Source.Kind == FromEmpty // it has no members, and they are waited for
	d, err := plan.decideLeased(plan.readerOf(index), pr.agentSet.agentsOf(plan), opt)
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
		plan.noteOnce(n)
	}
	return d, nil
}

// editDatabase turns the checked database into the one that every member starts with, and starts its prediction.
func (pr *preparer) editDatabase(ctx context.Context, plan *Plan, p *preparedFile, report dbfile.Report,
	d agents.Decision) error {
	o := dbfile.PrepareOptions{DropLeases: d.DropLeases, TargetRevision: plan.TargetRevision,
		TargetVersion: plan.TargetVersion,
		Token:         plan.Token, Index: p.index, Past: plan.Source.Past, NewLeases: map[string]dbfile.NewLease{},
		Advance: func(n int64) { pr.Progress.Advance("edit", n) }}
	if plan.Format >= pointFormat { // an earlier run must get the same bytes again
		o.ShortLeases = plan.endedLeases(p.index, d)
	}
	if pr.answers.SetPassword {
		o.Login = dbfile.Login{User: pr.Credentials.Username, Password: pr.Credentials.Password}
	}
	for key, lease := range d.NewLeases {
		o.NewLeases[key] = dbfile.NewLease(lease)
	}
	for _, e := range d.Edits {
		o.Edits = append(o.Edits, dbfile.Edit{Key: []byte(e.Key), Value: e.Value, Delete: e.Value == nil})
	}
	for _, m := range plan.Members {
		o.Members = append(o.Members, dbfile.Member{Name: m.Name, PeerURLs: strings.Split(m.PeerURL, ",")})
	}
	pr.Progress.Start("edit", report.Size)
	var disk errgroup.Group
	if slices.ContainsFunc(plan.Members, func(m hostapi.Member) bool { return m.Host == hostapi.HostLocal }) {
		o.Syncs = &disk
	}
	result, err := pr.rebuildFile(ctx, p, o, &disk)
	if diskErr := disk.Wait(); diskErr != nil { // staging may need the space of the old file
		return errors.Join(err, discardUnsynced(p.path, diskErr))
	}
	if err != nil {
		return err
	}
	pr.Progress.Done("edit", fmt.Sprintf("%s without its history, opens at revision %d", catalog.Size(result.Size),
		result.Revision))
	plan.Prepared, result.AuthHash = result, report.AuthHash
	return nil
}

// rebuildFile replaces the checked database with the prepared one, and starts its prediction. It frees the old file in
// the background, because this can take seconds.
func (pr *preparer) rebuildFile(ctx context.Context, p *preparedFile, o dbfile.PrepareOptions,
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
	result := &Prepared{Revision: done.OpenedRevision, ClusterID: etcd.HexID(done.ClusterID),
		MemberIDs: map[string]string{},
		Keys:      done.Keys, RestHash: done.RestHash}
	for name, id := range done.MemberIDs {
		result.MemberIDs[name] = etcd.HexID(id)
	}
	for id := range p.index.Leases() {
		if _, dropped := slices.BinarySearch(o.DropLeases, id); !dropped {
			result.Leases = append(result.Leases, id)
		}
	}
	result.Leases = slices.Concat(result.Leases, o.ShortLeases, leasesOf(o.NewLeases))
	pr.predict(ctx, p, result.Revision)
	if result.Checksum, result.Size, err = hostapi.ChecksumOf(ctx, p.path); err != nil {
		return nil, fmt.Errorf("read the prepared database: %w", err)
	}
	return result, nil
}

// discardUnsynced removes the prepared database after the error of a sync. A resumed run would trust the file: the
// kernel's cache still has the right bytes, and reports the error only once.
func discardUnsynced(path string, err error) error {
	return errors.Join(fmt.Errorf("write the prepared database to disk: %w", err), os.Remove(path))
}

// openInSpool opens the point of a source in the run's file in the spool.
func (pr *preparer) openInSpool(ctx context.Context, run string, src *databaseSource) (*preparedFile, *history.Database,
	error) {
	lock, err := pr.spool.lock(run)
	if err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(pr.spool.file(run, "db"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("make a file in the spool: %w", err), lock.Close())
	}
	fail := func(err error) (*preparedFile, *history.Database, error) {
		return nil, nil, errors.Join(err, f.Close(), pr.spool.remove(run), lock.Close())
	}
	if free, err := disk.Free(pr.SpoolDir); err == nil && src.from.Size > 0 && free < 2*src.from.Size+(64<<20) {
		// One is started on, to predict.
		return fail(fmt.Errorf("spool_dir %s has %s free, twice the database (%s) passes through it: free some, "+
			"or choose another spool_dir%s", pr.SpoolDir, catalog.Size(free), catalog.Size(src.from.Size),
			archive.MoveAdvice(pr.SpoolDir)))
	}
	selected := pr.agentSet.selection()
	selected.Suffixes = append(selected.Suffixes, kube.ClusterMarker)
	db, err := history.Open(ctx, history.Point{Source: src.from, Revision: src.Revision, Past: src.Past}, f,
		history.OpenOptions{Progress: pr.Progress, Select: selected})
	if err != nil {
		return fail(err)
	}
	p := &preparedFile{path: f.Name(), index: db.State.Index, lock: lock}
	if pr.Finder != nil {
		if p.found, err = pr.Finder.Find(ctx, db); err != nil {
			return fail(err)
		}
	}
	if err := f.Close(); err != nil {
		return fail(fmt.Errorf("close the database in the spool: %w", err))
	}
	return p, db, nil
}

// noteEndedLeases adds a note if keys of a past state had leases that have ended since.
func (p *Plan) noteEndedLeases(index *dbfile.Index) {
	ended := 0
	for kv := range index.Keys("") {
		if _, exists := index.Lease(kv.Lease); kv.Lease != 0 && !exists {
			ended++
		}
	}
	note := fmt.Sprintf("%s had leases that have ended since revision %d", catalog.Count(ended, "key"),
		p.Source.Revision)
	if p.Source.Past && ended > 0 {
		p.noteOnce(note)
	}
}

// endedLeases returns the leases that have ended since a past state, and whose keys stay.
func (p *Plan) endedLeases(index *dbfile.Index, d agents.Decision) []int64 {
	if !p.Source.Past {
		return nil
	}
	edited := map[string]bool{}
	for _, e := range d.Edits {
		edited[e.Key] = true
	}
	for key := range d.NewLeases {
		edited[key] = true
	}
	return index.EndedLeases(edited)
}

// readerOf returns the keys of the plan's source for the agents.
func (p *Plan) readerOf(index *dbfile.Index) agents.Reader {
	if p.Source.Past {
		return dbfile.PastKeys{Index: index}
	}
	return index
}
