package local

import (
	"context"

	"github.com/requorum/requorum/restore"
)

// startOutsideRun starts a member on the data that it has, unless a run has a claim on it.
func (h *Host) startOutsideRun(ctx context.Context, p *memberDirs) error {
	s, err := h.inspect(ctx, p, restore.InspectRequest{})
	switch {
	case err != nil:
		return err
	case s.Lock != nil:
		return p.lockedError(s.Lock, s.Dead)
	case s.Inhibited, s.Journal != nil && s.Journal.Ended.IsZero():
		return p.hostError(restore.HostInhibited, "finish or roll back that run", "start: a run forbids it")
	case !s.Exists || s.LastWrite.IsZero():
		return p.hostError(restore.HostChanged, "", "start: %s holds no member; etcd would begin an empty one", p.data)
	case p.member.ServiceProperties().SharesOnlyVolume:
		return p.hostError(restore.HostCommand, "see the replicas and events of its StatefulSet",
			"start: only Kubernetes starts this pod")
	case !s.Stopped():
		return nil
	}
	return p.runStart(ctx)
}
