// Package local carries out a restore's requests on the machine that it runs on: it is the [hostapi.Host] of members
// with `host: local`, and what a remote host runs on its side.
//
// All state is beside the member's data dir D, in plain files that a person can read:
//
//	D.requorum/lock            the run that may change this place, with its owner's heartbeat
//	D.requorum/RUN.json        the journal: the whole plan and what was done here
//	D.requorum/inhibited       starts are forbidden, to requorum itself; the service forbids them to everybody else
//	D.requorum/NAME.yaml.held  a static pod's manifest, until it is moved back
//	D.requorum/working         locked while a request works on the place
//	D.requorum/start.log, …    what the service's commands printed last
//	D/proxy                    forbids starts of a container
//	D.staged-RUN.db            a database that is arriving from another machine
//	D.staged-RUN               the new data dir before the exchange
//	D.before-RUN               the old one after it
//
// A data dir that is a mount point, that is a container's, or that has other files than the member's, keeps its place:
// D/member is exchanged inside it. A WAL dir outside what is exchanged has its own .staged-RUN and .before-RUN beside
// it. In a pod whose volume is D, the state is in D/.requorum.
//
// Its names can change. Programs use package requorum.
package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Host is this machine. It is safe for concurrent use.
type Host struct {
	now     func() time.Time
	child   func(hostapi.Member) Child
	cluster []hostapi.Member
	engine  *docker.Engine
}

var _ hostapi.Host = (*Host)(nil)

// Options are the parts of a [Host]; zero values have defaults.
type Options struct {
	Now func() time.Time
	// Child returns what runs instead of the member's service. nil means that every member has its configured service.
	Child func(hostapi.Member) Child
}

// New returns this machine as a host.
func New(o Options) *Host {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Host{now: o.Now, child: o.Child, engine: docker.Local()}
}

// Among returns this machine as the host of the members of a cluster that have no other host. It does not inspect one
// that the addresses of the members show to be elsewhere.
func Among(cluster []hostapi.Member) *Host {
	return &Host{now: time.Now, cluster: cluster, engine: docker.Local()}
}

// Owner returns the calling process as the owner of locks.
func Owner(token string) hostapi.Owner {
	o := hostapi.Owner{Token: token, PID: os.Getpid(), Boot: machine.BootID(), Start: machine.StartTime(os.Getpid())}
	o.Host, _ = os.Hostname()
	if u, err := process.CurrentUser(); err == nil {
		o.User = u.Name
	}
	return o
}

// openDirs returns the directories of a member, with what runs it.
func (h *Host) openDirs(m hostapi.Member, run string) (*memberDirs, error) {
	p, err := newMemberDirs(m, run)
	if err != nil {
		return nil, err
	}
	p.engine = h.engine
	if h.child != nil { // a drill keeps nothing
		p.child = h.child(m)
		return p, nil
	}
	return p, p.refuseUnmounted(disk.ExpectedMounts("/"))
}

// Apply implements [hostapi.Host].
func (h *Host) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	if req.File != nil {
		return kube.WriteFile(req.File.Path, req.File.Data, req.Run)
	}
	if req.Nodes != nil {
		return changeNodes(ctx, req.Member, *req.Nodes)
	}
	switch req.Action {
	case hostapi.ActInstall:
		return install(ctx, req.Member)
	case hostapi.ActEnable:
		return enable(ctx, req.Member)
	}
	p, err := h.openDirs(req.Member, req.Run)
	if err != nil {
		return err
	}
	return h.apply(ctx, p, req)
}

func (h *Host) apply(ctx context.Context, p *memberDirs, req hostapi.ApplyRequest) error {
	if req.Run == "" && req.Action == hostapi.ActStart {
		return h.startOutsideRun(ctx, p)
	}
	if req.Run == "" {
		return fmt.Errorf("%s: action %s without a run", req.Member.Name, req.Action)
	}
	switch req.Action {
	case hostapi.ActLock:
		return h.lock(ctx, p, req)
	case hostapi.ActPrune:
		return p.prune(req)
	case hostapi.ActUnlock:
		if done, err := p.isUnlocked(req.Run); done || err != nil {
			// The answer may have been lost, and the request is repeated.
			return err
		}
	}
	if err := p.checkOwner(req.Run, req.Owner); err != nil {
		return err
	}
	switch req.Action {
	case hostapi.ActBeat:
		return p.renewLock(req.Run, req.Owner, h.now())
	case hostapi.ActRelease:
		return p.release(req)
	}
	return p.exclusively(ctx, func() error {
		if err := p.checkOwner(req.Run, req.Owner); err != nil { // it may have changed hands meanwhile
			return err
		}
		return h.act(ctx, p, req)
	})
}

// act does an action that must not overlap with another one.
func (h *Host) act(ctx context.Context, p *memberDirs, req hostapi.ApplyRequest) error {
	switch req.Action {
	case hostapi.ActRecord:
		return p.savePlan(req.Plan)
	case hostapi.ActInhibit:
		return p.inhibit(ctx)
	case hostapi.ActStop:
		p.mayKill = req.MayKill
		return p.stop(ctx)
	case hostapi.ActExchange:
		return h.exchange(ctx, p)
	case hostapi.ActRevert:
		return h.revert(ctx, p)
	case hostapi.ActAllow:
		return p.allow(ctx)
	case hostapi.ActStart:
		return h.start(ctx, p)
	case hostapi.ActResume:
		return p.service().apply(ctx, hostapi.ActResume)
	case hostapi.ActDiscard:
		return p.discard()
	case hostapi.ActUnlock:
		return p.unlock(req, h.now())
	}
	return fmt.Errorf("%s: unknown action %q", req.Member.Name, req.Action)
}

// hostError returns a [hostapi.HostError] about the member.
func (d *memberDirs) hostError(code hostapi.HostCode, advice, format string, args ...any) error {
	return &hostapi.HostError{Code: code, Member: d.member.Name, Advice: advice, What: fmt.Sprintf(format, args...)}
}

func isMissing(err error) bool { return errors.Is(err, os.ErrNotExist) }

// startOutsideRun starts a member on the data that it has, unless a run has a claim on it.
func (h *Host) startOutsideRun(ctx context.Context, p *memberDirs) error {
	s, err := h.inspect(ctx, p, hostapi.InspectRequest{})
	switch {
	case err != nil:
		return err
	case s.Lock != nil:
		return p.lockedError(s.Lock, s.Dead)
	case s.Inhibited, s.Journal != nil && s.Journal.Ended.IsZero():
		return p.hostError(hostapi.HostInhibited, "finish or roll back that run", "start: a run forbids it")
	case !s.Exists || s.LastWrite.IsZero():
		return p.hostError(hostapi.HostChanged, "", "start: %s holds no member; etcd would begin an empty one", p.data)
	case p.member.ServiceProperties().SharesOnlyVolume:
		return p.hostError(hostapi.HostCommand, "see the replicas and events of its StatefulSet",
			"start: only Kubernetes starts this pod")
	case !s.Stopped():
		return nil
	}
	return p.runStart(ctx)
}
