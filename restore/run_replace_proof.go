package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
)

// proveReplaced proves that the new member serves together with the others and has the same content.
func (x *execution) proveReplaced(ctx context.Context) (string, error) {
	x.proof = nil
	deadline := time.NewTimer(x.HealthDeadline)
	defer deadline.Stop()
	for {
		waiting := x.checkReplaced(ctx)
		if waiting == nil {
			break
		}
		if err := refuseUntrusted(x.plan.Replace.Member, waiting); err != nil {
			return "", err
		}
		select {
		case <-ctx.Done():
			return "", context.Cause(ctx)
		case <-deadline.C:
			return "", fmt.Errorf("%s did not prove healthy within %s: %w", x.plan.Replace.Member,
				x.HealthDeadline, waiting)
		case <-time.After(provePoll):
		}
	}
	x.noteHealthy(ctx)
	return x.plan.Replace.Member + " is healthy", nil
}

// checkReplaced tries the proof once. It returns why to try again.
func (x *execution) checkReplaced(ctx context.Context) (waiting error) {
	rep, target := x.plan.Replace, x.targets()[0]
	own, peers, err := x.findReplaced(ctx)
	if err != nil {
		return err
	}
	serving := []string{target.ClientURL}
	for _, s := range peers {
		serving = append(serving, s.Endpoint)
	}
	c, err := x.Connect(serving)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	for _, h := range c.Health(ctx) {
		if !h.OK {
			return fmt.Errorf("linearizable read: %w", h.Err)
		}
	}
	corrupt, err := x.endCorruptAlarm(ctx, c, peers[0])
	if err != nil {
		return err
	}
	revision, stopped := peers[0].Revision, corrupt != nil
	isFull := peers[0].KnowsNoSpace()
	if !stopped && !isFull { // until these alarms end, the cluster takes no writes
		if revision, err = c.Probe(ctx); err != nil {
			return fmt.Errorf("write and read a key: %w", err)
		}
	}
	content, err := compareReplaced(ctx, c, own, peers[0], revision)
	if err != nil {
		return err
	}
	x.proof = nil
	x.addProof("health", true, fmt.Sprintf("%s serves linearizable reads as member %s, with its vote; so do %d others",
		rep.Member, rep.NewID, len(peers)))
	if stopped {
		x.plan.noteOnce(fmt.Sprintf("the cluster takes no writes until its CORRUPT alarm ends, and %v: %s", corrupt,
			x.commandLine("repair")))
	} else if isFull {
		x.plan.noteOnce("the cluster takes no writes until its NOSPACE alarm ends: " + x.commandLine("defrag", "--compact"))
	} else {
		x.addProof("write", true, fmt.Sprintf("a leased key was written at revision %d, read from %s and every "+
			"other member that serves, and removed", revision, rep.Member))
	}
	member := ReportMember{Name: rep.Member, Healthy: true, Leader: own.IsLeader(), Revision: revision,
		Hash: content.hash, Detail: content.unknown}
	if content.unknown == "" {
		x.addProof(ContentCheck, true, fmt.Sprintf("hash %s at revision %d on %s and on %s", content.hash, revision,
			rep.Member, peers[0].Label()))
	} else {
		member.Hash = "unknown"
		x.addProof(ContentCheck, false, content.unknown)
	}
	x.members = []ReportMember{member}
	return nil
}

// endCorruptAlarm ends a CORRUPT alarm that a member knows. It returns why the alarm stays, and why to try again.
func (x *execution) endCorruptAlarm(ctx context.Context, c *etcd.Client, s etcd.MemberStatus) (stays, err error) {
	if !s.KnowsCorruption() {
		return nil, nil
	}
	switch err := c.DisarmCorrupt(ctx); {
	case errors.Is(err, etcd.ErrNotProvenEqual):
		return err, nil
	case err != nil:
		return nil, fmt.Errorf("end the CORRUPT alarm: %w", err)
	}
	x.plan.noteOnce("the CORRUPT alarm is ended, because all members have the same hash")
	return nil, nil
}

// findReplaced returns the status of the new member, and those of the other voters that serve, followers first. The
// error is why to try again.
func (x *execution) findReplaced(ctx context.Context) (own etcd.MemberStatus, peers []etcd.MemberStatus,
	err error) {
	rep, target := x.plan.Replace, x.targets()[0]
	c, err := x.Connect(clientURLs(x.Members))
	if err != nil {
		return own, nil, err
	}
	defer func() { _ = c.Close() }() // only reads
	statuses, err := c.Status(ctx)
	if err != nil {
		return own, nil, err
	}
	for _, s := range statuses {
		switch {
		case s.Endpoint == target.ClientURL:
			own = s
		case s.Err == nil && etcd.HexID(s.ClusterID) == rep.ClusterID && s.Leader != 0 && !s.IsLearner:
			peers = append(peers, s)
		}
	}
	switch {
	case own.Err != nil:
		err = fmt.Errorf("%s: %w", rep.Member, own.Err)
	case etcd.HexID(own.MemberID) != rep.NewID || etcd.HexID(own.ClusterID) != rep.ClusterID:
		err = fmt.Errorf("%s runs as member %s of cluster %s, not as %s of %s", rep.Member, etcd.HexID(own.MemberID),
			etcd.HexID(own.ClusterID), rep.NewID, rep.ClusterID)
	case own.Leader == 0 || own.IsLearner || len(peers) == 0:
		err = fmt.Errorf("%s has no leader or no vote yet", rep.Member)
	}
	slices.SortStableFunc(peers, func(a, b etcd.MemberStatus) int { return rank(a) - rank(b) })
	return own, peers, err
}

// replacedContent is the content of a new member, which is that of another one unless unknown has a reason.
type replacedContent struct{ hash, unknown string }

// compareReplaced compares the content of the new member with that of another one. The error is why to try again.
func compareReplaced(ctx context.Context, c *etcd.Client, own, other etcd.MemberStatus,
	revision int64) (replacedContent, error) {
	mine, err := c.HashKV(ctx, own.Endpoint, revision)
	var theirs etcd.Hash
	if err == nil {
		theirs, err = c.HashKV(ctx, other.Endpoint, revision)
	}
	if errors.Is(err, etcd.ErrNeedsRoot) || errors.Is(err, etcd.ErrCompacted) {
		return replacedContent{unknown: err.Error()}, nil
	}
	if err != nil {
		return replacedContent{}, fmt.Errorf("compare the content: %w", err)
	}
	content := replacedContent{hash: fmt.Sprintf("%08x", mine.Hash)}
	switch equal, why := mine.Compare(theirs); equal {
	case etcd.Different:
		return content, fmt.Errorf("%s has another content than %s at revision %d: hash %08x and %08x", own.Label(),
			other.Label(), revision, mine.Hash, theirs.Hash)
	case etcd.Incomparable:
		content.unknown = why
	}
	return content, nil
}

// rank sorts followers before the leader.
func rank(s etcd.MemberStatus) int {
	if s.IsLeader() {
		return 1
	}
	return 0
}
