package restore

import (
	"context"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/text/safetext"
)

// skipUninstalled returns the agents to wait for, and the verdicts on the others. On new machines, the installer of a
// control plane runs after the restore of its external etcd, so no API server can return before.
func (x *execution) skipUninstalled(ctx context.Context) (awaited []agents.Configured, skipped []agents.Verdict) {
	all := x.roster.agentsOf(x.plan)
	isKubernetes := func(c agents.Configured) bool { return c.Kind == "kubernetes" }
	if len(x.APIServers) == 0 || !slices.ContainsFunc(all, isKubernetes) {
		return all, nil
	}
	states, _ := inspectControlPlaneOn(ctx, except(x.APIServers, x.without))
	x.announceStopped(states)

	var machines []string
	for _, m := range x.APIServers {
		if s, hasAnswered := states[m.Name]; !hasAnswered || s.ControlPlane != nil {
			return all, nil
		}
		machines = append(machines, m.Name)
	}
	var at string
	if x.plan.Source.Kind == "store" {
		at = x.plan.Source.ref()
	}
	for _, c := range all {
		if !isKubernetes(c) {
			awaited = append(awaited, c)
			continue
		}
		skipped = append(skipped, agents.Verdict{Name: c.Name, Verdict: agents.Unknown, OK: true,
			Checks: []agents.Check{{Name: "API servers are installed",
				Detail: "no API server is installed on " + strings.Join(machines, ", ") + ", so none was waited for"}},
			Next: "1. unless it has run: " + x.filesCommand(at) +
				"; 2. install the control plane with its installer; 3. " + x.Command + " " +
				safetext.Command("check", x.Cluster)})
	}
	return awaited, skipped
}

// announceStopped names the API servers that a person must start, because the run has not stopped them.
func (x *execution) announceStopped(states map[string]State) {
	var stopped []string
	for _, m := range x.APIServers {
		h := states[m.Name].ControlPlane
		if h != nil && h.LacksManifest {
			stopped = append(stopped, m.Name)
		}
	}

	if len(stopped) > 0 {
		x.Progress.Say("Start the API server on %s now: put its manifests back into %s", strings.Join(stopped, ", "),
			kubeadm.Manifests)
	}
}
