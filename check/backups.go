package check

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// checkBackups adds to r what the stores contain, and whether it belongs to the cluster that answers. It returns why a
// restore would refuse now.
func (t Target) checkBackups(ctx context.Context, r *Result) (refusals []message.Finding) {
	finder, err := t.openFinder(ctx, r)
	if err != nil {
		r.Unread, r.Facts.Stores.Unseen = true, []string{"the stores cannot be opened"}
		r.add(findingOfError(message.UnknownSeverity, ProblemStores, "backups", err))
		return nil
	}
	// What needs only the listings is read beside the searches.
	repo, records := r.repo, r.listRecords(ctx)
	var runs storedRuns
	var reading sync.WaitGroup
	reading.Go(func() { runs.restores, runs.restoresErr = records.Restores(ctx) })
	if t.Objectives.DrillAge > 0 {
		reading.Go(func() { runs.drill, runs.drillErr = new(drills.Memory).Last(ctx, repo) })
	}
	if t.HasOneService && t.Repair == nil && len(r.Facts.Stores.Unseen) == 0 { // a silent store would be waited for again
		reading.Go(func() { r.services = t.findServices(ctx, r.History, records, r.Survey.Revision) })
	}
	f, v := t.examineBackups(ctx, repo, finder, r)
	if !t.repairsOutage(r) {
		reading.Go(func() { runs.readiness, runs.readinessErr = t.readReadiness(ctx, repo, finder.History, v, r.Survey) })
	}

	// Complete what is known of the stores, and compare it with the objectives.
	now := time.Now()
	if newest, exists := catalog.Newest(f.stored.Snaps); exists {
		t.readNewest(ctx, &f, newest, now, r)
	}
	r.add(f.stored.Inspect(ctx, repo, r.Cluster)...)
	f.stored.Unlocked = repo.Changes().Trust.FindUnlocked(ctx, f.stored.Snaps, now)
	reading.Wait()
	runs.addTo(&f.stored)
	r.gone = findGoneMachines(runs.restores)
	if runs.readinessErr == nil || runs.readiness.HasFailed() { // after an error, a success may be outdated
		r.Readiness = runs.readiness
	}

	isOwnCluster := v.searchesUnsettled && v.trustsMemberList && finder.Unlisted() == nil
	if isOwnCluster && f.hasSpool && t.Repair == nil { // the remedy of a repair meets the rules themselves
		refusals = r.forecast(ctx, restore.Forecast{Cluster: t.Name, Members: t.Members, Finder: finder,
			Repository: listedRepository{repo, records}, Restores: runs.restores, Deletions: f.deletions}, f.stored.Readiness)
	}
	r.add(f.stored.Judge(r.Cluster, now, t.Objectives)...)
	return refusals
}

// compareBackups is examineBackups for a result that has a survey, and no round.
func (t Target) compareBackups(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	r *Result) (backupFacts, backupVerdict) {
	ob := Observer{target: t, stores: r, round: Round{Survey: r.Survey, Holds: r.History.Holds}}
	ob.compareWithBackups(ctx)
	r.round = ob.round
	r.Facts.Stores, r.Facts.Hold = finder.Summarize(ctx), HoldFact(r.round.Holds)
	r.Facts.WentBack = WentBackFact(t.Name, r.round.Comparison.Continuity)
	return t.examineBackups(ctx, repo, finder, r)
}

// examineBackups adds to r how the cluster of its round differs from what the stores have.
func (t Target) examineBackups(ctx context.Context, repo *repository.Repository, finder *history.Finder,
	r *Result) (backupFacts, backupVerdict) {
	f := backupFacts{stored: Stored{History: *finder.History}, hasSpool: t.Create != nil, fork: r.round.Comparison.Fork}
	f.running = t.compareWithStores(ctx, r)

	// Report what does not fit, and run the searches that make sense for this cluster.
	v := judgeBackups(f)
	r.addBackupVerdict(f, v)
	if v.searchesUnsettled {
		t.findMissed(ctx, repo, finder, f.running.history, r)
	}
	t.findEmptyStores(ctx, repo, f.stored.Lines, r)
	if v.searchesDeletion {
		f.deletions = t.findDeletion(ctx, listedRepository{repo, r.listRecords(ctx)}, finder, f.running.history.Line.Line, r)
	}
	return f, v
}

// Readable returns a history in which the newest backups count as failed if their manifests are damaged.
func Readable(ctx context.Context, repo *repository.Repository, h *history.History) *history.History {
	h = h.WithSnaps(slices.Clone(h.Snaps))
	repo.FailUnreadable(ctx, h.Snaps)
	return h
}

// repairsOutage reports whether a repair is checking a cluster that does not serve. Then readiness and the older
// changes are left out, because they cost a request for each backup, and the plan of the remedy tries the restore.
func (t Target) repairsOutage(r *Result) bool {
	return t.Repair != nil && r.Serving != decide.QuorumYes
}

// load opens the repository and lists it into c.History, unless that is done. A check has only one repository, because
// that remembers what its listing has shown about signatures and encryption.
func (t Target) load(ctx context.Context, r *Result) (*repository.Repository, error) {
	if r.repo != nil {
		return r.repo, nil
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return nil, err
	}
	h := history.LoadWithRecords(ctx, repo, time.Time{})
	r.keepHistory(repo, h)
	if t.Capture > 0 && t.Repair == nil && h.Unlisted() == nil {
		h.Outline(ctx) // one listing of the changes serves all later ones
	}
	return repo, nil
}

func (r *Result) keepHistory(repo *repository.Repository, h *history.History) {
	r.repo, r.History = repo, h
	if log := repo.Options().Log; log != nil {
		h.Warn(log)
	}
}

// openFinder returns the one finder of a check, in which backups with damaged manifests count as failed.
func (t Target) openFinder(ctx context.Context, r *Result) (*history.Finder, error) {
	repo, err := t.load(ctx, r)
	if err == nil && r.finder == nil {
		r.finder = t.newFinder(Readable(ctx, repo, r.History))
	}
	return r.finder, err
}

func (r *Result) closeFinder() {
	if r.finder != nil {
		r.finder.Close()
		r.finder = nil
	}
}

// listRecords returns the one listing of records of a check. The stores must be loaded.
func (r *Result) listRecords(ctx context.Context) repository.RecordList {
	if r.records == nil {
		r.records = new(r.History.Records(ctx, time.Time{}))
	}
	return *r.records
}

// newFinder returns a finder that can download captured changes. The caller closes it.
func (t Target) newFinder(h *history.History) *history.Finder {
	return &history.Finder{History: h, Now: time.Now(), Create: t.Create, Progress: progress.Discard{}}
}

// compareWithStores asks the members that c has observed whether they are the cluster of the backups.
func (t Target) compareWithStores(ctx context.Context, r *Result) runningFacts {
	running := runningFacts{serves: r.Serving == decide.QuorumYes, clusterIDs: len(r.Survey.ClusterIDs)}

	// One member can show whose cluster it is.
	hasAnswer := slices.ContainsFunc(r.Members, func(m Member) bool { return m.Error == "" })
	if hasAnswer {
		running.mismatches = t.CompareRunning(ctx, r.History)
	}
	running.history = r.round.Comparison.Continuity
	return running
}

// addBackupVerdict adds the problems of a verdict, and the facts from which the diagnosis finds further ones.
func (r *Result) addBackupVerdict(f backupFacts, v backupVerdict) {
	r.Unread = v.mayHideBackups

	r.IsUnrelated = history.FindMismatch(f.running.mismatches, history.MismatchMoved) != nil
	for _, m := range v.mixedUp {
		r.add(NewFinding(message.Critical, ProblemMixed, m.What, m.Advice(r.Cluster)))
	}
	for _, m := range v.moved {
		r.add(NewFinding(message.Warning, ProblemRebuilt, m.What, m.Advice(r.Cluster)))
	}

	if f.running.serves {
		r.Facts.Stores.Unproven = describeUncompared(f.running.history, r.Facts.Stores)
	}
}

// storedRuns is what the stores have of restores, drills and readiness.
type storedRuns struct {
	restores  []catalog.Run
	drill     *drills.Past
	readiness *diagnosis.Readiness

	restoresErr, drillErr, readinessErr error
}

func (runs storedRuns) addTo(s *Stored) {
	s.Verdicts, s.VerdictsErr = OpenVerdicts(runs.restores, s.Snaps), runs.restoresErr
	s.Readiness, s.LastDrillErr = runs.readiness, runs.drillErr
	if runs.drill != nil {
		s.LastDrill = runs.drill.Started
	}
}

// A listedRepository finds records in a listing that the check has already.
type listedRepository struct {
	*repository.Repository
	records repository.RecordList
}

// RunsOf is [repository.Repository.RunsOf] without a listing.
func (l listedRepository) RunsOf(ctx context.Context, kind string, since time.Time) ([]catalog.Run, error) {
	return l.records.Read(ctx, listedOf(l.records, kind, since))
}

// listedOf returns the listed runs of a kind that have started at a time or later. Their keys have whole seconds.
func listedOf(records repository.RecordList, kind string, since time.Time) []catalog.Run {
	return slices.DeleteFunc(records.Runs(), func(r catalog.Run) bool {
		return r.Kind != kind || r.Started.Before(since.Truncate(time.Second))
	})
}

// readNewest adds to f and c the backup that a restore would take, and how far captured changes continue it.
func (t Target) readNewest(ctx context.Context, f *backupFacts, newest catalog.Snapshot, now time.Time, r *Result) {
	s := &f.stored
	s.Revision = r.Survey.Revision
	r.LastBackup = &Backup{ID: newest.ID, AgeSeconds: now.Sub(catalog.DateOf(newest, s.Snaps, now)).Seconds()}

	if t.Capture > 0 {
		s.Changes = t.checkCapture(ctx, r.History, t.askHead(ctx, f.running.history, r.Survey.Statuses), r)
		r.Capture = &Capture{s.Changes.Stored.UTC(), max(0, now.Sub(s.Changes.Stored).Seconds())}
	} else if s.ExceedsDefaultAge(now, t.Objectives) { // a service with other settings may capture the changes
		reach := s.StoredChanges(ctx, newest.Revision).Reach(newest)
		s.Changes = Changes{Stored: reach.Time, Revision: reach.Revision}
	}
}

// readReadiness returns the last answer to whether a restore would work; see [Target.LastReadiness].
func (t Target) readReadiness(ctx context.Context, repo *repository.Repository, h *history.History, v backupVerdict,
	o diagnosis.Survey) (*diagnosis.Readiness, error) {
	probe := diagnosis.ReadinessProbe{Repository: repo, History: h}
	if v.trustsMemberList {
		probe = t.ReadinessProbe(ctx, repo, h)
		probe.Discovered = findDiscovered(o)
	}
	return t.LastReadiness(ctx, probe)
}

// findDiscovered returns the endpoints that serve, or nil if a configured one is among them.
func findDiscovered(o diagnosis.Survey) []string {
	serving := o.ServingEndpoints()
	isConfigured := func(s etcd.MemberStatus) bool { return !s.IsDiscovered && slices.Contains(serving, s.Endpoint) }
	if slices.ContainsFunc(o.Statuses, isConfigured) {
		return nil
	}
	return serving
}

// describeUncompared returns why a cluster that serves is not known to continue the backups that were found, or "".
func describeUncompared(h history.Continuity, stores history.HoldingsSummary) string {
	switch {
	case stores.Latest == nil, h.WentBack():
	case h.Unknown:
		return "the cluster could not be compared with backup " + stores.Latest.ID
	case h.New && h.Line.Parent == "":
		return "the cluster was rebuilt, and has no backup since"
	}
	return ""
}
