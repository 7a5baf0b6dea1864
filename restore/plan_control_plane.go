package restore

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// compareControlPlane compares a state of Kubernetes with the certificates and keys of the hosts or, in a sandbox, with
// the stored ones. It adds its checks to the plan. path is the file that report describes.
func (pl *planner) compareControlPlane(ctx context.Context, plan *Plan, g *planInputs, path string,
	report dbfile.Report) ([]agents.Refusal, error) {
	if pl.Sandbox {
		stored, err := pl.tryStoredKeys(ctx, g, path, report)
		plan.Checks = append(plan.Checks, stored.checks...)
		return nil, err
	}
	prefix := kube.FindPrefix(report.Index)
	if prefix == "" {
		return nil, nil
	}
	c := kube.HostComparison{HostFlags: pl.ControlPlane, Hosts: pl.fleet.inspectControlPlanes(ctx, plan, g.o)}
	if len(c.Hosts) == 0 {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open the database in the spool: %w", err)
	}
	defer file.Close()
	s, err := kube.ReadState(ctx, dbfile.State{File: file, Revision: report.Revision}, prefix)
	if err != nil {
		return nil, err
	}
	nearest := kube.NearestBackup(g.history.Snaps, g.src.from.Backup, g.src.Line, report.Revision)
	if c.Stored, err = kube.LoadFiles(ctx, pl.backupRepository(), nearest); err != nil {
		plan.Checks = append(plan.Checks, message.Finding{Name: controlPlaneCheck, Severity: message.UnknownSeverity,
			What: err.Error()})
	}
	if pl.Elsewhere != nil { // another cluster has its own identity, and these files are not written to its hosts
		c.OtherCA, c.OtherServiceAccountKey, c.Stored = true, true, nil
	}
	if pl.triesReadiness {
		plan.Checks = append(plan.Checks, noteUnstoredFiles(c, pl.Cluster)...)
	}
	pl.fleet.addKeysOfStopped(ctx, c.Hosts, c.Stored)
	c.Command = pl.filesCommand(pl.refForFiles(g.src.Source, nearest))
	c.Fitting = func() string {
		const most = 200 // backups whose files are fetched
		for _, snap := range slices.Backward(g.history.Snaps[max(0, len(g.history.Snaps)-most):]) {
			if stored, _ := kube.LoadFiles(ctx, pl.backupRepository(), snap); s.Try(stored.Keys()).Failure == "" {
				return pl.filesCommand(snap.ID)
			}
		}
		return ""
	}
	return c.Refuse(s), nil
}

// noteUnstoredFiles returns a note for each machine whose API server has got files since they were listed.
func noteUnstoredFiles(c kube.HostComparison, cluster string) (notes []message.Finding) {
	for _, machine := range slices.Sorted(maps.Keys(c.Hosts)) {
		if paths := c.Unstored(machine); len(paths) > 0 {
			notes = append(notes, message.Finding{Name: controlPlaneCheck, Subject: machine, Severity: message.Warning,
				What: "the backup lacks " + strings.Join(paths, ", ") + ", which the API server needs on a new machine"}.
				Offering(message.Run("init", cluster).After("add these paths to files in the configuration")))
		}
	}
	return notes
}

// refForFiles returns the --at for the files of a source, or "" for the newest state. restore-files repeats it in the
// restore that it advises, so it must include the captured changes.
func (pl *planner) refForFiles(src Source, nearest catalog.Snapshot) string {
	switch {
	case pl.At == "" && pl.From == "":
		return ""
	case src.Captured > 0:
		return src.ref()
	}
	return nearest.ID
}

// inspectControlPlanes returns the control planes of the cluster, by machine. It adds a check for each machine that
// should have one, and cannot be compared. It does not ask members again that are left out or have not answered.
func (fl *fleet) inspectControlPlanes(ctx context.Context, plan *Plan,
	o *observation) map[string]kube.ControlPlaneHost {
	machines, areListed := fl.APIServers, len(fl.APIServers) > 0
	if !areListed {
		machines = fl.Members
	}
	machines = except(machines, slices.AppendSeq(slices.Clone(fl.without), maps.Keys(o.errs)))
	states, errs := inspectControlPlaneOn(ctx, machines)
	hosts := map[string]kube.ControlPlaneHost{}
	for _, m := range machines {
		h := states[m.Name].ControlPlane
		mayUseCluster := h != nil && (h.LacksManifest || h.Server.Uses(clientURLs(fl.Members), []string{m.ClientURL}))
		if !areListed && !m.ServiceProperties().HasControlPlane && !mayUseCluster {
			continue
		}
		if h != nil {
			hosts[m.Name] = *h
		}
		c := message.Finding{Name: controlPlaneCheck, Subject: m.Name, Severity: message.UnknownSeverity}
		switch {
		case errs[m.Name] != nil:
			c.What = "its certificates and keys of Kubernetes are not compared: " + errs[m.Name].Error()
		case h == nil && areListed:
			c.What = "no API server is installed there, so no certificates and keys are compared"
		case h != nil && h.LacksManifest:
			c.What = "its API server is installed, but has no manifest in " + kube.ManifestsDir + ", so certificates " +
				"and keys are compared only at their usual paths"
		case h == nil || h.CA == nil || h.ServiceAccount == nil || h.Encryption == nil:
			c.What = "not all certificates and keys of an API server can be read there, so they are not compared; " +
				"restore-files writes those that are missing"
		default:
			continue
		}
		plan.Checks = append(plan.Checks, c)
	}
	return hosts
}

// addKeysOfStopped adds the encryption keys to the hosts on which no manifest names them. It reads the paths at which a
// backup has keys.
func (fl *fleet) addKeysOfStopped(ctx context.Context, hosts map[string]kube.ControlPlaneHost, stored kube.FileSet) {
	ctx, cancel := timeout.Limit(ctx, controlPlaneTimeout, context.DeadlineExceeded)
	defer cancel()

	machines := fl.APIServers
	if len(machines) == 0 {
		machines = fl.Members
	}
	for _, m := range machines {
		h := hosts[m.Name]
		if h.LacksManifest {
			h.Encryption = readKeyFiles(ctx, m, stored)
			hosts[m.Name] = h
		}
	}
}

// readKeyFiles returns a machine's versions of the stored encryption configurations, or nil if they are unknown.
func readKeyFiles(ctx context.Context, m hostapi.Placed, stored kube.FileSet) kube.FileSet {
	found := kube.FileSet{}
	for path, data := range stored {
		if len(kube.FileSet{path: data}.Keys()) == 0 {
			continue
		}
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, File: path})
		if err != nil || s.File == nil {
			return nil
		}
		found[path] = s.File.Data
	}

	if len(found) == 0 {
		return nil
	}
	return found
}

const (
	controlPlaneCheck = diagnosis.FilesCheck
	// controlPlaneTimeout limits the wait for the machines of a control plane. A restore works without them.
	controlPlaneTimeout = time.Minute
)

// inspectControlPlaneOn returns the states of the machines that answer, and the errors of the others, by name.
func inspectControlPlaneOn(ctx context.Context, machines []hostapi.Placed,
) (map[string]hostapi.State, map[string]error) {
	ctx, cancel := timeout.Limit(ctx, controlPlaneTimeout, fmt.Errorf("no answer for %s", controlPlaneTimeout))
	defer cancel()
	states, errs := map[string]hostapi.State{}, map[string]error{}
	var mu sync.Mutex
	_ = each(ctx, machines, func(ctx context.Context, _ int, m hostapi.Placed) error {
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, ControlPlane: true})
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			errs[m.Name] = err
		} else {
			states[m.Name] = s
		}
		return nil
	})
	return states, errs
}

// storedKeys is whether the files of a backup decrypt a state of Kubernetes. It is zero for other states.
type storedKeys struct {
	trial        kube.DecryptionTrial
	isKubernetes bool
	hasFiles     bool
	checks       []message.Finding
}

// tryStoredKeys decrypts a state with the files of the nearest backup. path is the file that report describes.
func (pl *planner) tryStoredKeys(ctx context.Context, g *planInputs, path string, report dbfile.Report) (
	k storedKeys, _ error) {
	prefix := kube.FindPrefix(report.Index)
	if prefix == "" {
		return k, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return k, fmt.Errorf("open the database in the spool: %w", err)
	}
	defer file.Close()
	s, err := kube.ReadState(ctx, dbfile.State{File: file, Revision: report.Revision}, prefix)
	if err != nil {
		return k, err
	}
	nearest := kube.NearestBackup(g.history.Snaps, g.src.from.Backup, g.src.Line, report.Revision)
	stored, err := kube.LoadFiles(ctx, pl.backupRepository(), nearest)
	if err != nil {
		return k, err
	}
	trial := s.Try(stored.Keys())
	return storedKeys{trial: trial, isKubernetes: true, hasFiles: len(stored) > 0,
		checks: checkStoredKeys(trial, stored, nearest.ID)}, nil
}

// checkStoredKeys describes the trial of the keys that are stored with a backup.
func checkStoredKeys(t kube.DecryptionTrial, stored kube.FileSet, backup string) []message.Finding {
	keys := stored.Keys()
	hasEmptyFile := slices.ContainsFunc(slices.Collect(maps.Values(stored)), func(b []byte) bool { return len(b) == 0 })
	c := message.Finding{Name: kube.KeysCheck, Severity: message.Warning}
	switch {
	case t.Failure != "" && len(keys) == 0 && !hasEmptyFile:
		c.What = "backup " + backup + " has no keys for " + t.Failure + ": add the encryption configuration to files"
	case t.Failure != "":
		c.Severity, c.What = message.Critical, "the keys in backup "+backup+" cannot decrypt "+t.Failure+
			": make sure that files names the encryption configuration of the API servers, and take a backup"
	case t.KMS > 0:
		c.What = "only a KMS plugin can decrypt " + catalog.Count(t.KMS, "object") + ", which was not tried"
	case t.Decrypted > 0:
		c.Severity, c.What = message.OK, "the keys in backup "+backup+" decrypt "+catalog.Count(t.Decrypted, "object")
	default:
		return nil
	}
	return []message.Finding{c}
}
