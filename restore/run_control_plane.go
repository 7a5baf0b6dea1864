package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// resumeControlPlanes starts what was stopped together with etcd.
func (x *execution) resumeControlPlanes(ctx context.Context) (detail string, err error) {
	if x.staysDown {
		return "", nil
	}

	freed, err := x.freeLeases(ctx)
	if err != nil { // they end by themselves
		x.Log.Warn("the controllers wait until their restored Leases end", "error", err)
	}
	if len(freed) > 0 {
		detail = "freed the Lease of " + strings.Join(freed, ", ")
	}
	return detail, x.applyAll(ctx, hostapi.ActResume)
}

// A leaseFreer is an agent whose programs wait for the end of restored Leases.
type leaseFreer interface {
	// FreeLeases deletes the Leases that no program can hold, and returns their programs, also after an error.
	FreeLeases(context.Context, agents.Restored, agents.ControlPlaneHalt) ([]string, error)
}

// freeLeases lets the agents delete restored Leases, while the control planes are still stopped.
func (x *execution) freeLeases(ctx context.Context) (freed []string, err error) {
	isNewCluster := x.plan.Prepared != nil && x.plan.Replace == nil && x.servesClients(x.plan)
	// A voter that is not configured can have a control plane. A run that is continued has not read their list.
	knowsAllMembers := x.fleet.listed > 0 && x.fleet.listed <= len(x.Members)
	if !isNewCluster || !knowsAllMembers {
		return nil, nil
	}

	c, err := x.Connect(clientURLs(x.targets()))
	if err != nil {
		return nil, fmt.Errorf("connect to cluster %s: %w", x.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	done := agents.Restored{Revision: x.plan.Prepared.Revision, Live: c, Change: changeWith(c)}

	for _, configured := range x.Agents {
		freer, canFree := configured.Agent.(leaseFreer)
		if !canFree {
			continue
		}

		programs, err := freer.FreeLeases(ctx, done, x.describeHalt(ctx))
		if freed = append(freed, programs...); err != nil {
			return freed, err
		}
	}
	return freed, nil
}

// describeHalt asks the hosts which programs are stopped now. On a host that does not answer, none is.
func (x *execution) describeHalt(ctx context.Context) agents.ControlPlaneHalt {
	halt := agents.ControlPlaneHalt{Stopped: map[string][]string{},
		Fenced: fencedMachines(x.Members, x.plan.memberNames(), x.answers.Fenced)}
	for _, m := range slices.Concat(x.Members, x.APIServers) {
		halt.Machines = append(halt.Machines, m.Name)
	}

	states, _ := inspectControlPlaneOn(ctx, x.targets())
	for member, s := range states {
		for _, program := range s.Halted {
			halt.Stopped[program] = append(halt.Stopped[program], member, s.Host)
		}
	}
	return halt
}

// skipUninstalled returns the agents to wait for, and the verdicts on the others. On new machines, the installer of a
// control plane runs after the restore of its external etcd, so no API server can return before.
func (x *execution) skipUninstalled(ctx context.Context) (awaited []agents.Configured, skipped []agents.Verdict) {
	all := x.agentSet.agentsOf(x.plan)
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
				message.QuoteCommand("check", x.Cluster)})
	}
	return awaited, skipped
}

// announceStopped names the API servers that a person must start, because the run has not stopped them.
func (x *execution) announceStopped(states map[string]hostapi.State) {
	var stopped []string
	for _, m := range x.APIServers {
		h := states[m.Name].ControlPlane
		if h != nil && h.LacksManifest {
			stopped = append(stopped, m.Name)
		}
	}

	if len(stopped) > 0 {
		x.Progress.Say("Start the API server on %s now: put its manifests back into %s", strings.Join(stopped, ", "),
			kube.ManifestsDir)
	}
}
