package backup

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// recordTimeout limits the time for writing the record of a run that has ended.
const recordTimeout = 10 * time.Second

// backupRun is a run of [Take] or [Import].
type backupRun struct {
	TakeOptions
	kind     string // of the run, for its record
	id       string
	started  time.Time
	seen     *catalog.Seen // the highest revision and raft term of the cluster
	reported []error       // see isNew

	history *history.History // loaded at the start, and again after the stream

	unreadHolds error // why a restore may be running unseen; nil once that is reported

	mu       sync.Mutex // for the fields below
	seconds  map[string]float64
	warnings []string
	stored   []string // the warnings without the options of this call, for the manifest
	alerts   []string
	portable []string // the alerts without the options of this call
}

func newBackupRun(o TakeOptions, kind string) *backupRun {
	r := &backupRun{
		TakeOptions: o, kind: kind, id: cmp.Or(o.ID, catalog.NewID(catalog.KindRun)),
		seconds: map[string]float64{},
	}
	r.Progress, r.Log, r.Now = progressOrNone(o.Progress), logOrDiscard(o.Log), clockOrNow(o.Now)
	r.started = r.Now()
	return r
}

// finish calls work, records the run, and completes the result.
func (r *backupRun) finish(ctx context.Context, work func() (Result, error)) (Result, error) {
	result, err := work()
	r.record(ctx, result, err)
	if err != nil && !errors.Is(err, ErrPartial) {
		return Result{}, err
	}
	result.Seconds, result.Run = r.seconds, r.id
	result.Warnings, result.Alerts, result.PortableAlerts = r.warnings, r.alerts, r.portable
	return result, err
}

// record writes the record of the run to the stores, also after a failure: it contains the highest revision of the
// cluster, which a later restore must exceed. If this fails, the run only gets a warning.
func (r *backupRun) record(ctx context.Context, result Result, err error) {
	if errors.Is(err, ErrHeld) {
		return // the run did nothing
	}
	run := catalog.Run{
		ID: r.id, Kind: r.kind, Cluster: r.Cluster, Host: r.Host, User: r.User, Version: r.Version,
		Started: r.started.UTC(), Seen: r.seen, Snapshot: result.ID,
	}
	r.isNew(err) // the caller reports err
	if err := leaveRecord(ctx, r.Repository, run, r.Now(), err); r.isNew(err) {
		r.warn("the record of this run is not in every store: %v", err)
	}
}

// startStage starts a stage. The caller ends it with the returned function.
func (r *backupRun) startStage(stage string, total int64) (done func(detail string)) {
	start := time.Now()
	r.Progress.Start(stage, total)
	return func(detail string) {
		r.mu.Lock()
		r.seconds[stage] += time.Since(start).Seconds()
		r.mu.Unlock()
		r.Progress.Done(stage, detail)
	}
}

func (r *backupRun) warn(format string, args ...any) {
	note := progress.FailureNotef(format, args...)
	r.addWarning(note.Text)
	r.Log.Warn(note.Text, note.Attr())
}

// alert adds a warning that needs the operator soon.
func (r *backupRun) alert(ctx context.Context, sentence message.Sentence) {
	text := sentence(message.CallOf(ctx))
	r.Log.Warn(text)

	r.mu.Lock()
	defer r.mu.Unlock()
	r.alerts = append(r.alerts, text)
	r.portable = append(r.portable, sentence(nil))
	r.warnings = append(r.warnings, text)
	r.stored = append(r.stored, sentence(nil))
}

// addWarning adds a warning to the manifest and the result.
func (r *backupRun) addWarning(text string) {
	r.mu.Lock()
	r.warnings = append(r.warnings, text)
	r.stored = append(r.stored, text)
	r.mu.Unlock()
}

// isNew reports whether err is more than failures of stores that were reported already. From then on, err counts as
// reported. A restore reports the stores that fail during its first backup itself.
func (r *backupRun) isNew(err error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil || repository.Repeats(err, r.reported...) {
		return false
	}
	r.reported = append(r.reported, err)
	return r.Run == "" || len(repository.StoreErrors(err)) == 0
}

// leaveRecord writes the record of a run that ended with err, also if ctx has ended.
func leaveRecord(ctx context.Context, repo *repository.Repository, run catalog.Run, ended time.Time, err error) error {
	run.Ended, run.Outcome = ended.UTC(), "ok"
	switch {
	case err == nil:
	case errors.Is(err, ErrPartial):
		run.Outcome = "partly"
	case ctx.Err() != nil:
		run.Outcome = "cancelled"
	default:
		run.Outcome = "failed"
	}
	if err != nil {
		run.Error = err.Error()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	return repo.Record(ctx, run)
}
