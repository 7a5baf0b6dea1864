package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/history/readiness"
	"github.com/requorum/requorum/internal/k8s/kubeapi"
	"github.com/requorum/requorum/internal/monitor/check"
	"github.com/requorum/requorum/internal/store/progress"
	"github.com/requorum/requorum/internal/store/seal"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/restore"
)

// serviceUser is the account of the packaged service, which has no login on the members.
const serviceUser = "requorum"

// readiness answers whether a restore would work today, and stores the answer.
func (t *target) readiness(ctx context.Context) *readiness.Result {
	return t.attemptReadiness(ctx, username() == serviceUser, nil)
}

// restorersReadiness is readiness for the user who would restore. A login on Kubernetes must lead to the members.
func (t *target) restorersReadiness(ctx context.Context) *readiness.Result {
	if err := t.withPods().noPods; err != nil && !errors.Is(err, kubeapi.ErrNoLogin) {
		return t.attemptReadiness(ctx, false, err)
	}
	return t.readiness(ctx)
}

// scheduledReadiness is readiness for serve. It leaves the hosts when it is done, and starts no helper pods.
func (t *target) scheduledReadiness(ctx context.Context) *readiness.Result {
	own, logOut := t.withOwnLogins(t.log())
	defer logOut()
	return own.attemptReadiness(ctx, true, nil)
}

func (t *target) attemptReadiness(ctx context.Context, lacksLogin bool, noMembers error) *readiness.Result {
	r, err := t.checkTarget().Readiness(ctx, check.Attempt{
		NoMembers:  noMembers,
		LacksLogin: lacksLogin, Host: hostname(), Needs: t.cluster.Needs(), Notes: noteUnnamedSigners(t.cluster),
		Restore: func(ctx context.Context) (restore.Options, error) {
			o, err := t.restoreOptions(ctx, restoreFlags{yes: true})
			if lacksLogin && t.cluster.StatefulSet != nil {
				o.Members = nil
			}
			o.Progress = progress.Discard{}
			return o, err
		},
	})
	if err != nil && ctx.Err() == nil {
		t.log().Warn("the readiness is not stored everywhere", "cluster", t.cluster.Name, "error", err)
	}
	return r
}

// noteUnnamedSigners notes the signers that config recover would not find in the key file.
func noteUnnamedSigners(cl *config.Cluster) (notes []readiness.Finding) {
	text, err := disk.ReadFile(string(cl.IdentityFile))
	if err != nil { // the check of the keys reports it
		return nil
	}
	named, _ := config.ReadSigners(nil, &seal.IdentityFile{Text: text}) // a damaged line makes all useless
	for _, signer := range cl.Signers {
		if slices.Contains(named, signer) {
			continue
		}
		remedy := "Keep " + string(signer) + " beside the key in its safe place" // an SSH key takes no comment
		if bytes.Contains(text, []byte("AGE-SECRET-KEY-")) {
			remedy = fmt.Sprintf("Add the line `%s`, and copy the file to its safe place again",
				strings.TrimSpace(signer.Comment()))
		}
		notes = append(notes, readiness.Finding{Check: "signer", State: readiness.Note,
			What: "identity_file lacks a signer, so config recover checks its signatures only with --signer. " + remedy})
	}
	return notes
}

// adviceProgram returns how advice calls this program, or "" if its name is enough.
func (t *target) adviceProgram() string {
	if t.configFile == "" {
		return ""
	}
	return t.command()
}

// checkTarget returns the cluster for package check.
func (t *target) checkTarget() check.Target {
	isKubernetes := func(a config.Agent) bool { return a.Kubernetes != nil }
	c := check.Target{Name: t.cluster.Name, Thresholds: t.cluster.HealthThresholds(),
		Objectives: t.cluster.HealthObjectives(), MemberNames: t.cluster.MemberNames(),
		Configuration: t.configured(), Repository: t.repository, Capture: time.Duration(t.cluster.Capture),
		Create: t.spool().Create, Kubernetes: slices.ContainsFunc(t.cluster.Agents, isKubernetes)}
	c.Command, c.MembersDigest = t.adviceProgram(), t.cluster.MembersDigest()
	if t.restorable() {
		c.Restorer = func(ctx context.Context) (*restore.Restorer, error) { return t.restorer(ctx, restoreFlags{}) }
	}
	if len(t.cluster.Agents) > 0 {
		c.Agents = t.allAgents
	}
	return c
}
