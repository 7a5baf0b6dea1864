package statefulset

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/ssh"
)

// A Host is the pod of a member with its volumes. It implements [hostapi.Host]: the API server stops and starts etcd,
// and an agent in a helper pod does everything else.
type Host struct {
	set    *Set
	pod    string
	agents *ssh.AgentHost

	isStarted atomic.Bool // this process has started the member, and has not held it since

	mu     sync.Mutex
	helper kubeapi.Object // as last seen, or nil
}

// Host returns the host of a member. It starts no helper yet.
func (s *Set) Host(name string, pool *ssh.Pool) *Host {
	h := &Host{set: s, pod: path.Base(name)}
	h.agents = pool.Host(name, h.connect)
	known, _ := s.hosts.LoadOrStore(h.pod, h)
	return known.(*Host)
}

// Close removes the helpers.
func (s *Set) Close() (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for pod, h := range s.hosts.Range {
		s.hosts.Delete(pod)
		h.(*Host).agents.Close()
		err = errors.Join(err, h.(*Host).dismiss(ctx, func(kubeapi.Object) bool { return true }))
	}
	return err
}

// look reads the set and the member's pod, which is nil if there is none.
func (h *Host) look(ctx context.Context) (t template, pod kubeapi.Object, err error) {
	v, err := h.set.read(ctx)
	if err != nil {
		return t, nil, err
	}
	t = v.template(h.pod)
	if pod, err = t.get(ctx); err != nil {
		return t, nil, fmt.Errorf("read pod %s: %w", h.pod, err)
	}
	return t, pod, nil
}

// prepare adds the present state of the pod to a member. A helper on another node than the pod's would keep the volume
// from it, and is replaced.
func (h *Host) prepare(ctx context.Context, m *hostapi.Member) (template, error) {
	t, pod, err := h.look(ctx)
	if err != nil {
		return t, err
	}
	m.Service.Pod = t.describe(pod)
	return t, h.dismiss(ctx, func(helper kubeapi.Object) bool {
		own, other := pod.Text("spec", "nodeName"), helper.Text("spec", "nodeName")
		return own != "" && other != "" && own != other
	})
}

// lostClaims returns the claims that the pod needs and that do not exist, as the controller would create them.
func (t template) lostClaims(ctx context.Context) (lost []kubeapi.Object, _ error) {
	for _, claim := range t.object.Clone().Parts("spec", "volumeClaimTemplates") {
		name := claim.Name() + "-" + t.pod
		live, err := t.api.Get(ctx, t.pathOf("persistentvolumeclaims", name))
		switch {
		case err != nil:
			return nil, fmt.Errorf("read claim %s: %w", name, err)
		case live.IsTerminating():
			return nil, fmt.Errorf("claim %s is being deleted, and no other pod can mount it: take a backup if etcd still "+
				"serves, then delete the pods that use it", name)
		case live == nil:
			for label, value := range t.object.Part("spec", "selector", "matchLabels") {
				claim.Set(value, "metadata", "labels", label)
			}
			lost = append(lost, claim.Set(name, "metadata", "name").Set("v1", "apiVersion").Set("PersistentVolumeClaim", "kind"))
		}
	}
	return lost, nil
}

// Inspect implements [hostapi.Host].
func (h *Host) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	if req.ControlPlane {
		return hostapi.State{}, nil
	}
	t, err := h.prepare(ctx, &req.Member)
	if err != nil {
		return hostapi.State{}, err
	}
	lost, err := t.lostClaims(ctx)
	s := hostapi.State{Member: req.Member.Name, Place: hostapi.PlaceOld, DataDir: req.Member.DataDir}
	switch {
	case err != nil:
	case lost == nil:
		s, err = h.agents.Inspect(ctx, req)
	case len(lost) < len(t.object.Parts("spec", "volumeClaimTemplates")):
		err = fmt.Errorf("claim %s is lost, and another claim of the pod may have data: create it", lost[0].Name())
	default:
		s.Problems = []hostapi.Problem{{Check: "statefulset", Warn: true,
			Detail: "claim " + lost[0].Name() + " does not exist, and is created with a new volume"}}
	}
	if req.End && err == nil {
		s.LastEnd = t.findLastEnd(ctx)
	}
	if s.Peers != nil {
		s.Peers.AddLog(t.readLog(ctx, url.Values{}))
	}
	if s.Host = h.pod; req.Deep && err == nil {
		s.Problems = slices.Concat(s.Problems, t.problems(), t.missingRights(ctx))
	}
	return s, err
}

// Apply implements [hostapi.Host]. The agent gets each action first, so that only the owner of the lock changes a pod,
// and the journal has the intent.
func (h *Host) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	t, err := h.prepare(ctx, &req.Member)
	if err == nil && req.Action == hostapi.ActLock {
		err = t.createClaims(ctx)
	}
	if err == nil {
		err = h.agents.Apply(ctx, req)
	}
	if err != nil {
		return err
	}
	switch req.Action {
	case hostapi.ActLock:
		return t.protect(ctx)
	case hostapi.ActInhibit:
		h.isStarted.Store(false)
		return t.hold(ctx)
	case hostapi.ActStop:
		if err = t.stop(ctx); err == nil {
			_, err = h.prepare(ctx, &req.Member)
		}
		if err == nil {
			err = h.agents.Apply(ctx, req) // which now records the end
		}
	case hostapi.ActAllow: // a new member stays held until its start
		var s hostapi.State
		s, err = h.agents.Inspect(ctx, hostapi.InspectRequest{Member: req.Member, Run: req.Run})
		if err == nil && s.Place == hostapi.PlaceOld {
			err = t.release(ctx, false)
		}
	case hostapi.ActStart:
		h.isStarted.Store(true)
		return t.release(ctx, true)
	case hostapi.ActBeat: // an operator's answer to zero replicas can arrive after the start
		if h.isStarted.Load() {
			_ = t.scaleUp(ctx, false) // the next beat tries again
		}
	case hostapi.ActUnlock:
		return t.unprotect(ctx)
	}
	return err
}

// missingRights returns what a restore needs after the plan, and this user may not do.
func (t template) missingRights(ctx context.Context) (problems []hostapi.Problem) {
	for _, right := range []kubeapi.Object{{"verb": "patch", "group": "apps", "resource": "statefulsets", "name": t.Name},
		{"verb": "patch", "resource": "pods", "name": t.pod}, {"verb": "delete", "resource": "pods", "name": t.pod}} {
		review, _ := t.api.Create(ctx, kubeapi.Path("authorization.k8s.io/v1", "selfsubjectaccessreviews", "", ""),
			kubeapi.Object{}.Set(right.Set(t.Namespace, "namespace"), "spec", "resourceAttributes")) // else it is unknown
		if review.Field("status", "allowed") == false {
			problems = append(problems, hostapi.Problem{Check: "rights", Detail: fmt.Sprintf(
				"you may not %s %s/%s; the Helm chart has a Role for restores", right["verb"], right["resource"], right["name"])})
		}
	}
	return problems
}

func (t template) createClaims(ctx context.Context) error {
	lost, err := t.lostClaims(ctx)
	for _, claim := range lost {
		if _, err := t.api.Create(ctx, t.pathOf("persistentvolumeclaims", ""), claim); err != nil &&
			kubeapi.Code(err) != http.StatusConflict {
			return fmt.Errorf("create claim %s: %w", claim.Name(), err)
		}
	}
	return err
}

// Stage implements [hostapi.Host].
func (h *Host) Stage(ctx context.Context, req hostapi.StageRequest, db io.Reader) error {
	if _, err := h.prepare(ctx, &req.Member); err != nil {
		return err
	}
	return h.agents.Stage(ctx, req, db)
}

// Fetch implements [hostapi.Host].
func (h *Host) Fetch(ctx context.Context, req hostapi.FetchRequest, w io.Writer) error {
	t, err := h.prepare(ctx, &req.Member)
	if err != nil {
		return err
	}
	if lost, _ := t.lostClaims(ctx); lost != nil { // else the agent knows
		return fmt.Errorf("claim %s: %w", lost[0].Name(), fs.ErrNotExist)
	}
	return h.agents.Fetch(ctx, req, w)
}
