package wiring

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// serviceUser is the account of the packaged service, which has no login on the members.
const serviceUser = "requorum"

// Readiness answers whether a restore would work today, and stores the answer.
func (t *Target) Readiness(ctx context.Context) *diagnosis.Readiness {
	return t.attemptReadiness(ctx, Username() == serviceUser, nil)
}

// RestorersReadiness is Readiness for the user who would restore. A login on Kubernetes must lead to the members.
func (t *Target) RestorersReadiness(ctx context.Context) *diagnosis.Readiness {
	if err := t.WithPods().NoPods; err != nil && !errors.Is(err, kubeapi.ErrNoLogin) {
		return t.attemptReadiness(ctx, false, err)
	}
	return t.Readiness(ctx)
}

// ScheduledReadiness is Readiness for serve. It leaves the hosts when it is done, and starts no helper pods.
func (t *Target) ScheduledReadiness(ctx context.Context) *diagnosis.Readiness {
	own, logOut := t.WithOwnLogins(t.Log())
	defer logOut()
	return own.attemptReadiness(ctx, true, nil)
}

func (t *Target) attemptReadiness(ctx context.Context, lacksLogin bool, noMembers error) *diagnosis.Readiness {
	r, err := t.CheckTarget().Readiness(ctx, check.Attempt{
		NoMembers: noMembers, KnownPaths: t.knownPaths,
		LacksLogin: lacksLogin, Host: Hostname(), Needs: listNeeds(t.Cluster), Notes: noteUnnamedSigners(t.Cluster),
		Restore: func(ctx context.Context) (restore.Options, error) {
			o, err := t.restoreOptions(ctx, RestoreFlags{Yes: true})
			if lacksLogin && t.Cluster.StatefulSet != nil {
				o.Members = nil
			}
			o.Progress = progress.Discard{}
			return o, err
		},
	})
	if err != nil && ctx.Err() == nil {
		t.Log().Warn("the readiness is not stored everywhere", "cluster", t.Cluster.Name, "error", err)
	}
	return r
}

// PrintReadiness prints what has failed or needs attention. With isWhole or -v, it prints all parts.
func PrintReadiness(t *Target, r *diagnosis.Readiness, isWhole bool) {
	if !isWhole && !t.IsDetailed() {
		r = r.Remarks()
	}
	r.Write(t.Prose(t.Out), t.CompleteAdvice, t.Shorten)
}

// listNeeds returns what a new machine needs according to the configuration.
func listNeeds(cl *config.Cluster) []string {
	own := *cl
	if IsRepairedOnNode(cl) && len(cl.Recipients) > 0 { // kubeadm issues the TLS files from the stored CA
		own.TLS = nil
	}
	return own.Needs()
}

// noteUnnamedSigners notes the signers that config recover would not find in the key file.
func noteUnnamedSigners(cl *config.Cluster) (notes []message.Finding) {
	text, err := disk.ReadFile(string(cl.IdentityFile))
	if err != nil { // the check of the keys reports it
		return nil
	}
	text = setting.DecodeText(text)
	named, _ := config.ReadSigners(nil, &archive.IdentityFile{Text: text}) // a damaged line makes all useless
	for _, signer := range cl.Signers {
		if slices.Contains(named, signer) {
			continue
		}
		remedy := "Keep " + string(signer) + " beside the key in its safe place" // an SSH key takes no comment
		if bytes.Contains(text, []byte("AGE-SECRET-KEY-")) {
			remedy = fmt.Sprintf("Add the line `%s`, and copy the file to its safe place again",
				strings.TrimSpace(signer.Comment()))
		}
		notes = append(notes, message.Finding{Name: "signer", Severity: message.Warning,
			What: "identity_file lacks a signer, so config recover checks its signatures only with --signer. " + remedy})
	}
	return notes
}

// AdviceProgram returns how advice calls this program, or "" if its name is enough.
func (t *Target) AdviceProgram() string {
	if t.ConfigFile == "" {
		return ""
	}
	return t.Command()
}

// CompleteAdvice returns a suggested command that also works in another directory. It is an [message.Call].
func (t *Target) CompleteAdvice(c message.Command) message.Command {
	return t.WithSource(c.Through(t.AdviceProgram()))
}

// CheckTarget returns the cluster for package check.
func (t *Target) CheckTarget() check.Target {
	isKubernetes := func(a config.Agent) bool { return a.Kubernetes != nil }
	c := check.Target{Name: t.Cluster.Name, Thresholds: t.Cluster.HealthThresholds(),
		Objectives: t.Cluster.HealthObjectives(), MemberNames: t.Cluster.MemberNames(),
		ConfiguredCluster: t.Configured(), Repository: t.Repository, Capture: time.Duration(t.Cluster.Capture),
		Create: t.Spool().Create, Kubernetes: slices.ContainsFunc(t.Cluster.Agents, isKubernetes)}
	c.Command, c.MembersDigest = t.AdviceProgram(), t.Cluster.MembersDigest()
	c.Distribution, c.HasNoEndpoints = t.Cluster.Distribution, t.Cluster.IsOutOfReach()
	c.IsRepairedOnNode, c.IsStatefulSet = IsRepairedOnNode(t.Cluster), t.Cluster.StatefulSet != nil
	c.CheckRoom = t.Spool().CheckRoom
	c.SwitchedOff, c.HasOneService = t.Config.SwitchedOff(t.Cluster), t.Config.Election == nil && !t.IsByFlags()
	for _, f := range t.Config.AwaitedFiles {
		c.AwaitedFiles = append(c.AwaitedFiles, f.Path)
	}
	if t.Restorable() {
		c.Restorer = func(ctx context.Context) (*restore.Restorer, error) { return t.Diagnoser(ctx, nil) }
	}
	if len(t.Cluster.Agents) > 0 {
		c.Agents = t.AllAgents
	}
	c.Electors = func(newest catalog.Facts) []agents.Elector {
		all, _, _ := t.Cluster.NewAgents(nil) // a scope whose files cannot be read counts as not configured
		return agents.Electors(slices.Concat(all, agents.Recall(all, newest)))
	}
	return c
}

// IsRepairedOnNode reports whether a cluster has no members, and takes its files from a control plane on this machine
// that runs its own etcd. So it is with the Helm chart for kubeadm, whose backups give repair --store the members.
func IsRepairedOnNode(cl *config.Cluster) bool {
	if cl.FilesFrom == "" || len(cl.Members) > 0 || cl.Distribution != "" {
		return false
	}
	_, err := os.Stat(filepath.Join(filepath.Dir(string(cl.FilesFrom)), "etcd.yaml"))
	return err == nil
}
