// This file finds what the stores lack, without asking the cluster.

package check

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// Inspect returns the defects of the listed stores: the lines, backups and copies that are missing, and the lines that
// are not confirmed. Each has its own subject. Inspect also sets Tampered and, if the manifest of the newest backup can
// be read, MissingFiles and MissingKeys, which [Stored.Judge] reports. name is the cluster's.
func (s *Stored) Inspect(ctx context.Context, repo *repository.Repository, name string) []message.Finding {
	guard := s.History.Changes().Trust
	s.Tampered = guard.Audit(ctx)
	newest, exists := catalog.Newest(s.Snaps)
	if exists {
		if m, err := s.Manifest(ctx, newest); err == nil {
			s.MissingFiles, s.MissingKeys = m.MissingFiles, m.MissingKeys
		}
	}

	defects := judgeLines(&s.History, name)
	if s.SnapsErr != nil { // a backup is known to be missing only if every store was listed
		return defects
	}
	if exists {
		defects = append(defects, missingCopies(ctx, repo, name, newest, s.Snaps)...)
	}
	if guard.Requires() { // the audit cannot miss the last backup, because no later manifest names it
		s.Tampered = append(s.Tampered, lostBackup(ctx, &s.History, name, ProblemTampered)...)
	}
	if last, isTaken := catalog.LastTaken(s.Snaps); isTaken {
		defects = append(defects, missingBackups(ctx, &s.History, name, last)...)
	}
	return defects
}

// judgeLines returns the problems of the records of lines.
func judgeLines(h *history.History, name string) (problems []message.Finding) {
	switch missing := history.RequireLines(h.Lines, h.Snaps); {
	case h.LinesErr != nil && h.SnapsErr != nil: // a store that does not answer is reported once, with the backups
	case h.LinesErr != nil:
		p := warning(ProblemStores, "backups can fail, because a line cannot be read: "+h.LinesErr.Error())
		p.Err = h.LinesErr
		problems = append(problems, p.About(catalog.LinesPrefix))
	case missing != nil:
		problems = append(problems, warning(ProblemStores, missing.Error()).About(catalog.LinesPrefix))
	}
	if ids := findUnconfirmed(h.Lines); len(ids) > 0 {
		problems = append(problems, describeUnconfirmed(name, ids).About(strings.Join(ids, ",")))
	}
	return problems
}

// missingCopies returns a problem for each store that lacks the newest backup. A copy may be under way for an hour, to
// a store that has backups, until the run has left its record.
func missingCopies(ctx context.Context, repo *repository.Repository, name string, newest catalog.Snapshot,
	all []catalog.Snapshot) (problems []message.Finding) {
	lacking := slices.DeleteFunc(repo.Stores(), func(store string) bool { return slices.Contains(newest.Stores, store) })
	if len(lacking) == 0 {
		return nil
	}
	mayRun := time.Since(newest.Time) < time.Hour
	if mayRun {
		runs, _ := repo.RunsOf(ctx, "backup", newest.Time.Add(-time.Hour)) // without records, less is known
		mayRun = !slices.ContainsFunc(runs, func(r catalog.Run) bool { return r.Snapshot == newest.ID })
	}
	for _, store := range lacking {
		if mayRun && slices.ContainsFunc(all, func(s catalog.Snapshot) bool { return slices.Contains(s.Stores, store) }) {
			continue
		}
		problems = append(problems, warning(ProblemStores,
			fmt.Sprintf("store %s has not taken backup %s, has lost it, or is not mounted", store, newest.ID),
			copyTo(name, store)...).About(store))
	}
	return problems
}

// copyTo returns the choices to complete a store of the cluster with this name.
func copyTo(name, store string) []message.Choice {
	return []message.Choice{
		message.Run("copy", name).With(message.Flag{Name: "--to", Value: store}),
		message.CheckConfig().OnlyIf("this warning returns").Noting("tests the store and its credentials"),
	}
}

// missingBackups returns a problem for each backup that no store lists, although a record shows it to be the last one,
// or a mark protects it. The last one is what shows whether an etcd that was started empty has lost data.
func missingBackups(ctx context.Context, h *history.History, name string,
	newest catalog.Snapshot) (problems []message.Finding) {
	current, _ := h.Current()
	isUndecided := func(l catalog.Line) bool { // unless a later line has replaced it
		return l.Line == newest.Line && l.Empty && l.Unconfirmed() && l.Time.After(current.Time)
	}
	isGood := func(s catalog.Snapshot) bool { return s.Current && !s.Failed() }
	switch {
	case slices.ContainsFunc(h.Lines, isUndecided) && !slices.ContainsFunc(h.Snaps, isGood):
		problems = append(problems, NewFinding(message.Critical, ProblemStores,
			"etcd was started empty, and its earlier data has no good backup", "").About(newest.Line).
			Offering(message.Run("restore", name).After("put the earlier backups back"),
				message.Run("lines accept", name, newest.Line).OnlyIf("the earlier data is given up on purpose").
					Keeping("what runs now")))
	case !h.Changes().Trust.Requires():
		problems = lostBackup(ctx, h, name, ProblemStores)
	}
	for _, id := range h.Marks.Missing(h.Snaps) {
		problems = append(problems, warning(ProblemStores, "the protected backup "+id+" is in no store",
			message.Run("check", name).After("put it back"),
			message.Run("keep", name, id).With(message.Switch("--release")).OnlyIf("it is gone for good")).About(id))
	}
	return problems
}

// lostBackup returns a problem with this code if only a record names the last backup.
func lostBackup(ctx context.Context, h *history.History, name string, code message.Code) []message.Finding {
	id := h.LostBackup(ctx)
	if id == "" {
		return nil
	}
	return []message.Finding{warning(code, "backup "+id+" was taken after the others, and is in no store",
		message.Run("backup", name).After("find out what has removed it, and put it back if you can")).About(id)}
}

// describeUnconfirmed returns the problem of histories at other addresses that no one has confirmed.
func describeUnconfirmed(name string, ids []string) message.Finding {
	return warning(ProblemRebuilt,
		fmt.Sprintf("two clusters are backed up as %s: nobody has confirmed history %s, whose members have other "+
			"addresses", name, strings.Join(ids, ", ")),
		message.Run("check", name).After("correct the configuration of the other cluster"),
		message.Run("lines accept", name, ids[0]).OnlyIf(name+" was moved to these addresses"))
}
