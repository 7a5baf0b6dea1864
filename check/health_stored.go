package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Stored is what the stores list, with what was read besides to judge the backups.
type Stored struct {
	history.History

	Complete     bool              // no backup is missing, because an earlier listing had no error
	Tampered     []message.Finding // with names only if they are no tampering
	Unlocked     []string          // the stores whose newest backup lacks the configured lock
	Verdicts     []Verdict         // of restores that did not prove everything, unless a person acknowledged them
	VerdictsErr  error             // why some can be missing
	LastDrill    time.Time         // or zero
	LastDrillErr error             // why it is unknown
	Changes      Changes           // zero without capture
	MissingFiles []string          // of the newest backup
	MissingKeys  []string          // of Kubernetes, in its files

	Readiness *diagnosis.Readiness // the last one, or nil
	Revision  int64                // of the running cluster, or 0 if that is unknown
}

// Changes is what is known of the captured changes.
type Changes struct {
	Stored time.Time // the last moment at which everything was known to be stored
	Began  time.Time // when the oldest stream began, or zero
	Ranges catalog.Ranges

	Revision int64 // the last one that is stored without a gap, or 0 if that is unknown
}

// A Verdict is what a restore or a rollback did not prove.
type Verdict struct {
	Run   string
	Kind  string // of the run
	Ended time.Time
	What  string

	SuspectsLoss bool // an agent is back without some of its data
	MayHaveLoss  bool // it is, or that is not excluded
}

// Objectives are the objectives of the cluster's owner. If a value is zero, there is no such objective.
type Objectives struct {
	RPO             time.Duration
	BackupAge       time.Duration // the highest age of the newest backup, whatever was captured since
	DrillAge        time.Duration
	ReadinessAge    time.Duration // the highest age of the last attempt that has tried the hosts
	VerificationAge time.Duration // the longest time without any verification, once there are backups that old
}

// leastAgeLimit is the default age limit of frequent backups. It leaves room for a daily job and a change of the clock.
const leastAgeLimit = 26 * time.Hour

// defaultAgeLimit returns the highest age of the stored state if no objective and no schedule sets one: twice the usual
// gap between backups, and at least leastAgeLimit. Only the last gaps count, because retention widens the earlier ones.
func (s Stored) defaultAgeLimit(newest catalog.Snapshot) time.Duration {
	const counted = 3
	var gaps []time.Duration
	next := newest.Time
	for _, b := range slices.Backward(s.Snaps) {
		if b.Time.Before(next) && !b.Imported && !b.Unconfirmed && len(gaps) < counted {
			gaps, next = append(gaps, next.Sub(b.Time)), b.Time
		}
	}
	if len(gaps) == 0 {
		return leastAgeLimit
	}

	slices.Sort(gaps)
	median := gaps[(len(gaps)-1)/2]
	return max(leastAgeLimit, 2*median)
}

// ExceedsDefaultAge reports whether the objectives set no age limit, the cluster has writes that are not stored, and
// the stored state is older than the default limit.
func (s Stored) ExceedsDefaultAge(now time.Time, o Objectives) bool {
	newest, ok := s.newestAt(now)
	if !ok || o.RPO > 0 || o.BackupAge > 0 || s.Revision <= max(newest.Revision, s.Changes.Revision) {
		return false
	}
	return now.Sub(s.withChanges(newest).Time) > s.defaultAgeLimit(newest)
}

// newestAt returns the backup that a restore takes, with the time from which its age counts.
func (s Stored) newestAt(now time.Time) (catalog.Snapshot, bool) {
	newest, ok := catalog.Newest(s.Snaps)
	newest.Time = catalog.DateOf(newest, s.Snaps, now)
	return newest, ok
}

// withChanges returns a backup with the name and the time of the state that its captured changes reach.
func (s Stored) withChanges(b catalog.Snapshot) catalog.Snapshot {
	if s.Changes.Stored.After(b.Time) {
		b.ID, b.Time = b.ID+" with its captured changes", s.Changes.Stored
	}
	return b
}

// LastVerified returns when a backup was last verified with success, or zero. Unconfirmed lines do not count.
func (s Stored) LastVerified() time.Time {
	var last time.Time
	for _, snap := range s.Snaps {
		if snap.VerifiedAt.After(last) && !snap.Unconfirmed {
			last = snap.VerifiedAt
		}
	}
	return last
}

// Judge returns the problems of the cluster's backups. Their texts do not change with time alone, because they contain
// dates instead of ages. name is the cluster's, for the commands in the advice.
func (s Stored) Judge(name string, now time.Time, o Objectives) []message.Finding {
	j := &storedJudgement{Stored: s, name: name, now: now, objectives: o}
	if s.SnapsErr != nil {
		severity := message.Warning
		if len(s.Snaps) == 0 || repository.Repeats(s.HoldsErr, s.SnapsErr) { // a restore may be running, too
			severity = message.UnknownSeverity
		}
		j.fail(severity, ProblemStores, "backups", s.SnapsErr)
	}
	for _, p := range s.Tampered {
		p.Name = cmp.Or(p.Name, ProblemTampered)
		j.problems = append(j.problems, p)
	}
	j.locks()
	j.badBackups()
	j.age()
	j.gaps()
	if len(s.MissingFiles) > 0 {
		j.offer(message.Warning, ProblemFiles, "", "the newest backup lacks "+message.SafeLine(strings.Join(s.MissingFiles,
			", ")),
			message.Run("show", name, "latest").Noting("shows why"))
	}
	if len(s.MissingKeys) > 0 {
		j.offer(message.Warning, ProblemFiles, "keys", kube.DescribeMissingKeys("the newest backup", s.MissingKeys),
			message.Run("backup", name).After(kube.AddKeysStep))
	}
	j.verification()
	j.drills()
	j.restores()
	j.readiness()
	j.readinessAge()
	return j.problems
}

type storedJudgement struct {
	Stored
	name       string
	now        time.Time
	objectives Objectives
	problems   []message.Finding
}

func (j *storedJudgement) add(severity message.Severity, kind message.Code, subject, what, try string) {
	j.problems = append(j.problems, NewFinding(severity, kind, what, try).About(subject))
}

// offer adds a problem that commands answer.
func (j *storedJudgement) offer(severity message.Severity, kind message.Code, subject, what string,
	choices ...message.Choice) {
	j.problems = append(j.problems, NewFinding(severity, kind, what, "").About(subject).Offering(choices...))
}

// fail adds the problem that something could not be read.
func (j *storedJudgement) fail(severity message.Severity, kind message.Code, what string, err error) {
	j.problems = append(j.problems, findingOfError(severity, kind, what, err))
}

// known reports whether Snaps has all backups.
func (j *storedJudgement) known() bool { return j.SnapsErr == nil || j.Complete }

// locks finds the stores that do not protect the backups as they are configured to.
func (j *storedJudgement) locks() {
	for _, store := range j.Unlocked {
		backup := message.Run("backup", j.name)
		j.offer(message.Warning, ProblemUnlocked, store,
			"store "+store+" has the setting lock, but its server reports no lock of the newest backup",
			backup.OnlyIf("that backup was taken without the setting"),
			backup.After("use a server and a bucket with object lock, or remove the setting"))
	}
}

// badBackups finds backups that failed their last verification, in any store, or their last drill.
func (j *storedJudgement) badBackups() {
	for _, snap := range j.Snaps {
		if snap.Failed() {
			j.offer(message.Warning, ProblemBadBackup, snap.ID, fmt.Sprintf("backup %s failed its verification", snap.ID),
				message.Run("verify", j.name, snap.ID))
		} else if len(snap.Damaged) > 0 {
			j.offer(message.Warning, ProblemBadBackup, snap.ID, fmt.Sprintf("the copy of backup %s in store %s is damaged",
				snap.ID,
				strings.Join(snap.Damaged, " and ")), message.Run("verify", j.name, snap.ID))
		} else if d := snap.Drilled; d.Failed {
			j.offer(message.Warning, ProblemBadBackup, snap.ID, fmt.Sprintf("backup %s failed in drill %s", snap.ID, d.ID),
				message.Run("show", j.name, snap.ID).Noting("shows why"),
				message.Run("drill", j.name).With(message.At(snap.ID)).Noting("tries again"))
		}
	}
}

// age compares the age of the newest good backup with the objective.
func (j *storedJudgement) age() {
	newest, ok := j.newestAt(j.now)
	isUnconfirmed := func(s catalog.Snapshot) bool { return s.Unconfirmed && !s.Failed() }
	switch {
	case !ok && j.known() && slices.ContainsFunc(j.Snaps, isUnconfirmed):
		j.offer(message.Critical, ProblemRPO, "", "there is no backup but those of an unconfirmed history",
			message.Run("lines", j.name))
	case !ok && j.known():
		what := "there is no backup"
		if slices.ContainsFunc(j.Snaps, func(s catalog.Snapshot) bool { return s.Imported }) {
			what += " but imported ones"
		}
		j.offer(message.Critical, ProblemRPO, "", what, message.Run("backup", j.name))
	case ok && newest.Time.Sub(j.now) > 5*time.Minute:
		j.add(message.Warning, ProblemRPO, "", fmt.Sprintf("the age of the backups is unknown, because %s shows %s, "+
			"which is in the future", newest.ID, moment(newest.Time)),
			"correct the clock of this machine, or of the one that took it")
	case ok && j.objectives.RPO > 0 && j.now.Sub(newest.Time) > j.objectives.RPO &&
		j.now.Sub(j.Changes.Stored) > j.objectives.RPO:
		j.addTooOld(j.withChanges(newest), "the objective of "+short(j.objectives.RPO))
	case ok && j.objectives.BackupAge > 0 && j.now.Sub(newest.Time) > j.objectives.BackupAge:
		j.addTooOld(newest, short(j.objectives.BackupAge)+", twice the longest gap of its schedule")
	case j.ExceedsDefaultAge(j.now, j.objectives):
		j.addTooOld(j.withChanges(newest), catalog.Age(j.defaultAgeLimit(newest))+", and etcd has later writes")
	}
}

// addTooOld adds the problem that the newest backup is older than a limit.
func (j *storedJudgement) addTooOld(newest catalog.Snapshot, limit string) {
	severity, which := message.Critical, "the newest backup"
	if !j.known() { // a store that did not answer may have a newer one
		severity, which = message.UnknownSeverity, "the newest backup that could be listed,"
	}
	j.offer(severity, ProblemRPO, "", fmt.Sprintf("%s %s shows %s, which is longer ago than %s", which, newest.ID,
		moment(newest.Time), limit), message.Run("backup", j.name))
}

// gapTime is how long a gap is a problem. Nothing can close it.
const gapTime = time.Hour

// gaps finds the last revisions that cannot be restored, although capture had begun before them.
func (j *storedJudgement) gaps() {
	began := j.Changes.Began
	for _, r := range slices.Backward(j.Changes.Ranges) {
		if r.State == catalog.RangeGap && !began.IsZero() && !r.From.Before(began) && j.now.Sub(r.Until) < gapTime {
			j.offer(message.Warning, ProblemCaptureGap, "", fmt.Sprintf("the captured changes have a gap: revisions %d to %d, "+
				"after %s, cannot be restored", r.First, r.Last, moment(r.From)),
				message.Run("list", j.name).With(message.Switch("--ranges")))
			return
		}
	}
}

// verification finds out whether any backup was verified recently, once there are backups that are old enough.
func (j *storedJudgement) verification() {
	limit, last := j.objectives.VerificationAge, j.LastVerified()
	if _, ok := catalog.Newest(j.Snaps); !ok || !j.known() || limit <= 0 || j.now.Sub(j.Snaps[0].Time) <= limit ||
		j.now.Sub(last) <= limit {
		return
	}
	what := "no backup was ever verified"
	if !last.IsZero() {
		what = "no backup was verified since " + moment(last)
	}
	j.offer(message.Warning, ProblemUnverified, "", what,
		message.Run("verify", j.name).Noting("does once what schedules.verify in the configuration repeats"))
}

// drills compares the age of the last drill with the objective.
func (j *storedJudgement) drills() {
	limit := j.objectives.DrillAge
	switch {
	case limit <= 0:
	case j.LastDrillErr != nil && j.SnapsErr == nil:
		j.fail(message.UnknownSeverity, ProblemDrillAge, "whether a restore was rehearsed is unknown", j.LastDrillErr)
	case j.LastDrillErr == nil && j.now.Sub(j.LastDrill) > limit:
		what := "no restore was ever rehearsed"
		if !j.LastDrill.IsZero() {
			what = "no restore was rehearsed since " + moment(j.LastDrill)
		}
		j.offer(message.Warning, ProblemDrillAge, "", what+", the objective is "+short(limit), message.Run("drill", j.name))
	}
}

// restores finds restores that run, and restores that did not prove everything.
func (j *storedJudgement) restores() {
	if j.HoldsErr != nil && len(j.Snaps) > 0 && !repository.Repeats(j.HoldsErr, j.SnapsErr) {
		j.fail(message.UnknownSeverity, ProblemStores, "holds", j.HoldsErr)
	}
	if j.VerdictsErr != nil && j.SnapsErr == nil {
		j.fail(message.UnknownSeverity, ProblemStores, "verdicts of restores", j.VerdictsErr)
	}
	for _, v := range j.Verdicts {
		what := fmt.Sprintf("%s %s of %s did not prove everything: %s", v.Kind, v.Run, moment(v.Ended), v.What)
		f := NewFinding(message.Warning, ProblemUnproven, what, "").About(v.Run).
			Offering(message.Run("runs acknowledge", j.name, v.Run).OnlyIf("the data's owner accepts that"))
		f.Irreversible = v.SuspectsLoss
		j.problems = append(j.problems, f)
	}
	for _, h := range j.Holds {
		what := fmt.Sprintf("run %s of %s began at %s and has not ended, so no old backup is deleted", h.Run,
			h.Owner, h.Started.Format(time.RFC3339))
		if h.Member == "" {
			j.offer(message.Warning, ProblemHeld, h.Run, what+", and no scheduled backup is taken", finishRun(h))
		} else {
			j.offer(message.Warning, ProblemHeld, h.Run, what, finishRun(h), diagnosis.Abandon(j.name, h.Run))
		}
	}
}

func moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// short returns a duration in the form of the configuration, such as 1h30m or 100d.
func short(d time.Duration) string {
	text := catalog.Age(d)
	if same, err := setting.ParseDuration(text); err != nil || same != d {
		return d.String()
	}
	return text
}
