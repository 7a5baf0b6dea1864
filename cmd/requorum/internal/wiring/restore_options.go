package wiring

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

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/local"
)

// Restorer returns the restore that the configuration and the flags describe.
func (t *Target) Restorer(ctx context.Context, f RestoreFlags) (*restore.Restorer, error) {
	if err := t.ValidateRestore(f); err != nil {
		return nil, err
	}
	o, err := t.restoreOptions(ctx, f)
	if err != nil {
		return nil, err
	}
	dbfile.SweepTrials(o.SpoolDir)
	r, err := restore.New(o)
	if err == nil && !t.AllowUnsigned { // the diagnosis has left unsigned backups out
		r.Handover = t.Handover
	}
	return r, err
}

// Diagnoser returns a restore that only reads the disks. gone are the members whose machines stay off.
func (t *Target) Diagnoser(ctx context.Context, gone []string) (*restore.Restorer, error) {
	return t.Restorer(ctx, RestoreFlags{Without: gone, Fenced: gone, onlyDiagnoses: true})
}

// restoreOptions returns the options of a restore, also for a cluster without members.
func (t *Target) restoreOptions(ctx context.Context, f RestoreFlags) (o restore.Options, _ error) {
	agentOptions, err := t.RestoredAgents(&f)
	if err != nil {
		return o, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return o, err
	}
	configured, deadlines, err := t.Agents()
	if err != nil && !f.onlyDiagnoses {
		return o, err
	}
	conn, err := t.Connection(t.Cluster.Connection)
	if err != nil {
		return o, err
	}
	members, err := t.MemberHosts()
	if err != nil {
		return o, err
	}
	apiServers, err := t.Place(t.Cluster.ControlPlaneMachines())
	if err != nil {
		return o, err
	}
	o = restore.Options{
		Cluster: t.Cluster.Name, Members: members, Repository: repo, Owner: RunOwner(), Elsewhere: f.elsewhere,

		At: f.At, From: f.From, Without: f.Without, Fenced: f.Fenced, ControlPlane: f.ControlPlane, APIServers: apiServers,
		ReplaceHealthy: f.ReplaceHealthy, OtherCluster: f.OtherCluster, DiscardWrites: f.DiscardWrites,
		WithoutHold: f.WithoutHold, SetPassword: f.SetPassword,
		DiscardBackups: f.discardBackups, Resume: f.Resume, TakeOver: f.TakeOver,
		TargetVersion: cmp.Or(f.targetVersion, string(t.Cluster.TargetVersion)),

		Agents: configured, AgentOptions: agentOptions,
		AgentDeadline: cmp.Or(f.agentDeadline, longest(deadlines)),
		Commands:      applicationCommands(t.Cluster, f.agentDeadline),

		Connect: t.DialTo,
		Credentials: restore.Credentials{Username: conn.Username, Password: conn.Password,
			CommonName: CommonName(conn.TLS)},
		Predict: dbfile.PredictHash, Replay: embedded.Replay,
		Backup: func(ctx context.Context, run string) (string, error) {
			result, err := t.Take(ctx, repo, TakeFlags{run: run}, t.Reporter)
			return result.ID, err
		},

		SpoolDir: string(t.Config.SpoolDir), Command: t.Command(), Etcdctl: etcdctl(t.Cluster.Access),
		Version: t.Build.Version, Progress: t.Reporter, Log: t.Log(),
	}
	if f.elsewhere == nil { // the pods in the data of a copy belong to the original
		o.Finder = t.PodFinder()
	}
	if f.ChecksLaterWrites {
		o.CheckPlan = func(ctx context.Context, plan restore.Plan) error { return refuseLaterWrites(ctx, t, plan) }
	}
	if !f.Yes && !f.Plan {
		o.Askable = t.askable
	}
	if !f.Yes {
		o.Confirm = t.confirm
	}
	if t.Progress != nil {
		o.Progress = t.Progress
	}
	return o, nil
}

// applicationCommands returns the configured commands. --agent-deadline also counts for the probes.
func applicationCommands(cl *config.Cluster, agentDeadline time.Duration) agents.Commands {
	c := agents.Commands{Hook: cl.AfterRestore.Hook(), Probes: cl.Probes()}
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

// RunOwner identifies this process as the owner of a restore.
func RunOwner() restore.Owner {
	o := local.Owner(rand.Text())
	o.User, o.Host = Operator(), Hostname()
	return o
}

// Command returns how a person calls this program with this configuration, or "" without a file.
func (t *Target) Command() string {
	if t.Config.File == config.CommandLine {
		return ""
	}
	path := t.Config.File
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	return message.QuoteCommand(os.Args[0], "-c", path)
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

// CommonName returns the common name of the client certificate, or "". etcd uses it as the user name of clients without
// one.
func CommonName(c *tls.Config) string {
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

// Restorable reports whether the configuration has the cluster's members.
func (t *Target) Restorable() bool { return len(t.Cluster.Members) > 0 }

// LacksHosts reports whether a restore of the cluster needs --data-dir.
func LacksHosts(t *Target) bool { return !t.Restorable() && t.Cluster.Distribution == "" }

// Prefixes returns configured prefixes as strings.
func Prefixes(keys []config.KeyPrefix) []string {
	all := make([]string, 0, len(keys))
	for _, k := range keys {
		all = append(all, string(k))
	}
	return all
}
