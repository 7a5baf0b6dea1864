package undelete

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

// awaitRootGone waits until the deletion of the root has ended, because nothing can be created before. It calls waits
// with "" when it begins to wait, and then once with each obstacle that the root reports.
func awaitRootGone(ctx context.Context, api API, root ObjectVersion, limit time.Duration, waits func(string)) error {
	o, err := root.Decode()
	if err != nil {
		return fmt.Errorf("read %s: %w", root.ObjectID, err)
	}
	return awaitGone(ctx, api, root.ObjectID, pathOf(root.ObjectID, o.Text("apiVersion")), limit, waits)
}

func awaitGone(ctx context.Context, api API, id ObjectID, at string, limit time.Duration, waits func(string)) error {
	reported := map[string]bool{}
	for end := time.Now().Add(limit); ; {
		live, _ := api.Get(ctx, at) // the plan asks again
		if !live.IsTerminating() {
			return nil
		}

		obstacles := findObstacles(live)
		if time.Now().After(end) {
			cause := cmp.Or(strings.Join(obstacles, "; "), fmt.Sprintf("kubectl describe %s shows what it waits for", id))
			return fmt.Errorf("%s is still being deleted, which cannot be stopped: repeat this when it is gone; %s", id, cause)
		}

		for _, obstacle := range slices.Concat([]string{""}, obstacles) {
			if !reported[obstacle] {
				reported[obstacle] = true
				waits(obstacle)
			}
		}
		if timeout.Sleep(ctx, time.Second) != nil {
			return context.Cause(ctx)
		}
	}
}

// findObstacles returns why the deletion of a namespace fails, by its conditions. Content that remains is no failure.
func findObstacles(live kubeapi.Object) (obstacles []string) {
	for _, c := range live.Parts("status", "conditions") {
		kind := c.Text("type")
		isFailure := strings.HasPrefix(kind, "NamespaceDeletion") && strings.HasSuffix(kind, "Failure")
		if !isFailure || c.Text("status") != "True" {
			continue
		}

		obstacle := cmp.Or(c.Text("message"), kind)
		if kind == "NamespaceDeletionDiscoveryFailure" {
			obstacle += " (kubectl get apiservices shows the API that is down: repair or delete it)"
		}
		obstacles = append(obstacles, obstacle)
	}
	return obstacles
}

// renamed are the kinds that their controllers create under other names, or only when they are due.
var renamed = []string{pods, jobs, "replicasets", "controllerrevisions", "endpointslices"}

// await waits until all objects exist and the workloads are ready. After the limit, those that are not have a Problem.
// If that takes a while, waits is called once.
func (p *Plan) await(ctx context.Context, limit time.Duration, waits func(what string)) error {
	all := slices.DeleteFunc(slices.Clone(p.Steps), func(s *Step) bool {
		isKept := slices.Contains([]string{"deployments", "statefulsets", "daemonsets"}, s.Dir) // by an operator
		return s.Problem != "" || s.Action == skip || s.Action == remove || s.Action == leave && !isKept
	})
	isReady := func(s *Step) bool {
		live, err := p.api.Get(ctx, s.path())
		if s.Problem = s.describeUnready(live); err != nil {
			s.Problem = err.Error()
		}
		return s.Problem == ""
	}
	end, open := time.Now().Add(limit), slices.Clone(all)
	for round := 0; len(open) > 0 && time.Now().Before(end); round++ {
		if open = slices.DeleteFunc(open, isReady); round == 3 && len(open) > 0 {
			waits(fmt.Sprintf("%s, such as %s", catalog.Count(len(open), "object"), open[0].ObjectID))
		}
		if err := timeout.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
	_ = slices.DeleteFunc(all, isReady) // a controller may have deleted one again
	for _, s := range p.Steps {
		if s.Action != leave || s.controller() == "" || s.Problem != "" || slices.Contains(renamed, s.Dir) {
			continue
		}
		if live, _ := p.api.Get(ctx, s.path()); live == nil {
			s.Note = "its " + s.controller() + " has not created it yet; if it never does, undelete it by its name"
		}
	}
	return context.Cause(ctx)
}

// describeUnready returns why an object does not work yet, or "".
func (s *Step) describeUnready(live kubeapi.Object) string {
	status, want, ready := live.Part("status"), live.Number("spec", "replicas"), live.Number("status", "readyReplicas")
	switch phase := status.Text("phase"); {
	case live == nil && s.Action == leave:
		return "its " + s.controller() + " has not created it; if it never does, undelete it by its name"
	case live == nil:
		return "it does not exist"
	case live.IsTerminating():
		return "it is being deleted"
	case s.Dir == Claims && s.fresh.Text("spec", "volumeName") != "" && phase != "Bound",
		s.Dir == pods && !live.Is("Ready") && phase != "Succeeded":
		return "it is not ready: " + phase
	case s.Dir == "daemonsets":
		want, ready = status.Number("desiredNumberScheduled"), status.Number("numberReady")
	case !slices.Contains([]string{"deployments", "statefulsets", "replicasets", "controllers"}, s.Dir):
		return ""
	}
	if ready < want || status.Number("observedGeneration") < live.Number("metadata", "generation") {
		return fmt.Sprintf("%d of %d pods are ready", ready, want)
	}
	return ""
}
