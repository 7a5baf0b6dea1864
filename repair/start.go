package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	// joinTimeout is how long a started member may take to appear, and to find a leader.
	joinTimeout = 15 * time.Second
	// loadTimeout is how long it may take to read its data.
	loadTimeout = 2 * time.Minute
	startPoll   = 200 * time.Millisecond
)

// Start starts the named members as [etcd.StartInTurn] does, the one with the best raft log first, and watches them
// until they serve or end. It returns the error of each start, or "". Whether a start has succeeded is for the next
// diagnosis to find. An error means that a run has a claim on a member, or that a host was not reached.
func Start(ctx context.Context, members []hostapi.Placed, names []string, f diagnosis.Facts) (map[string]string,
	error) {
	members = slices.DeleteFunc(slices.Clone(members), func(m hostapi.Placed) bool {
		return !slices.Contains(names, m.Name)
	})
	logs := map[string]history.RaftLog{}
	for _, m := range f.Members {
		logs[m.Name] = m.Disk.Log
	}
	slices.SortStableFunc(members, func(a, b hostapi.Placed) int { return logs[b.Name].Compare(logs[a.Name]) })
	var queue []etcd.Turn
	for _, m := range members {
		queue = append(queue, turnOf(m))
	}
	errs := etcd.StartInTurn(ctx, queue)
	started := map[string]string{}
	for i, m := range members {
		failure, isOfHost := errors.AsType[*hostapi.HostError](errs[i])
		switch {
		case isOfHost && failure.Code == hostapi.HostCommand:
			started[m.Name], errs[i] = failure.What, nil
		case errs[i] == nil:
			started[m.Name] = ""
		}
	}
	err := errors.Join(errs...)
	if err == nil {
		watchStarts(ctx, members)
	}
	return started, cmp.Or(context.Cause(ctx), err)
}

func turnOf(m hostapi.Placed) etcd.Turn {
	return etcd.Turn{
		Start: func(ctx context.Context) error {
			return m.On.Apply(ctx, hostapi.ApplyRequest{Action: hostapi.ActStart, Member: m.Member})
		},
		Stage: func(ctx context.Context) etcd.TurnStage {
			s, _ := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Turn: true}) // the start reports a lost host
			return s.Turn
		},
	}
}

// A progress is how far the start of a member has come.
type progress int

const (
	settled progress = iota // it serves, or its host cannot show more
	ended
	joining // it waits for its peers, or has no process yet
	loading // its process answers nothing yet
)

func progressOf(s hostapi.State) progress {
	switch {
	case s.Answer != nil && s.Answer.Quorum == decide.QuorumYes:
		return settled
	case s.Stopped() || s.Exits > 0:
		return ended
	case s.Answer == nil && len(s.Ports) == 0, s.Answer != nil && s.Answer.Quorum == decide.QuorumNo:
		return joining
	case s.Answer != nil && s.Answer.Electing:
		return loading
	}
	return settled
}

// watchStarts returns when the members have shown how their starts end. A member that has found no leader yet can still
// die of the leader's first message. It is not waited for if another one has ended, which it may need for a quorum.
func watchStarts(ctx context.Context, members []hostapi.Placed) {
	found := make([]progress, len(members))
	for begun := time.Now(); ; {
		var wg sync.WaitGroup
		for i, m := range members {
			wg.Go(func() {
				found[i] = settled // the diagnosis reports a host that does not answer
				if s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Ask: true}); err == nil {
					found[i] = progressOf(s)
				}
			})
		}
		wg.Wait()
		waited := time.Since(begun)
		isLoading := slices.Contains(found, loading) && waited < loadTimeout
		isJoining := slices.Contains(found, joining) && !slices.Contains(found, ended) && waited < joinTimeout
		if !isLoading && !isJoining || timeout.Sleep(ctx, startPoll) != nil {
			return
		}
	}
}
