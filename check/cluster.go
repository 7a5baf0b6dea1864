package check

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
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
func Readiness(ctx context.Context, c *cluster.Cluster) *diagnosis.Readiness {
	return attemptReadiness(ctx, c, cluster.Username() == serviceUser, nil)
}

// RestorersReadiness is Readiness for the user who would restore. A login on Kubernetes must lead to the members.
func RestorersReadiness(ctx context.Context, c *cluster.Cluster) *diagnosis.Readiness {
	if err := c.WithPods().NoPods; err != nil && !errors.Is(err, kubeapi.ErrNoLogin) {
		return attemptReadiness(ctx, c, false, err)
	}
	return Readiness(ctx, c)
}

// ScheduledReadiness is Readiness for serve. It leaves the hosts when it is done, and starts no helper pods.
func ScheduledReadiness(ctx context.Context, c *cluster.Cluster) *diagnosis.Readiness {
	own, logOut := c.WithOwnLogins(c.Log())
	defer logOut()
	return attemptReadiness(ctx, own, true, nil)
}

func attemptReadiness(ctx context.Context, c *cluster.Cluster, lacksLogin bool, noMembers error) *diagnosis.Readiness {
	r, err := TargetOf(c).Readiness(ctx, Attempt{
		NoMembers: noMembers, KnownPaths: c.Session.KnownPaths,
		LacksLogin: lacksLogin, Host: cluster.Hostname(), Needs: listNeeds(c.Settings), Notes: noteUnnamedSigners(c.Settings),
		Restore: func(ctx context.Context) (restore.Options, error) {
			o, err := c.RestoreOptions(ctx, cluster.RestoreRequest{})
			if lacksLogin && c.Settings.StatefulSet != nil {
				o.Members = nil
			}
			o.Progress = progress.Discard{}
			return o, err
		},
	})
	if err != nil && ctx.Err() == nil {
		c.Log().Warn("the readiness is not stored everywhere", "cluster", c.Settings.Name, "error", err)
	}
	return r
}

// listNeeds returns what a new machine needs according to the configuration.
func listNeeds(cl *config.Cluster) []string {
	own := *cl
	if cluster.IsRepairedOnNode(cl) && len(cl.Recipients) > 0 { // kubeadm issues the TLS files from the stored CA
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

// TargetOf returns what a check needs of a cluster.
func TargetOf(c *cluster.Cluster) Target {
	isKubernetes := func(a config.Agent) bool { return a.Kubernetes != nil }
	target := Target{Name: c.Settings.Name, Thresholds: ThresholdsOf(c.Settings),
		Objectives: ObjectivesOf(c.Settings), MemberNames: c.Settings.MemberNames(),
		ConfiguredCluster: c.Configured(), Repository: c.Repository, Capture: time.Duration(c.Settings.Capture),
		Create: c.Spool().Create, Kubernetes: slices.ContainsFunc(c.Settings.Agents, isKubernetes)}
	target.Command, target.MembersDigest = c.AdviceProgram(), c.Settings.MembersDigest()
	target.Distribution, target.HasNoEndpoints = c.Settings.Distribution, c.Settings.IsOutOfReach()
	target.IsRepairedOnNode, target.IsStatefulSet = cluster.IsRepairedOnNode(c.Settings), c.Settings.StatefulSet != nil
	target.CheckRoom, target.HasDefaultEndpoint = c.Spool().CheckRoom, c.HasDefaultEndpoint
	target.HasConfigFile = !c.IsByFlags()
	target.SwitchedOff, target.HasOneService = c.Config.SwitchedOff(c.Settings), c.Config.Election == nil && !c.IsByFlags()
	for _, f := range c.Config.AwaitedFiles {
		target.AwaitedFiles = append(target.AwaitedFiles, f.Path)
	}
	if c.Restorable() {
		target.Restorer = c.Diagnoser
	}
	if len(c.Settings.Agents) > 0 {
		target.Agents = c.AllAgents
	}
	target.Electors = func(newest catalog.Facts) []agents.Elector {
		all, _, _ := c.Settings.NewAgents(nil) // a scope whose files cannot be read counts as not configured
		return agents.Electors(slices.Concat(all, agents.Recall(all, newest)))
	}
	return target
}
