package statefulset

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/timeout"
)

const (
	// finalizer keeps the object of a pod, and so its name: no other pod can start on the member's volume.
	finalizer = "requorum.io/held"

	podTimeout = 5 * time.Minute // for a pod to start or to end; its volume may have to be attached
	poll       = 300 * time.Millisecond
)

func finalizersOf(pod kubeapi.Object) []string { return pod.Texts("metadata", "finalizers") }

func isHeld(pod kubeapi.Object) bool { return slices.Contains(finalizersOf(pod), finalizer) }

func hasEnded(pod kubeapi.Object) bool {
	return pod.Text("status", "phase") == "Succeeded" || pod.Text("status", "phase") == "Failed"
}

// isStopped reports whether no kubelet runs or will run the pod. A kubelet that does not answer has proven nothing.
func isStopped(pod kubeapi.Object) bool {
	return pod == nil || hasEnded(pod) || pod.IsTerminating() && pod.Text("spec", "nodeName") == ""
}

func (t template) get(ctx context.Context) (kubeapi.Object, error) {
	return t.api.Get(ctx, t.pathOf("pods", t.pod))
}

// describe returns the pod for its agent.
func (t template) describe(pod kubeapi.Object) *kube.MemberPod {
	status := findNamed(pod.Parts("status", "containerStatuses"), t.container.Text("name"))
	p := &kube.MemberPod{Active: !isStopped(pod), Held: isHeld(pod), IP: pod.Text("status", "podIP"),
		Settings: t.settings, Complete: t.complete, KeepsID: t.env["BITNAMI_DEBUG"] != ""}
	if p.Status = "pod " + t.pod + " is stopped"; p.Active {
		p.Runs, p.Status = status.Field("state", "running") != nil, "pod "+t.pod+": "+describeStatus(pod)
	}
	started, err := time.Parse(time.RFC3339, status.Text("state", "running", "startedAt"))
	isSteady := p.Runs && (status["ready"] == true || err == nil && time.Since(started) > etcd.SteadyAfter)
	if p.Active && !isSteady {
		p.Exits = int(status.Number("restartCount"))
	}
	return p
}

// describeStatus returns the phase of a pod, and what it waits for.
func describeStatus(pod kubeapi.Object) string {
	text := pod.Text("status", "phase") + " " + pod.Text("status", "message")
	for _, c := range pod.Parts("status", "conditions") {
		if c.Text("type") == "PodScheduled" {
			text += c.Text("message")
		}
	}
	for _, c := range append(pod.Parts("status", "initContainerStatuses"), pod.Parts("status", "containerStatuses")...) {
		if state := c.Part("state", "waiting"); state != nil {
			return text + state.Text("reason") + " " + state.Text("message")
		}
	}
	return text
}

// until repeats a step on the pod at a path until it is done. A step that another change has overtaken is repeated.
func (v view) until(ctx context.Context, path, what string, step func(pod kubeapi.Object) (bool, error)) error {
	for end := time.Now().Add(podTimeout); ; {
		pod, err := v.api.Get(ctx, path)
		done := false
		if err == nil {
			done, err = step(pod)
		}
		switch code := kubeapi.Code(err); {
		case err != nil && code != http.StatusConflict && code != http.StatusNotFound:
			return fmt.Errorf("%s: %w", what, err)
		case err == nil && done:
			return nil
		case time.Now().After(end):
			return errors.Join(fmt.Errorf("%s: after %s it is %s", what, podTimeout, describeStatus(pod)), err)
		}
		if err := timeout.Sleep(ctx, poll); err != nil {
			return err
		}
	}
}

// patch changes the metadata of the pod, unless it has changed.
func (t template) patch(ctx context.Context, pod, metadata kubeapi.Object) error {
	metadata["resourceVersion"] = pod.Text("metadata", "resourceVersion")
	_, err := t.api.Patch(ctx, t.pathOf("pods", t.pod), kubeapi.Object{"metadata": metadata})
	return err
}

// hold keeps the name of the pod. If there is no pod, one that no scheduler knows takes it.
func (t template) hold(ctx context.Context) error {
	note := map[string]any{scaleNote: t.note}
	return t.until(ctx, t.pathOf("pods", t.pod), "hold pod "+t.pod, func(pod kubeapi.Object) (_ bool, err error) {
		switch {
		case isHeld(pod), pod.IsTerminating(): // the latter takes no finalizer, but is soon gone
			return isHeld(pod), nil
		case pod != nil:
			return true, t.patch(ctx, pod, kubeapi.Object{"finalizers": append(finalizersOf(pod), finalizer),
				"annotations": note})
		}
		blank := t.helper(nil).Set("requorum-holds-this-name", "spec", "schedulerName").
			Set(map[string]any{"name": t.pod, "finalizers": []string{finalizer}, "annotations": note}, "metadata")
		blank.Part("spec").Remove("nodeName")
		_, err = t.api.Create(ctx, t.pathOf("pods", ""), blank)
		return true, err
	})
}

// stop ends the held pod, and takes it from the StatefulSet, which could otherwise tie its claims to it.
func (t template) stop(ctx context.Context) error {
	if err := t.hold(ctx); err != nil {
		return err
	}
	err := t.until(ctx, t.pathOf("pods", t.pod), "stop pod "+t.pod, func(pod kubeapi.Object) (bool, error) {
		switch {
		case !isHeld(pod):
			return false, errors.New("somebody has removed its finalizer")
		case !pod.IsTerminating():
			return false, t.api.Delete(ctx, t.pathOf("pods", t.pod), pod.UID())
		case pod.Part("metadata", "labels") != nil || pod.Owners() != nil:
			return false, t.patch(ctx, pod, kubeapi.Object{"labels": nil, "ownerReferences": nil})
		}
		return isStopped(pod), nil
	})
	if err != nil {
		return err
	}
	return t.scaleDown(ctx)
}

// release gives the name of the pod back, and creates the pod if the set has one. The controller may not: with
// OrderedReady it waits for pods that need this one, and after failures it waits longer and longer.
func (t template) release(ctx context.Context, start bool) error {
	if err := t.scaleUp(ctx, start); err != nil {
		return err
	}
	v, err := t.read(ctx)
	if err != nil {
		return err
	}
	return t.until(ctx, t.pathOf("pods", t.pod), "start pod "+t.pod, func(pod kubeapi.Object) (_ bool, err error) {
		switch {
		case isHeld(pod) && !pod.IsTerminating() && pod.Part("metadata", "labels") == nil: // it only holds the name
			return false, t.api.Delete(ctx, t.pathOf("pods", t.pod), pod.UID())
		case isHeld(pod):
			others := slices.DeleteFunc(finalizersOf(pod), func(f string) bool { return f == finalizer })
			return false, t.patch(ctx, pod, kubeapi.Object{"finalizers": others}.Set(nil, "annotations", scaleNote))
		case pod == nil && v.object.Number("spec", "replicas") > 0:
			_, err = t.api.Create(ctx, t.pathOf("pods", ""), v.template(t.pod).memberPod())
		}
		return !pod.IsTerminating(), err
	})
}

// memberPod returns the pod that the controller would create. It adopts it by its labels.
func (t template) memberPod() kubeapi.Object {
	ordinal, _ := t.ordinalOf(t.pod)
	pod := t.object.Part("spec", "template").Clone().Set("v1", "apiVersion").Set("Pod", "kind").
		Set(map[string]any(t.spec), "spec").Set(t.pod, "metadata", "name").Set(t.pod, "spec", "hostname").
		Set(t.object.Text("spec", "serviceName"), "spec", "subdomain")
	for label, value := range map[string]string{"statefulset.kubernetes.io/pod-name": t.pod,
		"apps.kubernetes.io/pod-index": strconv.FormatInt(ordinal, 10),
		"controller-revision-hash":     t.object.Text("status", "updateRevision")} {
		pod.Set(value, "metadata", "labels", label)
	}
	return pod
}
