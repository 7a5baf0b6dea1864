package cluster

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
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// A preparedRun has all that package restore needs for a run that changes the members of the target.
type preparedRun struct {
	target   *Cluster
	restorer *restore.Restorer
	request  restore.Request // a rollback and a replacement take parts of it
}

// prepareRun prepares a run that is shown to the operator, and asks what the request does not answer.
func (c *Cluster) prepareRun(ctx context.Context, r RestoreRequest, op RestoreOperator) (*preparedRun, error) {
	r.Progress = op.Watch(c)
	if err := c.ValidateRestore(r); err != nil {
		return nil, err
	}
	q, err := c.restoreRequest(r)
	if err != nil {
		return nil, err
	}
	if !r.Yes {
		q.Confirm = op.Confirm
	}
	if !r.Yes && !r.Plan {
		q.Askable = op.CheckAskable
	}

	restorer, err := c.Restorer(ctx, r)
	if err != nil {
		return nil, err
	}
	return &preparedRun{target: c, restorer: restorer, request: q}, nil
}

// restoreRequest returns the flags as package restore takes them. It reads the files of --patroni-config.
func (c *Cluster) restoreRequest(f RestoreRequest) (restore.Request, error) {
	patroniConfig, err := f.readEmpty(&f)
	if err != nil {
		return restore.Request{}, err
	}

	q := restore.Request{
		At: f.At, From: f.From, ReplaceHealthy: f.ReplaceHealthy, OtherCluster: f.OtherCluster,
		DiscardBackups: f.DiscardBackups, Resume: f.Resume,
		Rebuild: restore.Rebuild{
			Answers: restore.Answers{
				Fenced: f.Fenced, KeepLeased: f.KeepLeased, DropLeased: f.DropLeased, PatroniSync: f.PatroniSync,
				OpenPaused: f.OpenPaused, AcceptUnverified: f.AcceptUnverified, SetPassword: f.SetPassword,
			},
			Without: f.Without, Gone: f.Gone, PatroniConfig: patroniConfig, ControlPlane: f.ControlPlane,
			TakeOver: f.TakeOver,
		},
	}
	if f.checksLaterWrites {
		q.CheckPlan = func(ctx context.Context, plan restore.Plan) error {
			return c.refuseLaterWrites(ctx, plan, f.RunRequest)
		}
	}
	return q, nil
}

// Restorer returns the Restorer of the cluster. See [Cluster.RestoreOptions] for what it reads of f.
func (c *Cluster) Restorer(ctx context.Context, f RestoreRequest) (*restore.Restorer, error) {
	if err := c.refuseWithoutMembers(); err != nil {
		return nil, err
	}
	o, err := c.RestoreOptions(ctx, f)
	if err != nil {
		return nil, err
	}
	dbfile.SweepTrials(o.SpoolDir)
	r, err := restore.New(o)
	if err == nil && !c.Session.AllowUnsigned { // the diagnosis has left unsigned backups out
		r.Handover = f.Handover
	}
	return r, err
}

// Diagnoser returns a Restorer for [restore.Restorer.Survey]. It leaves out agents whose files cannot be used.
func (c *Cluster) Diagnoser(ctx context.Context) (*restore.Restorer, error) {
	return c.Restorer(ctx, RestoreRequest{onlyDiagnoses: true})
}

// RestoreOptions returns what the operations of package restore share, also for a cluster without members. Of f it
// reads the original of a copy, the progress, and the flags that override settings.
func (c *Cluster) RestoreOptions(ctx context.Context, f RestoreRequest) (o restore.Options, _ error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return o, err
	}
	configured, deadlines, err := c.Agents()
	if err != nil && !f.onlyDiagnoses {
		return o, err
	}
	conn, err := c.Connection(c.Settings.Connection)
	if err != nil {
		return o, err
	}
	members, err := c.MemberHosts()
	if err != nil {
		return o, err
	}
	apiServers, err := c.Place(c.Settings.ControlPlaneMachines())
	if err != nil {
		return o, err
	}
	o = restore.Options{
		Cluster: c.Settings.Name, Members: members, Repository: repo, Owner: RunOwner(), Elsewhere: f.elsewhere,
		APIServers: apiServers, TargetVersion: cmp.Or(f.TargetVersion, string(c.Settings.TargetVersion)),

		Agents: configured, KeepPrefixes: Prefixes(c.Settings.KeepLeased), PatroniNodes: c.PatroniNodes(),
		AgentDeadline: cmp.Or(f.AgentDeadline, longest(deadlines)),
		Commands:      applicationCommands(c.Settings, f.AgentDeadline),

		Connect: c.DialTo,
		Credentials: restore.Credentials{Username: conn.Username, Password: conn.Password,
			CommonName: CommonName(conn.TLS)},
		Predict: dbfile.PredictHash, Replay: embedded.Replay,
		Backup: func(ctx context.Context, run string) (string, error) {
			result, err := c.Take(ctx, repo, BackupRequest{run: run}, c.Reporter())
			return result.ID, err
		},

		SpoolDir: string(c.Config.SpoolDir), Command: c.Command(), Etcdctl: etcdctl(c.Settings.Access),
		Version: c.Session.Version, Progress: c.Reporter(), Log: c.Log(),
	}
	if f.elsewhere == nil { // the pods in the data of a copy belong to the original
		o.Finder = c.PodFinder()
	}
	if f.Progress != nil {
		o.Progress = f.Progress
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
func RunOwner() hostapi.Owner {
	o := local.Owner(rand.Text())
	o.User, o.Host = DescribeUser(), Hostname()
	return o
}

// Command returns how a person calls this program with this configuration, or "" without a file.
func (c *Cluster) Command() string {
	if c.Config.File == config.CommandLine {
		return ""
	}
	path := c.Config.File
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
func (c *Cluster) Restorable() bool { return len(c.Settings.Members) > 0 }

// LacksHosts reports whether a restore of the cluster needs --data-dir.
func (c *Cluster) LacksHosts() bool { return !c.Restorable() && c.Settings.Distribution == "" }

// Prefixes returns configured prefixes as strings.
func Prefixes(keys []config.KeyPrefix) []string {
	all := make([]string, 0, len(keys))
	for _, k := range keys {
		all = append(all, string(k))
	}
	return all
}

// AdviceProgram returns how advice calls this program, or "" if its name is enough.
func (c *Cluster) AdviceProgram() string {
	if c.Session.CommandLine.ConfigFile() == "" {
		return ""
	}
	return c.Command()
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
