package backup

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// This file compares the database of a backup with those of other members. A wrong value on one disk passes every check
// of the file itself.

const (
	// compareInterval is how long a comparison of large databases counts. It is less than a day, so that every run of a
	// daily schedule compares.
	compareInterval = 23 * time.Hour

	// A member gets hashTimeout to reach the revision of the backup and to hash a small database.
	hashTimeout = 20 * time.Second
	hashRetry   = 250 * time.Millisecond
)

// compare sets the comparison of the manifest, whose database is from m. earlier is the backup that this database
// continues, or nil.
//
// If two other members agree against m, the error is a memberError. With Prove, a difference that no third member
// decides is [ErrVerify].
func (r *backupRun) compare(ctx context.Context, source *clusterState, m etcd.MemberStatus, spool *spoolFile,
	earlier, manifest *catalog.Manifest) error {
	isIt := func(s etcd.MemberStatus) bool { return s.MemberID == m.MemberID }
	d, own := source.difference, etcd.Hash(manifest.HashKV)
	isOtherHash := own.Revision == d.Hash.Revision && own != d.Hash // the snapshot is not what the members have hashed
	switch {
	case r.Prove:
	case d.What != "" && len(d.Outvoted) == 0:
		manifest.Comparison = &catalog.Comparison{Failure: "members have different data, and no majority agrees"}
		return nil
	case slices.ContainsFunc(d.Agreed, isIt) && !isOtherHash:
		manifest.Comparison = r.newComparison(source)
		return nil
	case r.Run != "":
		manifest.Comparison = &catalog.Comparison{Failure: "the backup belongs to a restore, which must not wait"}
		return nil
	case source.isLarge && earlier != nil && r.stillCounts(earlier.Comparison, m):
		manifest.Comparison = earlier.Comparison
		return nil
	}

	others := slices.DeleteFunc(slices.Clone(source.usable), func(s etcd.MemberStatus) bool {
		return isIt(s) || d.Outvotes(s.MemberID)
	})
	done := func(string) {}
	if r.Prove || len(others) > 0 && source.isLarge {
		done = r.startStage(StageProve, 0)
	}
	proof, err := r.vote(ctx, source, memberHash{m, own}, spool, others)
	done(proof.Detail)
	switch {
	case err != nil:
		return err
	case proof.OK:
		manifest.Comparison = r.newComparison(source)
		manifest.Proofs = append(manifest.Proofs, proof)
	default:
		manifest.Comparison = &catalog.Comparison{Failure: proof.Detail}
		if r.Prove {
			r.warn("the backup is checked, but not compared with another member: %s", proof.Detail)
		}
	}
	return nil
}

// stillCounts reports whether a recent comparison has found no difference, and has included m.
func (r *backupRun) stillCounts(c *catalog.Comparison, m etcd.MemberStatus) bool {
	return c != nil && len(c.Outvoted) == 0 && slices.Contains(c.Agreed, etcd.HexID(m.MemberID)) &&
		r.Now().Sub(c.Time).Abs() < compareInterval
}

func (r *backupRun) newComparison(source *clusterState) *catalog.Comparison {
	c := &catalog.Comparison{Time: r.Now().UTC().Truncate(time.Second)}
	for _, m := range source.difference.Agreed {
		c.Agreed = append(c.Agreed, etcd.HexID(m.MemberID))
	}
	for _, m := range source.difference.Outvoted {
		c.Outvoted = append(c.Outvoted, etcd.HexID(m.MemberID))
	}
	return c
}

// A memberHash is the hash of a member at the revision of the backup.
type memberHash struct {
	etcd.MemberStatus
	hash etcd.Hash
}

// vote hashes one of the other members after the other, until two members agree, and notes them in source. If no two
// agree, the proof has the reason.
func (r *backupRun) vote(ctx context.Context, source *clusterState, own memberHash, spool *spoolFile,
	others []etcd.MemberStatus) (catalog.Proof, error) {
	hashes := []memberHash{own}
	failure := errors.New("no other member can be used")
	for _, m := range others {
		hash, err := r.hashMember(ctx, source, m, own.hash)
		if ctx.Err() != nil {
			return catalog.Proof{}, context.Cause(ctx)
		}
		if err != nil {
			failure = fmt.Errorf("%s: %w", m.Label(), err)
			if errors.Is(err, etcd.ErrCompacted) { // the other members have compacted, too
				break
			}
			continue
		}

		if isFirstDifference := len(hashes) == 1 && hash != own.hash; isFirstDifference {
			if err := spool.checkTrailer(); err != nil {
				return catalog.Proof{Detail: "failed"}, err
			}
		}

		at := slices.IndexFunc(hashes, func(h memberHash) bool { return h.hash == hash })
		if hashes = append(hashes, memberHash{m, hash}); at < 0 {
			continue
		}
		source.difference.Agreed, source.difference.Hash = []etcd.MemberStatus{hashes[at].MemberStatus, m}, hash
		for _, h := range hashes {
			if h.hash != hash {
				source.difference.Outvoted = append(source.difference.Outvoted, h.MemberStatus)
				r.alert(ctx, message.Text(fmt.Sprintf("members have different data, and %s must be replaced: %s", h.Label(),
					describeHashes(hashes))))
			}
		}
		if hash != own.hash {
			return catalog.Proof{Detail: "failed"}, memberError{fmt.Errorf("%w: two other members agree on other data "+
				"than %s has", ErrVerify, own.Label())}
		}
		outcome, why := own.hash.Compare(hash)
		return catalog.Proof{Name: proofLive, OK: true, Where: "member " + m.Label(),
			Detail: fmt.Sprintf("%v: %s", outcome, why)}, nil
	}
	if len(hashes) == 1 {
		return catalog.Proof{Detail: failure.Error()}, nil
	}

	proof := catalog.Proof{Detail: "members have different data, and no third one decides: " + describeHashes(hashes)}
	if r.Prove {
		return proof, fmt.Errorf("%w: %s; nothing was stored", ErrVerify, proof.Detail)
	}
	r.alert(ctx, message.Text(proof.Detail+"; "+own.Label()+" is backed up"))
	return proof, nil
}

func describeHashes(hashes []memberHash) string {
	var all []string
	for _, h := range hashes {
		all = append(all, fmt.Sprintf("%s has hash %08x", h.Label(), h.hash.Hash))
	}
	return fmt.Sprintf("%s at revision %d", strings.Join(all, ", "), hashes[0].hash.Revision)
}

// hashMember returns a hash of m that can be compared with own. After a compaction, the error is
// [etcd.ErrCompacted].
func (r *backupRun) hashMember(ctx context.Context, source *clusterState, m etcd.MemberStatus,
	own etcd.Hash) (hash etcd.Hash, err error) {
	if source.isLarge {
		hash, err = r.hashSnapshot(ctx, m, own.Revision)
	} else {
		hash, err = r.requestHash(ctx, m, own.Revision)
	}
	if outcome, why := own.Compare(hash); err == nil && outcome == etcd.Incomparable {
		err = fmt.Errorf("%w: %s", etcd.ErrCompacted, why)
	}
	return hash, err
}

// requestHash lets m compute its hash, as soon as it has reached the revision. That stalls its writers.
func (r *backupRun) requestHash(ctx context.Context, m etcd.MemberStatus, revision int64) (etcd.Hash, error) {
	ctx, cancel := context.WithTimeout(ctx, hashTimeout)
	defer cancel()
	for {
		hash, err := r.Client.ComputeHash(ctx, m, revision)
		if !errors.Is(err, etcd.ErrFutureRevision) || timeout.Sleep(ctx, hashRetry) != nil {
			return hash, err
		}
	}
}

// hashSnapshot computes the hash of m from a snapshot in the spool, which stalls no writer.
func (r *backupRun) hashSnapshot(ctx context.Context, m etcd.MemberStatus, revision int64) (etcd.Hash, error) {
	if _, err := r.Client.Revision(ctx, m.Endpoint, 0); err != nil { // after which m has the revision
		return etcd.Hash{}, err
	}
	file, err := r.Spool.Create(m.DBSize)
	if err != nil {
		return etcd.Hash{}, err
	}
	defer file.Close()

	stream, err := r.Client.Snapshot(ctx, m.Endpoint, r.Idle)
	if err != nil {
		return etcd.Hash{}, err
	}
	buffer := bufio.NewWriterSize(&spoolWriter{file: file}, wakeEvery)
	_, err = io.Copy(buffer, stream)
	if err := errors.Join(err, stream.Close(), buffer.Flush()); err != nil {
		return etcd.Hash{}, err
	}

	report, err := dbfile.CheckInChild(ctx, file, dbfile.CheckOptions{TrailerRequired: true, Revision: revision})
	if damage, ok := errors.AsType[*dbfile.CheckError](err); ok && damage.Stage == dbfile.StageRevision {
		return etcd.Hash{}, fmt.Errorf("%w: %w", etcd.ErrCompacted, err)
	} else if ok {
		r.alert(ctx, message.Text(fmt.Sprintf("the snapshot of %s is damaged: %v", m.Label(), err)))
	}
	return etcd.Hash(report.HashKV), err
}
