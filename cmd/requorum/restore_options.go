package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/etcd/embedded"
	"github.com/requorum/requorum/internal/etcd/trial"
	"github.com/requorum/requorum/internal/k8s/application"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
)

// restorer returns the restore that the configuration and the flags describe.
func (t *target) restorer(ctx context.Context, f restoreFlags) (*restore.Restorer, error) {
	if err := t.validateRestore(f); err != nil {
		return nil, err
	}
	o, err := t.restoreOptions(ctx, f)
	if err != nil {
		return nil, err
	}
	trial.Sweep(o.SpoolDir)
	return restore.New(o)
}

// restoreOptions returns the options of a restore, also for a cluster without members.
func (t *target) restoreOptions(ctx context.Context, f restoreFlags) (o restore.Options, _ error) {
	agentOptions, err := t.restoredAgents(&f)
	if err != nil {
		return o, err
	}
	repo, err := t.repository(ctx)
	if err != nil {
		return o, err
	}
	configured, deadlines, err := t.agents()
	if err != nil {
		return o, err
	}
	conn, err := t.connection(t.cluster.Connection)
	if err != nil {
		return o, err
	}
	members, err := t.memberHosts()
	if err != nil {
		return o, err
	}
	o = restore.Options{
		Cluster: t.cluster.Name, Members: members, Repository: repo, Owner: runOwner(), Elsewhere: f.elsewhere,

		At: f.at, From: f.from, Without: f.without, Fenced: f.fenced, ControlPlane: f.controlPlane,
		ReplaceHealthy: f.replaceHealthy, OtherCluster: f.otherCluster, DiscardWrites: f.discardWrites,
		WithoutHold: f.withoutHold, SetPassword: f.setPassword,
		DiscardBackups: f.discardBackups, Resume: f.resume, TakeOver: f.takeOver,
		TargetVersion: cmp.Or(f.targetVersion, string(t.cluster.TargetVersion)),

		Agents: configured, AgentOptions: agentOptions,
		AgentDeadline: cmp.Or(f.agentDeadline, longest(deadlines)),
		Commands:      applicationCommands(t.cluster, f.agentDeadline),

		Connect: t.dialTo,
		Credentials: restore.Credentials{Username: conn.Username, Password: conn.Password,
			CommonName: commonName(conn.TLS)},
		Predict: trial.Predict, Replay: embedded.Replay,
		Backup: func(ctx context.Context, run string) (string, error) {
			result, err := t.take(ctx, repo, takeFlags{run: run}, t.reporter)
			return result.ID, err
		},

		SpoolDir: string(t.cfg.SpoolDir), Command: t.command(), Etcdctl: etcdctl(t.cluster.Access), Version: t.build.Version,
		Progress: t.reporter, Log: t.log(),
	}
	if f.elsewhere == nil { // the pods in the data of a copy belong to the original
		o.Finder = t.podFinder()
	}
	if !f.yes && !f.plan {
		o.Askable = t.askable
	}
	if !f.yes {
		o.Confirm = t.confirm
	}
	if t.progress != nil {
		o.Progress = t.progress
	}
	return o, nil
}

// applicationCommands returns the configured commands. --agent-deadline also counts for the probes.
func applicationCommands(cl *config.Cluster, agentDeadline time.Duration) application.Commands {
	c := application.Commands{Hook: cl.AfterRestore.Hook(), Probes: cl.Probes()}
	for i, p := range c.Probes {
		c.Probes[i].Deadline = cmp.Or(agentDeadline, p.Deadline)
	}
	return c
}

// longest returns the longest of the agents' deadlines.
func longest(deadlines map[string]time.Duration) (limit time.Duration) {
	for _, d := range deadlines {
		limit = max(limit, d)
	}
	return limit
}

// runOwner identifies this process as the owner of a restore.
func runOwner() restore.Owner {
	o := local.Owner(rand.Text())
	o.User, o.Host = username(), hostname()
	return o
}

// command returns how a person calls this program with this configuration, or "" without a file.
func (t *target) command() string {
	if t.cfg.File == config.CommandLine {
		return ""
	}
	path := t.cfg.File
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return safetext.Command(os.Args[0], "-c", path)
}

// etcdctl returns how a person calls etcdctl for a cluster, without endpoints and password.
func etcdctl(a config.Access) string {
	words := []string{"etcdctl"}
	if a.TLS != nil {
		for _, f := range []struct{ flag, file string }{{"--cacert", string(a.TLS.CA)}, {"--cert", string(a.TLS.Cert)},
			{"--key", string(a.TLS.Key)}} {
			if f.file != "" {
				words = append(words, f.flag, f.file)
			}
		}
	}
	if a.Username != "" {
		words = append(words, "--user", a.Username)
	}
	return strings.Join(words, " ")
}

// commonName returns the common name of the client certificate, or "". etcd uses it as the user name of clients without
// one.
func commonName(c *tls.Config) string {
	if c == nil || c.GetClientCertificate == nil {
		return ""
	}
	cert, err := c.GetClientCertificate(&tls.CertificateRequestInfo{})
	if err != nil || len(cert.Certificate) == 0 {
		return ""
	}
	leaf, err := x509.ParseCertificate(cert.Certificate[0])
	if err != nil {
		return ""
	}
	return leaf.Subject.CommonName
}

// restorable reports whether the configuration has the cluster's members.
func (t *target) restorable() bool { return len(t.cluster.Members) > 0 }

func prefixes(keys []config.KeyPrefix) []string {
	all := make([]string, 0, len(keys))
	for _, k := range keys {
		all = append(all, string(k))
	}
	return all
}
