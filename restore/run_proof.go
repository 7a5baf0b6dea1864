package restore

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

const (
	provePoll = 250 * time.Millisecond
	// healthPoll is short, because the clients of a held agent wait for the proof.
	healthPoll = 50 * time.Millisecond
)

// This file proves that a new cluster serves what was planned.

// prove waits until every member is healthy, and compares identities and content with the prediction.
func (x *execution) prove(ctx context.Context) (string, error) {
	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return "", fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	x.proof = nil
	var members int
	err = x.retryProof(ctx, func() (err error) {
		members, err = x.proveOnce(ctx, c)
		return err
	})
	if err != nil {
		return "", err
	}
	x.announceProof(ctx)
	return catalog.Count(members, "member") + " healthy", nil
}

// retryProof repeats a proof that an election or a lost answer interrupted, for up to HealthDeadline. A new cluster on
// a busy machine may have both. All other errors are final.
func (x *execution) retryProof(ctx context.Context, proof func() error) error {
	for begun := time.Now(); ; {
		err := proof()
		if err == nil || !errors.Is(err, etcd.ErrNoLeader) && !errors.Is(err, etcd.ErrUnreachable) ||
			time.Since(begun) > x.HealthDeadline {
			return err
		}
		x.Log.Warn("prove the new cluster again", "error", err)
		if err := timeout.Sleep(ctx, provePoll); err != nil {
			return err
		}
	}
}

// proveOnce tries the proof once and returns the number of members. It does not compare the content twice, because the
// key that the proof writes makes etcd 3.4 forget the hash.
func (x *execution) proveOnce(ctx context.Context, c *etcd.Client) (members int, err error) {
	statuses, err := x.waitHealthy(ctx, c)
	if err != nil {
		return 0, err
	}
	if len(x.proof) == 0 {
		x.announceServing()
		x.addProof("health", true, fmt.Sprintf("linearizable reads on %s, cluster id %s",
			catalog.Count(len(statuses), "member"),
			x.plan.Prepared.ClusterID))
		if err = x.proveContent(ctx, c, statuses); err == nil {
			err = x.proveCount(ctx, c, statuses[0])
		}
		if err != nil {
			x.proof = nil
			return 0, err
		}
	}
	if err := x.checkAlarms(statuses); err != nil {
		return 0, err
	}
	rev, err := c.Probe(ctx)
	if err != nil {
		return 0, fmt.Errorf("write and read a key: %w", err)
	}
	if rev <= x.plan.Prepared.Revision {
		return 0, fmt.Errorf("a write got revision %d, not above the opened %d", rev, x.plan.Prepared.Revision)
	}
	x.addProof("alarms", true, "none")
	x.addProof("write", true, fmt.Sprintf("a leased key was written at revision %d, read from every member, "+
		"and removed",
		rev))
	x.noteHealthy(ctx)
	return len(statuses), nil
}

// noteHealthy records that the members are proven healthy.
func (x *execution) noteHealthy(ctx context.Context) {
	x.healthyAt = x.Now()
	x.background = DescribeBackground(ctx, x.Members, namesOf(x.targets()))
}

// announceServing reports that the outage of etcd has ended. The rest of the run can take as long again.
func (x *execution) announceServing() {
	if !x.Sandbox && !x.isHostless {
		x.Progress.Say("  ok  etcd is up, and accepts clients")
	}
}

// proveCount compares the number of keys with that of the source, less the removed ones. The hash cannot show keys that
// the preparation has lost, because it is predicted from the prepared file.
func (x *execution) proveCount(ctx context.Context, c *etcd.Client, s etcd.MemberStatus) error {
	want := x.plan.Prepared
	keys, err := c.CountKeysAt(ctx, s.Endpoint, want.Revision)
	switch {
	case errors.Is(err, etcd.ErrCompacted), errors.Is(err, etcd.ErrAuth): // then the content is unknown, too
		return nil
	case err != nil:
		return err
	case keys != want.Keys:
		return fmt.Errorf("%s has %s at revision %d, but the source should give %d",
			s.Label(), catalog.Count(keys, "key"), want.Revision, want.Keys)
	}
	return nil
}

// checkAlarms returns an error if the new cluster has alarms. The database had no alarms.
func (x *execution) checkAlarms(statuses []etcd.MemberStatus) error {
	raised := map[string]bool{}
	full := false
	for _, s := range statuses {
		for _, a := range s.Alarms {
			who := etcd.HexID(a.MemberID)
			for name, id := range x.plan.Prepared.MemberIDs {
				if id == who {
					who = name
				}
			}
			raised[a.Type+" of "+who] = true
			full = full || a.Type == etcd.AlarmNoSpace
		}
	}
	if len(raised) == 0 {
		return nil
	}
	err := fmt.Errorf("the new cluster has alarms: %s", strings.Join(slices.Sorted(maps.Keys(raised)), ", "))
	if full {
		err = fmt.Errorf("%w; the database has %s without any history: raise --quota-backend-bytes well above that on "+
			"every member, restart their etcd, call etcdctl alarm disarm, and then this again",
			err, catalog.Size(x.plan.Prepared.Size))
	}
	return err
}

// waitHealthy waits until all members have the predicted identities and a leader, and serve.
func (x *execution) waitHealthy(ctx context.Context, c *etcd.Client) ([]etcd.MemberStatus, error) {
	deadline := time.NewTimer(x.HealthDeadline)
	defer deadline.Stop()
	targets := x.targets()
	looks := map[string]exitRecord{}
	looked := time.Now()
	for {
		statuses, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		waiting, err := x.checkIdentities(targets, statuses)
		if err == nil && waiting != nil && time.Since(looked) > diskInterval {
			looked, err = time.Now(), x.checkRunning(ctx, targets, statuses, looks)
		}
		if err != nil {
			return nil, err
		}
		if waiting == nil {
			waiting = firstUnhealthy(targets, c.Health(ctx))
		}
		if waiting == nil {
			for _, s := range statuses {
				x.raftTerm = max(x.raftTerm, s.RaftTerm)
			}
			return statuses, nil
		}
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-deadline.C:
			return nil, fmt.Errorf("not every member became healthy within %s: %w", x.HealthDeadline, waiting)
		case <-time.After(healthPoll):
		}
	}
}

// stoppedLimit is how often in a row the host of a silent member must show it stopped before the restore stops waiting
// for it.
const stoppedLimit = 3

// An exitRecord is what the host of a silent member showed.
type exitRecord struct {
	stopped int // in a row
	exits   int
}

// checkRunning returns an error if a started member does not run: its etcd has ended and is not restarted, or is
// restarted again and again. exits has the last result for each member.
func (x *execution) checkRunning(ctx context.Context, targets []hostapi.Placed, statuses []etcd.MemberStatus,
	looks map[string]exitRecord) error {
	for i, m := range targets {
		if statuses[i].Err == nil || m.On == nil { // a hostless plan has no host to ask
			delete(looks, m.Name)
			continue
		}
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Run: x.plan.Run, End: true})
		if err != nil {
			delete(looks, m.Name)
			continue
		}
		if err := checkExit(m, s, looks); err != nil {
			return err
		}
	}
	return nil
}

// checkExit is checkRunning for one member that does not answer.
func checkExit(m hostapi.Placed, s hostapi.State, looks map[string]exitRecord) error {
	if s.OtherDir != "" {
		return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name,
			What: fmt.Sprintf("its etcd was started%s on data dir %s, and not on %s", onHost(m.Host),
				s.OtherDir, m.DataDir),
			Advice: "correct data_dir or the start command, and run the same command again"}
	}
	before, known := looks[m.Name]
	now := exitRecord{exits: s.Exits}
	if s.Stopped() {
		now.stopped = before.stopped + 1
	}
	looks[m.Name] = now
	// It may have come up at last, and not have said so yet.
	again := known && s.Exits >= hostapi.EndsAgain && s.Exits > before.exits
	if now.stopped < stoppedLimit && !again {
		return nil
	}
	said, advice := "", "its log there has the reason; repair that and run the same command again"
	if s.LastEnd != nil {
		said, advice = ": "+etcd.PrintableLine(s.LastEnd.Line), "repair that, and run the same command again"
	} else if s.StatusOutput != "" {
		said = ": " + s.StatusOutput
	}
	return &hostapi.HostError{Code: hostapi.HostCommand, Member: m.Name,
		What:   fmt.Sprintf("its etcd was started%s, and has ended again%s", onHost(m.Host), said),
		Advice: advice}
}

// checkIdentities returns why to wait for the members, and an error if waiting does not help.
func (x *execution) checkIdentities(targets []hostapi.Placed, statuses []etcd.MemberStatus) (waiting, err error) {
	want := x.plan.Prepared
	for i, s := range statuses {
		name := targets[i].Name
		if err := refuseUntrusted(name, s.Err); err != nil {
			return nil, err
		}
		if s.Err != nil {
			waiting = fmt.Errorf("%s: %w", name, s.Err)
			continue
		}
		if id := etcd.HexID(s.ClusterID); id != want.ClusterID {
			return nil, fmt.Errorf("%s belongs to cluster %s, not to the new cluster %s: what answers at %s is "+
				"not what was started", name, id, want.ClusterID, s.Endpoint)
		}
		if id := etcd.HexID(s.MemberID); id != want.MemberIDs[name] {
			return nil, fmt.Errorf("%s has member id %s, not %s: its URL leads to another member", name, id,
				want.MemberIDs[name])
		}
		if s.Leader == 0 {
			waiting = fmt.Errorf("%s has no leader", name)
		}
	}
	return waiting, nil
}

// refuseUntrusted returns an error if the request to a member has failed because of its certificate. Waiting does not
// change that.
func refuseUntrusted(member string, err error) error {
	if !errors.As(err, new(x509.UnknownAuthorityError)) && !errors.As(err, new(x509.HostnameError)) {
		return nil
	}
	return &hostapi.HostError{Code: hostapi.HostCommand, Member: member,
		What:   "its etcd runs, and cannot be proven: " + err.Error(),
		Advice: "repair that, and run the same command again"}
}

func firstUnhealthy(targets []hostapi.Placed, health []etcd.MemberHealth) error {
	for i, h := range health {
		if !h.OK {
			return fmt.Errorf("%s: %w", targets[i].Name, h.Err)
		}
	}
	return nil
}

// proveContent compares every member's hash at the opened revision with the prediction. A hash stalls the clients of
// its member, so all members compute it at the same time, and the cluster is slow only once.
func (x *execution) proveContent(ctx context.Context, c *etcd.Client, statuses []etcd.MemberStatus) error {
	want := etcd.Hash{Hash: x.plan.Prepared.Hash, CompactRevision: x.plan.Prepared.HashCompactRev,
		Revision: x.plan.Prepared.Revision}
	x.members = make([]ReportMember, len(statuses))
	err := each(ctx, x.targets(), func(ctx context.Context, i int, m hostapi.Placed) (err error) {
		x.members[i], err = compareHash(ctx, c, m.Name, statuses[i], want)
		return err
	})
	if err != nil {
		return err
	}
	for _, m := range x.members {
		if m.Detail != "" {
			x.addProof(ContentCheck, false, m.Name+": "+m.Detail)
			return nil
		}
	}
	x.addProof(ContentCheck, true, fmt.Sprintf("hash %08x at revision %d on every member, as predicted", want.Hash,
		want.Revision))
	return nil
}

// compareHash returns an error if a member has another hash than want. If the hash is unknown, Detail has the reason.
func compareHash(ctx context.Context, c *etcd.Client, name string, s etcd.MemberStatus,
	want etcd.Hash) (ReportMember, error) {
	m := ReportMember{Name: name, Healthy: true, Leader: s.IsLeader(), Revision: s.Revision, Hash: "unknown"}
	got, err := c.HashKV(ctx, s.Endpoint, want.Revision)
	if errors.Is(err, etcd.ErrCompacted) {
		// etcd 3.4 returns no hash for the compacted revision, but for its current one, which is the same before
		// the next write.
		if now, cerr := c.HashKV(ctx, s.Endpoint, 0); cerr == nil && now.Revision == want.Revision {
			got, err = now, nil
		}
	}
	switch {
	case errors.Is(err, etcd.ErrCompacted) && minor(s.Version) == "3.4":
		m.Detail = "a client has written already, and this etcd then has no hash of the opened revision"
	case errors.Is(err, etcd.ErrCompacted):
		m.Detail = "compacted meanwhile, so its content at the opened revision is unknown"
	case errors.Is(err, etcd.ErrNeedsRoot):
		m.Detail = "the configured user may not ask for the hash, so the content is unknown"
	case err != nil:
		return m, fmt.Errorf("hash of %s: %w", m.Name, err)
	default:
		switch equal, why := got.Compare(want); equal {
		case etcd.Different:
			return m, fmt.Errorf("%s serves another content than was prepared: hash %08x at revision %d, "+
				"predicted %08x", m.Name, got.Hash, got.Revision, want.Hash)
		case etcd.Incomparable:
			m.Detail = why
		case etcd.Equal:
			m.Hash = fmt.Sprintf("%08x", got.Hash)
		}
	}
	return m, nil
}

// opened reports whether a new member may have run.
func (x *execution) opened() bool {
	for _, s := range x.states {
		if s.Opened() {
			return true
		}
	}
	return !x.healthyAt.IsZero()
}
