package check

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/history/holdings"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/history/readiness"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/internal/monitor/health"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// checkBackups judges what the stores contain, and whether it belongs to the cluster that answers.
func (t Target) checkBackups(ctx context.Context, c *Result) {
	for _, missing := range t.MissingDisks {
		c.add(health.NewFinding(problem.Warning, health.Stores, missing, ""))
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		c.Unread, c.Facts.Stores.Unseen = true, []string{"the stores cannot be opened"}
		c.add(health.Failure(problem.Unknown, health.Stores, "backups", err))
		return
	}
	var s health.Stored
	s.Snapshots, s.SnapshotsErr = repo.Marked(ctx)
	repo.FailUnreadable(ctx, s.Snapshots)
	s.Holds, s.HoldsErr = repo.Holds(ctx)
	lines, err := repo.Lines(ctx)
	if err != nil && s.SnapshotsErr == nil { // an unreachable store is reported with the backups
		c.add(health.NewFinding(problem.Warning, health.Stores, "backups can fail, because a line cannot be read: "+
			err.Error(), ""))
	} else if missing := identity.RequireLines(lines, s.Snapshots); err == nil && missing != nil {
		c.add(health.NewFinding(problem.Warning, health.Stores, missing.Error(), ""))
	}
	finder := &state.Finder{Backups: repo, Lines: lines, Snaps: s.Snapshots, Unlisted: errors.Join(s.SnapshotsErr, err),
		Now: time.Now(), Create: t.Create, Progress: progress.Discard{}}
	defer finder.Close()
	c.Facts.Stores, c.Facts.Hold = finder.Summarize(ctx), health.HoldFact(s.Holds)
	unconfirmed := unconfirmedLines(c.Cluster, lines)
	c.add(unconfirmed...)
	if slices.ContainsFunc(c.Members, func(m Member) bool { return m.Error == "" }) {
		for _, f := range t.CompareRunning(ctx, repo) {
			switch {
			case f.Kind == identity.MixedUp:
				c.add(health.NewFinding(problem.Critical, health.Mixed, f.What, f.Advice(t.Name)))
			case len(unconfirmed) == 0: // otherwise it is reported already
				c.add(health.NewFinding(problem.Warning, health.Rebuilt, f.What, f.Advice(t.Name)))
			}
		}
	}
	var h identity.Continuity
	if c.Serving == health.ServingYes {
		h = t.history(ctx, repo, c.observed.Statuses)
		c.Facts.WentBack, c.Facts.Stores.Unproven = health.WentBackFact(c.Cluster, h), describeUncompared(h, c.Facts.Stores)
		if h.WentBack == "" && len(s.Holds) == 0 {
			c.warnUnsettled(ctx, repo.Changes(), h, lines, s.Snapshots)
		}
	}
	isMixed := len(c.observed.ClusterIDs) > 1 ||
		slices.ContainsFunc(c.found, func(p health.Finding) bool { return p.Name == health.Mixed })
	continuesLine := h.Backup.ID != "" && !h.New && h.WentBack == "" && !isMixed && len(s.Holds) == 0
	if continuesLine && t.Create != nil {
		t.findDeletion(ctx, repo, finder, h.Line.Line, c)
	}
	restores, err := repo.Restores(ctx)
	c.gone = findGoneMachines(restores)
	s.Verdicts, s.VerdictsErr = OpenVerdicts(restores, s.Snapshots), err
	if t.Objectives.DrillAge > 0 {
		var last *drills.Past
		if last, s.LastDrillErr = new(drills.Memory).Last(ctx, repo); last != nil {
			s.LastDrill = last.Started
		}
	}
	now := time.Now()
	if newest, ok := s.Newest(); ok {
		c.LastBackup = &Backup{ID: newest.ID, AgeSeconds: now.Sub(newest.Time).Seconds()}
		if t.Capture > 0 {
			s.Changes = t.checkCapture(ctx, repo, t.askHead(ctx, h, c.observed.Statuses), c)
			c.Capture = &Capture{s.Changes.Stored.UTC(), max(0, now.Sub(s.Changes.Stored).Seconds())}
		}
		m, _ := repo.Manifest(ctx, newest) // FailUnreadable has read it
		s.MissingFiles = m.MissingFiles
		if s.SnapshotsErr == nil {
			c.add(missingCopies(ctx, repo, c.Cluster, newest, s.Snapshots)...)
			c.add(missingBackups(ctx, repo, c.Cluster, lines, s.Snapshots, newest)...)
		}
	}
	s.Tampered = repo.Changes().Trust.Audit(ctx)
	glance := readiness.Glance{Repository: repo, Backups: s.Snapshots}
	if c.Serving == health.ServingYes && !isMixed {
		glance = t.Glance(ctx, repo, s.Snapshots)
	}
	if s.Readiness, err = t.LastReadiness(ctx, glance); err == nil || s.Readiness.HasFailed() { // else it is unknown
		c.Readiness = s.Readiness
	}
	s.LacksDisk = len(t.MissingDisks) > 0
	c.Unread = c.LastBackup == nil && (s.SnapshotsErr != nil || s.LacksDisk)
	c.add(s.Judge(c.Cluster, now, t.Objectives)...)
}

// describeUncompared returns why a cluster that serves is not known to continue the backups that were found, or "".
func describeUncompared(h identity.Continuity, stores holdings.Summary) string {
	switch {
	case stores.Latest == nil, h.WentBack != "":
	case h.Unknown:
		return "the cluster could not be compared with backup " + stores.Latest.ID
	case h.New && h.Line.Parent == "":
		return "the cluster was rebuilt, and has no backup since"
	}
	return ""
}

// missingCopies returns a problem for each store that lacks the newest backup. A copy may be under way for an hour, to
// a store that has backups, until the run has left its record.
func missingCopies(ctx context.Context, repo *repository.Repository, name string, newest catalog.Snapshot,
	all []catalog.Snapshot) (problems []health.Finding) {
	lacking := slices.DeleteFunc(repo.Stores(), func(store string) bool { return slices.Contains(newest.Stores, store) })
	if len(lacking) == 0 {
		return nil
	}
	runs, _ := repo.RunsOf(ctx, "backup", newest.Time.Add(-time.Hour)) // without records, less is known
	mayRun := time.Since(newest.Time) < time.Hour &&
		!slices.ContainsFunc(runs, func(r catalog.Run) bool { return r.Snapshot == newest.ID })
	for _, store := range lacking {
		if mayRun && slices.ContainsFunc(all, func(s catalog.Snapshot) bool { return slices.Contains(s.Stores, store) }) {
			continue
		}
		problems = append(problems, warning(health.Stores,
			fmt.Sprintf("store %s has not taken backup %s, has lost it, or is not mounted", store, newest.ID),
			copyTo(name, store)...).About(store))
	}
	return problems
}

// copyTo returns the choices to complete a store of the cluster with this name.
func copyTo(name, store string) []advice.Choice {
	return []advice.Choice{
		advice.Run("copy", name).With(advice.Flag{Name: "--to", Value: store}),
		advice.CheckConfig().OnlyIf("this warning returns").Noting("tests the store and its credentials"),
	}
}

// missingBackups returns a problem for each backup that no store lists, although a record shows it to be the last one,
// or a mark protects it. The last one is what shows whether an etcd that was started empty has lost data.
func missingBackups(ctx context.Context, repo *repository.Repository, name string, lines []catalog.Line,
	snaps []catalog.Snapshot, newest catalog.Snapshot) (problems []health.Finding) {
	current, _ := catalog.Current(lines)
	isUndecided := func(l catalog.Line) bool { // unless a later line has replaced it
		return l.Line == newest.Line && l.Empty && l.Unconfirmed() && l.Time.After(current.Time)
	}
	isGood := func(s catalog.Snapshot) bool { return s.Current && !s.Failed() }
	switch lost := repo.LostBackup(ctx, lines, snaps); {
	case slices.ContainsFunc(lines, isUndecided) && !slices.ContainsFunc(snaps, isGood):
		problems = append(problems, health.NewFinding(problem.Critical, health.Stores,
			"etcd was started empty, and its earlier data has no good backup", "").
			Offering(advice.Run("restore", name).After("put the earlier backups back"),
				advice.Run("lines accept", name, newest.Line).OnlyIf("the earlier data is given up on purpose").
					Keeping("what runs now")))
	case current.Accepted && !slices.ContainsFunc(snaps, isGood):
		problems = append(problems, warning(health.Rebuilt,
			"the accepted history "+current.Line+" has no good backup", advice.Run("backup", name)))
	case lost != "":
		problems = append(problems, warning(health.Stores,
			"backup "+lost+" was taken after the others, and is in no store",
			advice.Run("backup", name).After("find out what has removed it, and put it back if you can")))
	}
	marks, _ := repo.Marks(ctx) // Marked has warned
	for _, id := range marks.Missing(snaps) {
		problems = append(problems, warning(health.Stores, "the protected backup "+id+" is in no store",
			advice.Run("check", name).After("put it back"),
			advice.Run("keep", name, id).With(advice.Switch("--release")).OnlyIf("it is gone for good")).About(id))
	}
	return problems
}

// unconfirmedLines returns a problem if there are histories at other addresses that no one has confirmed.
func unconfirmedLines(name string, lines []catalog.Line) (problems []health.Finding) {
	var ids []string
	for _, l := range lines {
		if l.Elsewhere && l.Unconfirmed() {
			ids = append(ids, l.Line)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return []health.Finding{warning(health.Rebuilt,
		fmt.Sprintf("two clusters are backed up as %s: nobody has confirmed history %s, whose members have other "+
			"addresses", name, strings.Join(ids, ", ")),
		advice.Run("check", name).After("correct the configuration of the other cluster"),
		advice.Run("lines accept", name, ids[0]).OnlyIf(name+" was moved to these addresses"))}
}
