package service

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// The pause between two backups for one change of the members doubles from the first value to the second.
const firstMemberPause, longestMemberPause = 10 * time.Second, time.Hour

// A memberWatch notices voters that differ from those of the newest backup. After the loss of most disks, only a backup
// shows that another member exists, whose disk may have the newest data.
type memberWatch struct {
	voters   []string // as last observed
	isStored bool     // the newest backup has them, or no backup is needed for them
	due      time.Time
	pause    time.Duration
}

// needsBackup reports whether a backup must store the voters of an observation now. It reads the stores only at the
// start, and after a change.
func (w *memberWatch) needsBackup(ctx context.Context, repo *repository.Repository, o diagnosis.Survey) bool {
	var voters []string
	for _, m := range o.Listed {
		voters = addVoter(voters, m.Name, m.PeerURLs, m.IsLearner)
	}
	if o.Healthy == 0 || len(o.ClusterIDs) != 1 || len(voters) == 0 {
		return false
	}
	if !slices.Equal(voters, w.voters) {
		*w = memberWatch{voters: voters, pause: firstMemberPause}
	}
	if w.isStored || o.Time.Before(w.due) {
		return false
	}
	w.due, w.pause = o.Time.Add(w.pause), min(2*w.pause, longestMemberPause)
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	stored, err := readVoters(ctx, repo, o)
	w.isStored = err == nil && (stored == nil || slices.Equal(stored, voters))
	return err == nil && !w.isStored
}

// readVoters returns the voters of the newest backup. They are nil if no backup is of the observed cluster, because
// such a cluster is new, or a restore takes its first backup.
func readVoters(ctx context.Context, repo *repository.Repository, o diagnosis.Survey) (voters []string, err error) {
	h := history.Load(ctx, repo)
	newest, exists := catalog.LastTaken(h.Snaps)
	if !exists {
		return nil, h.SnapsErr
	}
	m, err := h.Manifest(ctx, newest)
	if err != nil || m.ClusterID != o.ClusterIDs[0] {
		return nil, err
	}
	for _, member := range m.Members {
		voters = addVoter(voters, member.Name, member.PeerURLs, member.Learner)
	}
	return voters, nil
}

// addVoter adds the peer URLs of a member to a sorted list, if it votes and has started.
func addVoter(voters []string, name string, peerURLs []string, isLearner bool) []string {
	if name == "" || isLearner {
		return voters
	}
	return slices.Sorted(slices.Values(append(voters, strings.Join(slices.Sorted(slices.Values(peerURLs)), ","))))
}
