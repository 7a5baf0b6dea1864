package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/etcd/dbfile"
	"github.com/requorum/requorum/internal/history/effect"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/history/state"
	"github.com/requorum/requorum/storage/catalog"
)

// A survivor is a member that still has data after the cluster was lost: it is stopped, or runs without a quorum.
type survivor struct {
	Placed
	log      RaftLog
	running  bool
	status   *cluster.MemberStatus // of one that runs and answers
	from     string                // "" for the present dirs, else the run that kept them
	revision int64                 // that its database has at least
	passed   string                // why it comes after the others, or ""
	gap      *string               // if set, recoverCopy adds why its result may lack acknowledged writes
}

// survivors returns the members with data, as [rankSurvivors] orders them. With a run, it returns those whose dirs the
// run has kept or not changed. Members that cannot be read are errors in unreadable.
func (r *restoration) survivors(ctx context.Context, statuses []cluster.MemberStatus, run string) (found []survivor,
	unreadable []error, err error) {
	states, errs, err := inspectMembers(ctx, r.targets(), InspectRequest{Run: run, Log: true})
	if err != nil {
		return nil, nil, err
	}
	for _, m := range r.targets() {
		if errs[m.Name] != nil {
			unreadable = append(unreadable, errs[m.Name])
			continue
		}
		s := states[m.Name]
		if s.Log == nil || run != "" && s.Journal == nil {
			continue
		}
		one := survivor{Placed: m, log: *s.Log, running: !s.Stopped(), revision: s.Log.DBRevision}
		if s.Before != "" && run != "" {
			one.from, one.running = run, false
		}
		for _, st := range statuses {
			if one.running && st.Err == nil && st.Endpoint == one.ClientURL {
				one.status, one.revision, one.log.DBIndex = &st, st.Revision, st.RaftAppliedIndex
				if one.log.Problem != "" {
					one.log.Term, one.log.Index, one.log.ClusterID = st.RaftTerm, st.RaftIndex, cluster.HexID(st.ClusterID)
				}
			}
		}
		found = append(found, one)
	}
	rankSurvivors(found)
	return found, unreadable, nil
}

// compare orders logs as an election does.
func (l RaftLog) compare(o RaftLog) int {
	return cmp.Or(cmp.Compare(l.Term, o.Term), cmp.Compare(l.Index, o.Index))
}

// log returns the end of the raft log of a survivor.
func (c Candidate) log() RaftLog { return RaftLog{Term: c.Term, Index: c.Index} }

// maxRevision returns the highest revision that the survivor can have: each log entry that is missing in its database
// can add one.
func (s survivor) maxRevision() int64 {
	if s.revision == 0 { // its database was not read
		return math.MaxInt64
	}
	return s.revision + int64(s.log.Index-min(s.log.Index, s.log.DBIndex))
}

// isDamaged reports whether the survivor's database has failed its check.
func (s survivor) isDamaged() bool { return s.log.DBDamage != "" }

// candidate returns the survivor's row in the table of candidates.
func (s survivor) candidate(kind string) Candidate {
	c := Candidate{Kind: kind, ID: s.Name, Where: s.Host + " " + s.DataDir, Term: s.log.Term, Index: s.log.Index,
		Revision: s.revision, Time: s.log.Written}
	switch {
	case s.log.Problem != "":
		c.Proven = "its log cannot be read: " + s.log.Problem
	case s.log.Damage != "":
		c.Proven = "its log is damaged, and read up to there: " + s.log.Damage
	default:
		c.Proven = "its log was read to the end"
	}
	if s.running {
		c.Proven += ", it runs without a quorum"
	}
	return c
}

// survivorTable compares survivors for a person.
func survivorTable(found []survivor) string {
	var b strings.Builder
	for _, s := range found {
		fmt.Fprintf(&b, "\n    %-12s term %d, index %d, revision %d or more, last written %s, cluster id %s; %s",
			s.Name, s.log.Term, s.log.Index, s.revision, stamp(s.log.Written), s.log.ClusterID, s.candidate("").Proven)
	}
	return b.String()
}

// chooseFreshest compares the stored backups with the members' own data. Only backups count while the cluster serves.
// If a state was asked for, it is resolved instead.
func (r *restoration) chooseFreshest(ctx context.Context, history *storedHistory, o *observation) (*databaseSource,
	error) {
	if r.At != "" || len(o.healthy) > 0 || r.Replay == nil || r.Elsewhere != nil {
		return r.chooseStored(ctx, history, o, "")
	}
	stored, storedErr := r.resolve(ctx, history, o, "", nil)
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	refused := error(nil)
	if stored != nil {
		refused = cmp.Or(storedErr, r.refuseChoice(ctx, history, history.snaps, stored.from.Backup, *stored.from.Manifest))
		storedErr = nil
	}
	all, unreadable, err := r.disks(ctx, o)
	if err != nil {
		return nil, err
	}
	ahead := all // of the backup, or perhaps so
	if stored != nil {
		ahead = slices.DeleteFunc(slices.Clone(all), func(s survivor) bool {
			return !s.mayExceed(stored) || o.isUnusable(s) || s.passed != "" && all[0].passed == ""
		})
	}
	if len(ahead) > 0 {
		backup := func() string { return r.backupFlag(ctx, history, o, stored, refused) }
		err := errors.Join(addSurvivorFlags(refused, ahead), refuseSurvivorChoice(history, ahead, backup),
			refuseDisagreement(all))
		if err != nil {
			return nil, err
		}
		src := r.survivorSource(history, ahead[0], all)
		src.Note = "the newest that was found, " + src.Note
		src.addNote(describeUnreadable(unreadable))
		src.addRival(stored, storedErr)
		return src, nil
	}
	refused = addSurvivorFlags(refused, slices.DeleteFunc(slices.Clone(all), history.hasEndOf))
	if stored != nil && len(all) > 0 && all[0].revision >= stored.Revision { // the backup may be of the wrong member
		refused = errors.Join(refused, refuseDisagreement(all))
	}
	if stored != nil {
		refused = cmp.Or(refused, r.refuseBroken(stored))
	}
	if storedErr != nil || refused != nil {
		return nil, errors.Join(storedErr, refused)
	}
	for _, s := range all {
		c := s.candidate("survivor")
		if c.Why = "not ahead of the backup"; o.isUnusable(s) {
			c.Why = "its database is damaged, and its etcd keeps crashing"
		}
		stored.Candidates = append(stored.Candidates, c)
	}
	stored.addNote(describeUnreadable(unreadable))
	return stored, nil
}

// isUnusable reports whether neither requorum nor the member's own etcd can read a database. A failed check alone does
// not give up a disk, because etcd may still serve its later writes.
func (o *observation) isUnusable(s survivor) bool { return s.isDamaged() && o.keepsCrashing(s.Name) }

// addNote adds to what a person reads about the source. note may be empty.
func (s *databaseSource) addNote(note string) { s.Note = state.JoinNotes(s.Note, note) }

// describeUnreadable returns that members could not be compared, or "".
func describeUnreadable(errs []error) string {
	if len(errs) == 0 {
		return ""
	}
	return fmt.Sprintf("not every member's data could be looked at: %v", errors.Join(errs...))
}

// addRival adds the newest backup to a survivor that is preferred to it. stored is nil if no backup could be chosen,
// because of err.
func (s *databaseSource) addRival(stored *databaseSource, err error) {
	if stored == nil {
		if !errors.Is(err, ErrNothingToRestore) {
			s.addNote(fmt.Sprintf("no backup to compare it with: %v", err))
		}
		return
	}
	s.serverVersion = cmp.Or(s.serverVersion, stored.serverVersion)
	s.rival, s.from.Follows = stored, stored.from.Manifest
	for _, c := range stored.Candidates {
		if c.Chosen {
			c.Chosen, c.Why = false, "older than the survivor"
		}
		s.Candidates = append(s.Candidates, c)
	}
}

// backupFlag returns the flag that restores this cluster's newest backup without a further question, or "" if latest is
// nil. refused is the refusal to choose latest, or nil.
func (r *restoration) backupFlag(ctx context.Context, history *storedHistory, o *observation, latest *databaseSource,
	refused error) string {
	if latest == nil {
		return ""
	}
	if r.refuseForeign(ctx, history, o, latest, identity.Stored(*latest.from.Manifest).Members) != nil {
		if own := r.newestOwnManifest(ctx, history, o, time.Time{}); own != nil {
			return "--at " + history.captured.Ref(own.Snapshot())
		}
	}
	if refused != nil || latest.broken.Behind {
		return "--at " + latest.ref()
	}
	return "--from store"
}

// refuseSurvivorChoice refuses to choose silently between histories. backup returns the flag for the backups, or "".
func refuseSurvivorChoice(history *storedHistory, ahead []survivor, backup func() string) error {
	var refusals []agents.Refusal
	best := ahead[0]
	several := slices.ContainsFunc(ahead, func(s survivor) bool { // one without a log has no id
		return s.log.ClusterID != "" && s.log.ClusterID != best.log.ClusterID
	})
	choice := func() string {
		var flags []string
		other := backup()
		for _, s := range ahead {
			if !s.isDamaged() || other == "" {
				flags = append(flags, survivorFlag(s.Name))
			}
		}
		if other != "" {
			flags = append(flags, other)
		}
		return strings.Join(flags, " or ")
	}
	current, lines := catalog.Current(history.lines)
	switch {
	case several:
		refusals = append(refusals, agents.Refusal{
			What: "members of more than one cluster have data here that may be newer than every backup:" +
				survivorTable(ahead),
			Risk: "what the others hold is lost, apart from their data dirs, which are kept",
			Flag: choice(),
		})
	case lines && current.ClusterID != best.log.ClusterID && best.log.ClusterID != "" &&
		!history.restoredSince(current.Time, best.log.ClusterID):
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("the members' data is of another history (cluster id %s) than the newest backups "+
				"(line %s, cluster id %s):%s",
				best.log.ClusterID, current.Line, current.ClusterID, survivorTable(ahead)),
			Risk: "the history that is not chosen is lost, apart from its backups and data dirs",
			Flag: choice(),
		})
	}
	return agents.JoinRefusals(refusals)
}

// addSurvivorFlags adds survivors to the choice between backups.
func addSurvivorFlags(refused error, ahead []survivor) error {
	refusals, _ := agents.SplitRefusals(refused)
	for i := range refusals {
		for k, s := range ahead {
			if !s.isDamaged() && !slices.ContainsFunc(ahead[:k], s.isPeer) {
				refusals[i].Flag += " or " + survivorFlag(s.Name)
			}
		}
	}
	return agents.JoinRefusals(refusals)
}

// chooseSurvivor returns the survivor that --from names.
func (r *restoration) chooseSurvivor(ctx context.Context, history *storedHistory, o *observation,
	name string) (*databaseSource, error) {
	served := o.servedRevision()
	mayBeAhead := func(s survivor) bool { // perhaps only in its raft log
		return s.revision > served || s.Name == name &&
			(s.log.DBIndex < s.log.Change && s.maxRevision() > served || r.compareHistory(ctx, o).WentBack != "")
	}
	if len(o.healthy) > 0 && (served == 0 || !slices.ContainsFunc(r.stoppedDisks(ctx, o), mayBeAhead)) {
		return nil, fmt.Errorf("--from survivor:%s: cluster %s serves with a quorum, and no stopped disk shows a later "+
			"revision: take a backup with %q. If the cluster went back and has passed that disk since, stop etcd on all "+
			"members, and repeat this", name, r.Cluster, r.commandLine("backup"))
	}
	found, unreadable, err := r.disks(ctx, o)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(found, func(s survivor) bool { return s.Name == name })
	if i < 0 {
		return nil, errors.Join(fmt.Errorf("%w: --from survivor:%s: no member of that name has data; those "+
			"that have:%s",
			ErrNothingToRestore, name, cmp.Or(survivorTable(found), " none")), errors.Join(unreadable...))
	}
	src := r.survivorSource(history, found[i], found)
	src.addNote(describeUnreadable(unreadable))
	return src, nil
}

// survivorSource returns a survivor as a source.
func (r *restoration) survivorSource(history *storedHistory, s survivor, all []survivor) *databaseSource {
	src := r.recoveredSource(s, all, "survivor")
	src.ID, src.Where = s.Name, s.Host+" "+s.DataDir
	src.Line = history.lineOf(s)
	src.from.Line = src.Line
	return src
}

// lineOf returns the newest line with the cluster id of a survivor, or "". An empty restart keeps the id, so its line
// does not count for a survivor that has reached the higher revisions of the line before.
func (h *storedHistory) lineOf(s survivor) (line string) {
	reached := map[string]int64{}
	for _, b := range h.snaps {
		reached[b.Line] = max(reached[b.Line], b.Revision)
	}
	for _, l := range h.lines {
		isBefore := l.Unconfirmed() && reached[l.Line] < reached[line] && reached[line] <= s.maxRevision()
		if l.Source != catalog.LineImport && l.ClusterID == s.log.ClusterID && !isBefore {
			line = l.Line
		}
	}
	return line
}

// hasEndOf reports whether the last line with the cluster id of a survivor is stored up to its revision.
func (h *storedHistory) hasEndOf(s survivor) bool {
	for _, l := range slices.Backward(h.lines) {
		if l.Source != catalog.LineImport && l.ClusterID == s.log.ClusterID {
			return h.endOf(l.Line) >= s.revision
		}
	}
	return true
}

// endOf returns the last stored revision of a line, or 0.
func (h *storedHistory) endOf(line string) int64 {
	end := h.captured.End(line, h.snaps).Last
	for _, b := range h.snaps {
		if b.Line == line {
			end = max(end, b.Revision)
		}
	}
	return end
}

// recoveredSource returns a source that recovers a survivor's data on a copy.
func (r *restoration) recoveredSource(s survivor, all []survivor, kind string) *databaseSource {
	src := &databaseSource{Source: Source{Kind: kind, Revision: s.revision, Time: s.log.Written, Term: s.log.Term,
		Index: s.log.Index,
		Note:  fmt.Sprintf("the data of %s, raft term %d, index %d", s.Name, s.log.Term, s.log.Index)},
		from: &state.Source{Kind: kind, ID: s.Name, ClusterID: s.log.ClusterID,
			Last: s.revision, Size: s.log.DBBytes},
		serverVersion: s.log.Version}
	if s.status != nil {
		src.serverVersion, src.from.Size = s.status.Version, s.status.DBSize
	}
	if s.log.Damage != "" {
		src.Note += "; its log is damaged (" + s.log.Damage + "), and what came after is lost"
	}
	var others []string
	for _, other := range all {
		if other.Name != s.Name && kind == "survivor" {
			others = append(others, survivorFlag(other.Name))
		}
		src.serverVersion = cmp.Or(src.serverVersion, other.log.Version)
		c := other.candidate(kind)
		switch order := other.log.compare(s.log); {
		case other.Name == s.Name:
			c.Chosen, c.Why = true, "chosen"
		case other.passed != "":
			c.Why = other.passed
		case order == 0:
			c.Why = "as far on as the chosen one"
		case order < 0:
			c.Why = "behind: by term and index of its log"
		default:
			c.Why = "further on, but not asked for"
		}
		src.Candidates = append(src.Candidates, c)
	}
	others = append(others, "--from store")
	src.Gap = r.describeGap(all)
	src.from.Write = func(ctx context.Context, dst *os.File, progress func(int64)) error {
		s.gap = &src.Gap
		replayed, err := r.recoverCopy(ctx, s, dst, progress)
		if err != nil {
			return fmt.Errorf("%w; for another source give %s", err, strings.Join(others, " or "))
		}
		if replayed != "" {
			src.Note += "; " + replayed
		}
		return nil
	}
	return src
}

// recoverCopy writes the database of a survivor to dst, and applies the rest of its raft log. The survivor is not
// changed.
func (r *restoration) recoverCopy(ctx context.Context, s survivor, dst *os.File, progress func(int64)) (replayed string,
	err error) {
	if err := r.fetchDB(ctx, s, dst, progress); err != nil {
		return "", err
	}
	streamed := s.status != nil // only then does it end with a checksum
	if !streamed && s.log.DBHash != "" && s.log.Problem == "" && s.log.Index <= s.log.DBIndex {
		return "", nil // nothing is applied, its host has checked it, and the caller checks the copy
	}
	report, err := dbfile.CheckInChild(ctx, dst, dbfile.CheckOptions{TrailerRequired: streamed, Unhashed: !streamed})
	if err != nil {
		return "", fmt.Errorf("check the database of %s: %w", s.Name, err)
	}
	if s.log.Problem != "" {
		return "its raft log could not be read (" + s.log.Problem + "), so that what only the log held is lost", nil
	}
	if s.log.Index <= report.ConsistentIndex {
		return "", nil
	}
	if r.Replay == nil {
		return "", fmt.Errorf("%s has writes in its raft log alone, and nothing was given to apply them with", s.Name)
	}
	r.Progress.Start("replay", 0)
	dir := strings.TrimSuffix(dst.Name(), filepath.Ext(dst.Name())) + ".replay"
	if err := os.RemoveAll(dir); err != nil {
		return "", err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", fmt.Errorf("make a directory in the spool: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	data := filepath.Join(dir, "data")
	recovery, err := r.stageLog(ctx, s, dst, report.ConsistentIndex, data)
	if err != nil {
		return "", fmt.Errorf("recover %s on a copy: %w", s.Name, err)
	}
	if recovery.Log.Term < s.log.Term || recovery.Log.Index < s.log.Index {
		return "", fmt.Errorf("recover %s on a copy: its log ended at term %d, index %d when it was looked at, "+
			"and now at %d, %d", s.Name, s.log.Term, s.log.Index, recovery.Log.Term, recovery.Log.Index)
	}
	if err := r.Replay(ctx, data); err != nil {
		return "", fmt.Errorf("recover %s on a copy: %w", s.Name, err)
	}
	if s.gap != nil && !strings.Contains(*s.gap, recovery.Doubt()) {
		*s.gap = state.JoinNotes(*s.gap, recovery.Doubt())
	}
	path, err := recovery.Finish(data)
	if err != nil {
		return "", err
	}
	if err = dst.Truncate(0); err == nil {
		_, err = dst.Seek(0, io.SeekStart)
	}
	if err == nil {
		err = state.File(path, 0).Write(ctx, dst, func(int64) {})
	}
	if err != nil {
		return "", fmt.Errorf("copy the recovered database: %w", err)
	}
	replayed = fmt.Sprintf("entries applied from its raft log: %d", recovery.Replayed)
	r.Progress.Done("replay", replayed)
	return replayed, nil
}

// fetchDB copies the survivor's database. A running etcd that answers streams it, and so includes its last writes. If
// it does not answer - without a quorum it checks no password, or its certificate has expired - the host reads the
// file.
func (r *restoration) fetchDB(ctx context.Context, s survivor, dst *os.File, progress func(int64)) error {
	if s.status == nil {
		return s.On.Fetch(ctx, FetchRequest{Member: s.Member, Before: s.from, Running: s.running},
			progressWriter{dst, progress})
	}
	connect := func() (*cluster.Client, error) { return r.Connect([]string{s.ClientURL}) }
	if err := state.WriteSnapshot(ctx, connect, s.ClientURL, dst, progress); err != nil {
		return fmt.Errorf("the database of %s, which runs without a quorum: %w; stop its etcd and call this again: a "+
			"stopped member's data dir is read", s.Name, err)
	}
	return nil
}

// stageLog builds a data dir from the database in db and the later entries of the survivor's log.
func (r *restoration) stageLog(ctx context.Context, s survivor, db *os.File, at uint64, data string) (dbfile.Recovery,
	error) {
	if _, err := db.Seek(0, io.SeekStart); err != nil {
		return dbfile.Recovery{}, err
	}
	read, write := io.Pipe()
	fetched := make(chan error, 1)
	go func() {
		err := s.On.Fetch(ctx, FetchRequest{Member: s.Member, Before: s.from, Log: true, After: at}, write)
		write.CloseWithError(err)
		fetched <- err
	}()
	recovery, err := dbfile.StageRecovery(ctx, data, db, at, read, s.writer(ctx))
	read.CloseWithError(err) // else the writer would block
	if fetchErr := <-fetched; err == nil {
		err = fetchErr
	}
	return recovery, err
}

// writer describes the etcd that wrote the survivor's log. That of kept dirs may have been updated since.
func (s survivor) writer(ctx context.Context) dbfile.Writer {
	return dbfile.Writer{ClusterVersion: s.log.Version, Version: func() string {
		if s.status != nil {
			return s.status.Version
		}
		if s.from != "" {
			return ""
		}
		host, _ := s.On.Inspect(ctx, InspectRequest{Member: s.Member, Deep: true}) // without an answer, it is unknown
		return host.Version
	}}
}

// refuseDoubtful refuses a survivor with far fewer keys, a lower revision, or another history than the newest backup.
func (s *databaseSource) refuseDoubtful(r dbfile.Report, fork effect.Fork) (refusals []agents.Refusal) {
	if s.rival == nil {
		return nil
	}
	b, backup := s.rival.from.Manifest, "--from store"
	if s.rival.Captured > 0 { // its changes have the deletion too
		backup = "--at " + b.ID
	}
	if hasFewKeys(r.Keys, r.Index.Leased(), *b) {
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("the data of %s holds %d keys, the newest backup, %s of %s, held %d", s.ID, r.Keys, b.ID,
				stamp(b.Time), b.Keys),
			Risk: "keys may have been deleted by mistake; the backup lacks what was written since",
			Flag: survivorFlag(s.ID) + " or " + backup,
		})
	}
	if r.Revision < s.rival.Revision {
		refusals = append(refusals, agents.Refusal{
			What: fmt.Sprintf("the data of %s goes to revision %d, the newest backup, %s of %s, to %d", s.ID,
				r.Revision, b.ID,
				stamp(s.rival.Time), s.rival.Revision),
			Risk: "what was written between is lost",
			Flag: "--from store or " + survivorFlag(s.ID),
		})
	}
	if len(refusals) == 0 && fork == effect.ProvenFork {
		refusals = append(refusals, s.refuseOtherHistory())
	}
	return refusals
}

// refuseOtherHistory refuses a survivor that does not continue the newest backup.
func (s *databaseSource) refuseOtherHistory() agents.Refusal {
	flag := "--from store"
	for _, c := range s.Candidates {
		if c.Kind == "survivor" {
			flag += " or " + survivorFlag(c.ID)
		}
	}
	return agents.Refusal{
		What: fmt.Sprintf("%s has other data at revision %d than the newest backup, %s of %s: its etcd may "+
			"have been started empty or on an old disk, or its log ends with writes that were never acknowledged", s.ID,
			s.rival.Revision, s.rival.ID, stamp(s.rival.Time)),
		Risk: "the history that is not chosen is lost, apart from its backups and data dirs",
		Flag: flag,
	}
}

// reloadSurvivor returns the survivor of a resumed run: in the present dirs, or in those that this run or the undone
// one kept.
func (r *restoration) reloadSurvivor(ctx context.Context, plan *Plan) (*databaseSource, error) {
	p := plan.Source
	holder, name, run := r, p.ID, plan.Run
	var statuses []cluster.MemberStatus
	if p.Kind == "before" {
		name, run = p.Where, p.ID
	} else {
		var err error
		if holder, run, err = r.survivorCluster(run); err != nil {
			return nil, err
		}
		c, err := holder.Connect(clientURLs(holder.targets()))
		if err != nil {
			return nil, fmt.Errorf("connect to cluster %s: %w", holder.Cluster, err)
		}
		defer func() { _ = c.Close() }() // only reads
		if statuses, err = c.Status(ctx); err != nil {
			return nil, err
		}
	}
	found, unreadable, err := holder.survivors(ctx, statuses, run)
	if err != nil {
		return nil, err
	}
	for _, s := range found {
		if s.Name == name && s.log.compare(RaftLog{Term: p.Term, Index: p.Index}) >= 0 {
			return holder.recoveredSource(s, found, p.Kind), nil
		}
	}
	return nil, errors.Join(fmt.Errorf("%s no longer holds what was to be restored, raft term %d, index %d; "+
		"those that have data:%s", name, p.Term, p.Index, cmp.Or(survivorTable(found), " none")),
		errors.Join(unreadable...))
}

// isWhole reports whether the database and the raft log could be read to their ends.
func (s survivor) isWhole() bool { return s.log.Problem+s.log.Damage+s.log.DBDamage == "" }

// isBlank reports whether a disk shows no write, as after an empty start: it has forgotten what it had acknowledged.
func (l RaftLog) isBlank() bool { return l.DBRevision <= 1 && l.Change == 0 }

// describeGap returns why these disks may lack acknowledged writes, or "". Such a write is in the logs of a majority,
// so the disks have all of them only if every majority has a member whose log was read.
func (r *restoration) describeGap(disks []survivor) string {
	whole := 0
	for _, s := range disks {
		if s.log.DBRevision = s.revision; s.isWhole() && s.sharesHistory(disks[0]) &&
			(!s.log.isBlank() || disks[0].revision <= 1) {
			whole++
		}
	}
	if whole > (len(r.Members)-1)/2 {
		return ""
	}
	if whole == 0 {
		return "no member's raft log could be read to its end: acknowledged writes in the missing parts are lost"
	}
	return fmt.Sprintf("the raft logs of only %d of %d members could be read to their ends: what the others "+
		"acknowledged without them is lost", whole, len(r.Members))
}
