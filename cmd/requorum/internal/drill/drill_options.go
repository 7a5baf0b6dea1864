package drill

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"time"

	apiversion "go.etcd.io/etcd/api/v3/version"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/embedded"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// drillCommon returns the options that both kinds of drills have. how is "command" or "schedule".
func drillCommon(ctx context.Context, t *wiring.Target, how, id string) (drills.Common, error) {
	repo, err := t.Repository(ctx)
	if err != nil {
		return drills.Common{}, err
	}
	digest, err := t.Config.Digest(t.Settings.Name)
	if err != nil {
		return drills.Common{}, err
	}
	o := t.Settings.Objectives
	v := t.Build
	c := drills.Common{
		ID: id, Cluster: t.Settings.Name, Repository: repo,
		Asked: drills.Asked{RPO: time.Duration(o.RPO), RTO: time.Duration(o.RTO), DrillAge: time.Duration(o.DrillAge)},
		Settings: drills.Settings{SHA256: digest, Quota: int64(t.Settings.Thresholds.Quota),
			Members: "as configured", Program: "embedded"},
		By:       drills.Starter{User: cluster.DescribeUser(), Host: cluster.Hostname(), How: how},
		Versions: drills.Versions{Requorum: v.Version, Commit: v.Commit, Etcd: apiversion.Version, Platform: v.Target},
		Advise:   cli.AdviceIn, Code: func(err error) int { return cli.ExitCode(err, 0) }, Log: t.Log(),
	}
	switch {
	case t.IsByFlags(): // they name no hosts and clients, and must not replace the stored answer of a configuration
	case how == "schedule":
		c.Readiness = func(ctx context.Context) *diagnosis.Readiness { return check.ScheduledReadiness(ctx, t.Cluster) }
	default:
		c.Readiness = func(ctx context.Context) *diagnosis.Readiness { return check.Readiness(ctx, t.Cluster) }
	}
	if t.Settings.DrillSigning != "" {
		if c.Signer, err = drills.ReadSigner(string(t.Settings.DrillSigning)); err != nil {
			return c, fmt.Errorf("drill_signing_key_file of cluster %s: %w", t.Settings.Name, err)
		}
	}
	return c, nil
}

// drillOptions returns the options of a drill in a sandbox.
func drillOptions(ctx context.Context, t *wiring.Target, f drillFlags, how, id string) (drills.Options, error) {
	common, err := drillCommon(ctx, t, how, id)
	if err != nil {
		return drills.Options{}, err
	}
	conn, err := t.Connection(t.Settings.Connection)
	if err != nil {
		return drills.Options{}, err
	}
	servers := drills.SandboxOptions{
		Program: drillProgram(ctx, t, common.Repository),
		Login: restore.Credentials{Username: conn.Username, Password: conn.Password,
			CommonName: cluster.CommonName(conn.TLS)},
	}
	if servers.Program != "" {
		if common.Versions.Etcd, err = drills.EtcdVersion(ctx, servers.Program); err != nil {
			return drills.Options{}, err
		}
		common.Settings.Program = servers.Program
	}
	o := drills.Options{
		Common: common, At: f.at, QuotaBytes: int64(t.Settings.Thresholds.Quota), Dir: string(t.Config.SpoolDir),
		Restore: restore.Options{
			Owner: cluster.RunOwner(), Predict: dbfile.PredictHash, Replay: embedded.Replay,
			Command:      cmp.Or(t.Command(), "requorum"),
			Version:      t.Build.Version,
			AgentOptions: agents.Options{KeepPrefixes: cluster.Prefixes(t.Settings.KeepLeased)},
		},
	}
	if err := drills.ConfigureSandbox(ctx, &o, servers); err != nil {
		return drills.Options{}, err
	}
	for _, m := range t.Settings.Members {
		o.Names = append(o.Names, m.Name)
	}
	if o.Agents, err = drillAgents(t); err != nil {
		return o, err
	}
	if t.Settings.Capture > 0 {
		o.StoredUntil = check.TargetOf(t.Cluster).StoredUntil
	}
	if len(conn.Endpoints) > 0 && !t.HasDefaultEndpoint {
		o.Quorum = func(ctx context.Context) decide.Quorum { return askQuorum(ctx, t) }
	}
	if f.compare {
		if len(conn.Endpoints) == 0 {
			return o, message.Usage("--compare reads from the running cluster, and cluster %s has no endpoints in the "+
				"configuration", t.Settings.Name)
		}
		o.Compare = func(ctx context.Context, m catalog.Manifest) (drills.Comparison, error) {
			return drills.CompareWithCluster(ctx, conn, m)
		}
	}
	return o, nil
}

// askQuorum returns whether the real cluster has a quorum.
func askQuorum(ctx context.Context, t *wiring.Target) decide.Quorum {
	client, err := t.Dial()
	if err != nil {
		return decide.QuorumUnknown
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	return diagnosis.Ask(ctx, client, cli.Now()).Serving()
}

// drillProgram returns the etcd for a sandbox: etcd_binary, else one on this machine with the minor version of the
// newest backup. "" means the built-in one.
func drillProgram(ctx context.Context, t *wiring.Target, backups restore.Backups) string {
	installed, err := exec.LookPath("etcd")
	if t.Settings.EtcdBinary != "" || err != nil {
		return string(t.Settings.EtcdBinary)
	}
	newest, ok := history.Load(ctx, backups).Latest() // the drill reports what it cannot read
	if !ok {
		return ""
	}
	m, err := backups.Manifest(ctx, newest)
	if err != nil || m.Member == nil || m.Member.ServerVersion == "" {
		return ""
	}
	minor := apiversion.Cluster(m.Member.ServerVersion)
	has, err := drills.EtcdVersion(ctx, installed)
	if err != nil || apiversion.Cluster(has) != minor || apiversion.Cluster(apiversion.Version) == minor {
		return ""
	}
	return installed
}

// drillAgents returns the agents together with the keys that their programs register.
func drillAgents(t *wiring.Target) ([]drills.Rehearsed, error) {
	configured, _, err := t.Agents()
	if err != nil {
		return nil, err
	}
	expect := map[string][]string{} // by the agent's name
	for _, c := range t.Settings.Agents {
		expect[c.Kind()+" "+c.Name()] = c.ExpectedKeys()
	}
	var all []drills.Rehearsed
	for _, c := range configured {
		all = append(all, drills.Rehearsed{Configured: c, Expect: expect[c.Name], Elects: config.ElectionKeys(c.Kind)})
	}
	return all, nil
}

// liveOptions returns the options of a drill on the real members.
func liveOptions(ctx context.Context, t *wiring.Target, reporter restore.Progress) (drills.LiveOptions, error) {
	common, err := drillCommon(ctx, t, "command", "")
	if err != nil {
		return drills.LiveOptions{}, err
	}
	repo, err := t.Repository(ctx)
	if err != nil {
		return drills.LiveOptions{}, err
	}
	r, err := t.Restorer(ctx, t.Request(wiring.RestoreFlags{Yes: true, ReplaceHealthy: t.Settings.Name}))
	if err != nil {
		return drills.LiveOptions{}, err
	}
	common.Progress = reporter
	common.Settings.Program = "as installed on the members"
	common.Versions.Etcd = cmp.Or(string(t.Settings.TargetVersion), "as found")
	return drills.LiveOptions{
		Common: common, Restorer: r, Probes: t.Settings.Probes(),
		Backup: func(ctx context.Context, progress restore.Progress) (catalog.Manifest, []string, error) {
			var stages backup.Progress = progress
			result, err := t.Take(ctx, repo, cluster.TakeFlags{Prove: true}, stages)
			return result.Manifest, result.Stores, err
		},
	}, nil
}

// ProbeDrills checks that drills can start their etcd and sign their reports.
func ProbeDrills(ctx context.Context, t *wiring.Target) (problems []config.Problem) {
	add := func(key string, err error) {
		if err != nil {
			p := t.Config.At("clusters." + t.Settings.Name + "." + key)
			p.What = err.Error()
			problems = append(problems, p)
		}
	}
	if t.Settings.DrillSigning != "" {
		_, err := drills.ReadSigner(string(t.Settings.DrillSigning))
		add("drill_signing_key_file", err)
	}
	if t.Settings.EtcdBinary != "" {
		_, err := drills.EtcdVersion(ctx, string(t.Settings.EtcdBinary))
		add("etcd_binary", err)
	}
	return problems
}
