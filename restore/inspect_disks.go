package restore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
)

// A diskReader reads what the members still have on their disks. It changes nothing there.
type diskReader struct {
	*call
	spool *spool
	fleet *fleet
}

// survivors returns the disks with data, as [history.RankDisks] orders them. With a run, it returns those whose dirs
// the run has kept or not changed. Members that cannot be read are errors in unreadable.
func (dr *diskReader) survivors(ctx context.Context, statuses []etcd.MemberStatus, run string) (
	found []history.Disk, unreadable []error, err error) {
	found, errs, err := dr.readLogs(ctx, statuses, run)
	for _, m := range dr.targets() {
		if errs[m.Name] != nil {
			unreadable = append(unreadable, errs[m.Name])
		}
	}
	return found, unreadable, err
}

// readLogs is [diskReader.survivors] with the errors by the names of their members.
func (dr *diskReader) readLogs(ctx context.Context, statuses []etcd.MemberStatus, run string) (
	found []history.Disk, errs map[string]error, err error) {
	states, errs, err := inspectMembers(ctx, dr.targets(), hostapi.InspectRequest{Run: run, Log: true})
	if err != nil {
		return nil, nil, err
	}
	for _, m := range dr.targets() {
		s := states[m.Name]
		if s.Log == nil || run != "" && s.Journal == nil {
			continue
		}
		d := history.Disk{Name: m.Name, Log: history.RaftLog(*s.Log), Running: !s.Stopped(), Revision: s.Log.DBRevision}
		if prepared := planOf(s.Journal).Prepared; prepared != nil && prepared.ClusterID == s.Log.ClusterID {
			d.Opened = prepared.Revision
		}
		if s.Before != "" && run != "" {
			d.KeptBy, d.Running = run, false
		}
		for _, st := range statuses {
			if d.Running && st.Err == nil && st.Endpoint == m.ClientURL {
				d.Server = &history.DiskServer{Version: st.Version, DBSize: st.DBSize}
				d.Revision, d.Log.DBIndex = st.Revision, st.RaftAppliedIndex
				if d.Log.Problem != "" {
					d.Log.Term, d.Log.Index, d.Log.ClusterID = st.RaftTerm, st.RaftIndex, etcd.HexID(st.ClusterID)
				}
			}
		}
		found = append(found, d)
	}
	history.RankDisks(found)
	return found, errs, nil
}

// comparedSurvivors is [diskReader.survivors] for the choice of a source. Peers also hash their databases.
func (dr *diskReader) comparedSurvivors(ctx context.Context, o *observation, run string) (
	found []history.Disk, unreadable []error, err error) {
	if found = o.logs; found == nil {
		if found, unreadable, err = dr.survivors(ctx, o.statuses, run); err != nil {
			return nil, nil, err
		}
	}

	var peers []hostapi.Placed
	for i, s := range found {
		switch agree, differ := s.Votes(found); {
		case agree+differ <= 1:
		case !s.Running:
			peers = append(peers, dr.member(s.Name))
		case s.Server != nil && len(o.healthy) == 0: // without a quorum, the hash stalls no write
			dr.askHash(ctx, &found[i])
		}
	}
	states, _, err := inspectMembers(ctx, peers, hostapi.InspectRequest{Run: run, Log: true,
		Hash: true}) // no answer is unknown
	for i := range found {
		if l := states[found[i].Name].Log; l != nil && l.DBIndex == found[i].Log.DBIndex {
			found[i].Log.DBHash, found[i].Log.DBCompacted, found[i].Log.DBDamage = l.DBHash, l.DBCompacted, l.DBDamage
		}
	}
	history.RankDisks(found)
	return found, unreadable, err
}

// askHash adds the hash of a member that runs, if it answers.
func (dr *diskReader) askHash(ctx context.Context, s *history.Disk) {
	endpoint := dr.member(s.Name).ClientURL
	c, err := dr.Connect([]string{endpoint})
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }() // only reads
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if hash, err := c.HashKV(ctx, endpoint, 0); err == nil {
		s.Log.DBHash, s.Log.DBCompacted = fmt.Sprintf("%08x", hash.Hash), hash.CompactRevision
	}
}

// present returns the survivors in the present data dirs. It reads them once, so that every part of a plan sees the
// same.
func (dr *diskReader) present(ctx context.Context, o *observation) (
	found []history.Disk, unreadable []error, err error) {
	if o.disks == nil {
		if found, o.unreadable, err = dr.comparedSurvivors(ctx, o, ""); err != nil {
			return nil, nil, err
		}
		for i, d := range found {
			found[i].Serving = slices.Contains(o.healthy, dr.member(d.Name).ClientURL)
			found[i].Crashing = o.keepsCrashing(d.Name)
		}
		o.disks = orEmpty(found)
	}
	return o.disks, o.unreadable, nil
}

// stopped returns the readable disks of the members that do not serve.
func (dr *diskReader) stopped(ctx context.Context, o *observation) []history.Disk {
	if len(o.healthy) == len(dr.Members) {
		return nil
	}
	disks, _, _ := dr.present(ctx, o) // no answer is unknown
	return slices.DeleteFunc(slices.Clone(disks), func(s history.Disk) bool { return s.Serving })
}

// describeGap returns why these disks may lack acknowledged writes, or "".
func (dr *diskReader) describeGap(disks []history.Disk) string {
	return history.DescribeGap(disks, dr.fleet.size())
}

// lacksWritesOf reports whether the revision or the raft log of s shows that it lacks the last change of another
// member. Each request has an id of its own, so two logs with one entry have the same history up to it. If the host
// does not answer, s may lack the change.
func (dr *diskReader) lacksWritesOf(ctx context.Context, s, other history.Disk) bool {
	switch last := other.Log; {
	case s.IsBehind(other.Revision), last.Change > s.Log.Index:
		return true
	case last.Change == 0, last.Change == s.Log.Change && last.ChangeSum == s.Log.ChangeSum:
		return false
	}
	m := dr.member(s.Name)
	state, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Log: true, Entry: other.Log.Change})
	return err != nil || state.EntrySum != nil && *state.EntrySum != other.Log.ChangeSum
}

// noteDisks writes into a plan what the old cluster had when it was planned.
func (dr *diskReader) noteDisks(ctx context.Context, plan *Plan, o *observation) error {
	if dr.Sandbox {
		return nil
	}
	holder, _, err := dr.watchedCluster(plan)
	if err != nil {
		return err
	}
	var found []history.Disk
	if holder == dr && len(o.healthy) == 0 {
		found, _, err = dr.present(ctx, o)
	} else {
		found, _, err = holder.survivors(ctx, o.statuses, "")
	}
	plan.Disks = map[string]hostapi.RaftLog{}
	for _, s := range found {
		s.Log.DBRevision = s.Revision
		plan.Disks[s.Name] = hostapi.RaftLog(s.Log)
	}
	plan.canSalvage = o.hasSalvagedProbe || slices.ContainsFunc(found, func(d history.Disk) bool { return d.Salvaged })
	return err
}

// watchedCluster returns the cluster whose later writes a plan would lose, and the run whose dirs are read there.
func (dr *diskReader) watchedCluster(plan *Plan) (*diskReader, string, error) {
	if plan.Source.Kind == "survivor" && !plan.Source.Past {
		return dr.survivorCluster(plan.Run)
	}
	return dr, plan.Run, nil
}
