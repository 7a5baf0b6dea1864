package local

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/hostapi"
)

func (d *memberDirs) journalFile(run string) string { return filepath.Join(d.state, run+".json") }

// journal returns a run's journal, or nil.
func (d *memberDirs) journal(run string) (*hostapi.Journal, error) {
	data, err := os.ReadFile(d.journalFile(run))
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: read the journal: %w", d.member.Name, err)
	}
	var j hostapi.Journal
	if err := json.Unmarshal(data, &j); err != nil {
		return nil, fmt.Errorf("%s: the journal %s is unreadable: %w", d.member.Name, d.journalFile(run), err)
	}
	if j.Format > hostapi.JournalFormat {
		return nil, fmt.Errorf("%s: the journal %s has format %d, which a newer requorum wrote: continue with "+
			"that version",
			d.member.Name, d.journalFile(run), j.Format)
	}
	return &j, nil
}

// newestJournal returns the journal of the unfinished run, else of the one that was planned last.
func (d *memberDirs) newestJournal() (*hostapi.Journal, error) {
	files, err := filepath.Glob(filepath.Join(globQuote(d.state), "*.json"))
	if err != nil {
		return nil, err
	}
	var best *hostapi.Journal
	for _, f := range files {
		j, err := d.journal(strings.TrimSuffix(filepath.Base(f), ".json"))
		if err != nil {
			return nil, err
		}
		if j != nil && (best == nil || isNewer(j, best)) {
			best = j
		}
	}
	return best, nil
}

func isNewer(a, b *hostapi.Journal) bool {
	if a.Ended.IsZero() != b.Ended.IsZero() {
		return a.Ended.IsZero()
	}
	return a.Plan.Started.After(b.Plan.Started)
}

func globQuote(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

func (d *memberDirs) writeJournal(j *hostapi.Journal) error {
	data, err := json.MarshalIndent(j, "", " ")
	if err != nil {
		return err
	}
	if err := disk.Replace(d.journalFile(j.Run), data, nil); err != nil {
		return fmt.Errorf("%s: write the journal: %w", d.member.Name, err)
	}
	return nil
}

// ensureJournal writes the journal of a run that begins here, or that was planned again before it exchanged anything.
// The caller must hold the guard.
func (d *memberDirs) ensureJournal(ctx context.Context, plan *hostapi.SavedPlan) error {
	j, err := d.journal(plan.Run)
	if err != nil {
		return err
	}
	if j != nil {
		if !plan.Started.After(j.Plan.Started) || !j.Here.SwapBegun.IsZero() {
			return nil
		}
		j.Plan, j.Here.LastWrite, j.Here.StopWrite = *plan, lastWrite(d.wal).UTC(), time.Time{}
		return d.writeJournal(j)
	}
	use, err := d.findUse(ctx)
	if err != nil {
		return err
	}
	return d.writeJournal(&hostapi.Journal{Format: hostapi.JournalFormat, Run: plan.Run, Plan: *plan,
		Here: hostapi.Here{WasRunning: d.isRunning(use), LastWrite: lastWrite(d.wal).UTC(), Units: d.units()}})
}

// isRunning reports whether the member runs. A service that is active without a database tries in vain to start an
// empty member, and does not count.
func (d *memberDirs) isRunning(u placeUse) bool {
	return len(u.processes) > 0 || u.active && d.hasMember()
}

// noteStopping records, before a stop, that the old member runs and is about to end. A rollback starts the member
// again.
func (d *memberDirs) noteStopping(ctx context.Context) error {
	j, err := d.ownJournal()
	if err != nil || j.Here.Stopping || !j.Here.SwapBegun.IsZero() {
		return err
	}
	u, err := d.findUse(ctx)
	if err != nil || !d.isRunning(u) {
		return err
	}
	j.Here.WasRunning, j.Here.Stopping = true, true
	return d.writeJournal(j)
}

// noteStopped records the old member's last write when it was stopped. A later write shows that it was started again.
func (d *memberDirs) noteStopped() error {
	j, err := d.ownJournal()
	if err != nil || !j.Here.SwapBegun.IsZero() {
		return err
	}
	last := lastWrite(d.wal).UTC()
	if j.Here.StopWrite.Equal(last) && !j.Here.Stopping {
		return nil
	}
	j.Here.StopWrite, j.Here.Stopping = last, false
	return d.writeJournal(j)
}

// savePlan replaces the plan in the journal.
func (d *memberDirs) savePlan(plan *hostapi.SavedPlan) error {
	if plan == nil {
		return fmt.Errorf("%s: record: the request has no plan", d.member.Name)
	}
	return d.update(func(j *hostapi.Journal) { j.Plan = *plan })
}

// update changes the run's journal.
func (d *memberDirs) update(change func(j *hostapi.Journal)) error {
	j, err := d.ownJournal()
	if err != nil {
		return err
	}
	change(j)
	return d.writeJournal(j)
}

func (d *memberDirs) ownJournal() (*hostapi.Journal, error) {
	j, err := d.journal(d.run)
	if err == nil && j == nil {
		err = d.hostError(hostapi.HostLocked, "run the same command again", "the journal of run %s is gone", d.run)
	}
	return j, err
}
