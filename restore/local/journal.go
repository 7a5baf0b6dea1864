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

func (p *memberDirs) journalFile(run string) string { return filepath.Join(p.state, run+".json") }

// journal returns a run's journal, or nil.
func (p *memberDirs) journal(run string) (*hostapi.Journal, error) {
	data, err := os.ReadFile(p.journalFile(run))
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: read the journal: %w", p.member.Name, err)
	}
	var j hostapi.Journal
	if err := json.Unmarshal(data, &j); err != nil {
		return nil, fmt.Errorf("%s: the journal %s is unreadable: %w", p.member.Name, p.journalFile(run), err)
	}
	if j.Format > hostapi.JournalFormat {
		return nil, fmt.Errorf("%s: the journal %s has format %d, which a newer requorum wrote: continue with "+
			"that version",
			p.member.Name, p.journalFile(run), j.Format)
	}
	return &j, nil
}

// newestJournal returns the journal of the unfinished run, else of the one that was planned last.
func (p *memberDirs) newestJournal() (*hostapi.Journal, error) {
	files, err := filepath.Glob(filepath.Join(globQuote(p.state), "*.json"))
	if err != nil {
		return nil, err
	}
	var best *hostapi.Journal
	for _, f := range files {
		j, err := p.journal(strings.TrimSuffix(filepath.Base(f), ".json"))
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

func (p *memberDirs) writeJournal(j *hostapi.Journal) error {
	data, err := json.MarshalIndent(j, "", " ")
	if err != nil {
		return err
	}
	if err := disk.Replace(p.journalFile(j.Run), data, nil); err != nil {
		return fmt.Errorf("%s: write the journal: %w", p.member.Name, err)
	}
	return nil
}

// ensureJournal writes the journal of a run that begins here, or that was planned again before it exchanged anything.
// The caller must hold the guard.
func (p *memberDirs) ensureJournal(ctx context.Context, plan *hostapi.SavedPlan) error {
	j, err := p.journal(plan.Run)
	if err != nil {
		return err
	}
	if j != nil {
		if !plan.Started.After(j.Plan.Started) || !j.Here.SwapBegun.IsZero() {
			return nil
		}
		j.Plan, j.Here.LastWrite, j.Here.StopWrite = *plan, lastWrite(p.wal).UTC(), time.Time{}
		return p.writeJournal(j)
	}
	use, err := p.findUse(ctx)
	if err != nil {
		return err
	}
	return p.writeJournal(&hostapi.Journal{Format: hostapi.JournalFormat, Run: plan.Run, Plan: *plan,
		Here: hostapi.Here{WasRunning: p.isRunning(use), LastWrite: lastWrite(p.wal).UTC(), Units: p.units()}})
}

// isRunning reports whether the member runs. A service that is active without a database tries in vain to start an
// empty member, and does not count.
func (p *memberDirs) isRunning(u placeUse) bool {
	return len(u.processes) > 0 || u.active && p.hasMember()
}

// noteStopping records, before a stop, that the old member runs and is about to end. A rollback starts the member
// again.
func (p *memberDirs) noteStopping(ctx context.Context) error {
	j, err := p.ownJournal()
	if err != nil || j.Here.Stopping || !j.Here.SwapBegun.IsZero() {
		return err
	}
	u, err := p.findUse(ctx)
	if err != nil || !p.isRunning(u) {
		return err
	}
	j.Here.WasRunning, j.Here.Stopping = true, true
	return p.writeJournal(j)
}

// noteStopped records the old member's last write when it was stopped. A later write shows that it was started again.
func (p *memberDirs) noteStopped() error {
	j, err := p.ownJournal()
	if err != nil || !j.Here.SwapBegun.IsZero() {
		return err
	}
	last := lastWrite(p.wal).UTC()
	if j.Here.StopWrite.Equal(last) && !j.Here.Stopping {
		return nil
	}
	j.Here.StopWrite, j.Here.Stopping = last, false
	return p.writeJournal(j)
}

// savePlan replaces the plan in the journal.
func (p *memberDirs) savePlan(plan *hostapi.SavedPlan) error {
	if plan == nil {
		return fmt.Errorf("%s: record: the request has no plan", p.member.Name)
	}
	return p.update(func(j *hostapi.Journal) { j.Plan = *plan })
}

// update changes the run's journal.
func (p *memberDirs) update(change func(j *hostapi.Journal)) error {
	j, err := p.ownJournal()
	if err != nil {
		return err
	}
	change(j)
	return p.writeJournal(j)
}

func (p *memberDirs) ownJournal() (*hostapi.Journal, error) {
	j, err := p.journal(p.run)
	if err == nil && j == nil {
		err = p.hostError(hostapi.HostLocked, "run the same command again", "the journal of run %s is gone", p.run)
	}
	return j, err
}
