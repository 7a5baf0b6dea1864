package local

import (
	"context"
	"errors"
	"os"
	"slices"
	"syscall"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// inspectTurn returns how far the member is from letting the next one start.
func (d *memberDirs) inspectTurn(ctx context.Context) etcd.TurnStage {
	if d.child != nil {
		return etcd.TurnDone
	}
	running, err := d.processes()
	if err != nil {
		return etcd.TurnDone
	}
	if len(running) == 0 {
		if lacksCorruptCheck(d.service().forecast(ctx).Flags) {
			return etcd.TurnDone
		}
		return etcd.TurnStopped
	}
	flags, user, err := d.findListeners(ctx, running)
	if err != nil || lacksCorruptCheck(flags) || !d.keepsPeersWaiting(ctx, flags, user) {
		return etcd.TurnDone
	}
	return etcd.TurnLoading
}

// lacksCorruptCheck reports whether settings, which can be nil, prove that etcd has no initial corruption check.
func lacksCorruptCheck(f *hostapi.Flags) bool { return f != nil && f.Complete && !f.CorruptCheck }

// keepsPeersWaiting reports whether the peer port is closed, or accepts a request without an answer.
func (d *memberDirs) keepsPeersWaiting(ctx context.Context, flags *hostapi.Flags, user machine.Account) bool {
	return slices.ContainsFunc(d.localPeerURLs(flags), func(u string) bool {
		err := askAsPeer(ctx, u, flags, user)
		return errors.Is(err, syscall.ECONNREFUSED) || os.IsTimeout(err)
	})
}
