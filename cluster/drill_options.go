package cluster

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"runtime"
	"time"

	apiversion "go.etcd.io/etcd/api/v3/version"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster/exitcode"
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

// drillCommon returns the options that both kinds of drills have.
func (c *Cluster) drillCommon(ctx context.Context, r DrillRequest) (drills.Common, error) {
	repo, err := c.Repository(ctx)
	if err != nil {
		return drills.Common{}, err
	}
	digest, err := c.Config.Digest(c.Settings.Name)
	if err != nil {
		return drills.Common{}, err
	}
	o := c.Settings.Objectives
	how := "command"
	if r.ScheduledRun != "" {
		how = "schedule"
	}
	common := drills.Common{
		ID: r.ScheduledRun, Cluster: c.Settings.Name, Repository: repo,
		Asked: drills.Asked{RPO: time.Duration(o.RPO), RTO: time.Duration(o.RTO), DrillAge: time.Duration(o.DrillAge)},
		Settings: drills.Settings{SHA256: digest, Quota: int64(c.Settings.Thresholds.Quota),
			Members: "as configured", Program: "embedded"},
		By: drills.Starter{User: DescribeUser(), Host: Hostname(), How: how},
		Versions: drills.Versions{Requorum: c.Session.Version, Commit: c.Session.Commit, Etcd: apiversion.Version,
			Platform: runtime.GOOS + "/" + runtime.GOARCH},
		Advise: AdviceIn, Code: exitcode.Of, Log: c.Log(),
	}
	if !c.IsByFlags() { // flags name no hosts and clients, and must not replace the stored answer of a configuration
		common.Readiness = r.Checks.Readiness
	}
	if c.Settings.DrillSigning != "" {
		if common.Signer, err = drills.ReadSigner(string(c.Settings.DrillSigning)); err != nil {
			return common, fmt.Errorf("drill_signing_key_file of cluster %s: %w", c.Settings.Name, err)
		}
	}
	return common, nil
}

// drillOptions returns the options of a drill in a sandbox.
func (c *Cluster) drillOptions(ctx context.Context, r DrillRequest, stored func() *history.History) (drills.Options,
	error) {
	common, err := c.drillCommon(ctx, r)
	if err != nil {
		return drills.Options{}, err
	}
	conn, err := c.Connection(c.Settings.Connection)
	if err != nil {
		return drills.Options{}, err
	}
	servers := drills.SandboxOptions{
		Program: c.drillProgram(ctx, stored),
		Login: restore.Credentials{Username: conn.Username, Password: conn.Password,
			CommonName: CommonName(conn.TLS)},
	}
	if servers.Program != "" {
		if common.Versions.Etcd, err = drills.EtcdVersion(ctx, servers.Program); err != nil {
			return drills.Options{}, err
		}
		common.Settings.Program = servers.Program
	}
	o := drills.Options{
		Common: common, At: r.At, LostAt: r.LostAt,
		QuotaBytes: int64(c.Settings.Thresholds.Quota), Dir: string(c.Config.SpoolDir),
		Restore: restore.Options{
			Owner: RunOwner(), Predict: dbfile.PredictHash, Replay: embedded.Replay,
			Command:      cmp.Or(c.Command(), "requorum"),
			Version:      c.Session.Version,
			KeepPrefixes: Prefixes(c.Settings.KeepLeased),
		},
	}
	if err := drills.ConfigureSandbox(ctx, &o, servers); err != nil {
		return drills.Options{}, err
	}
	for _, m := range c.Settings.Members {
		o.Names = append(o.Names, m.Name)
	}
	if o.Agents, err = c.drillAgents(); err != nil {
		return o, err
	}
	if c.Settings.Capture > 0 {
		o.StoredUntil = r.Checks.StoredUntil
	}
	if len(conn.Endpoints) > 0 && !c.HasDefaultEndpoint {
		o.Quorum = func(ctx context.Context) decide.Quorum { return c.askQuorum(ctx) }
	}
	if r.Compare {
		if len(conn.Endpoints) == 0 {
			return o, message.Usage("--compare reads from the running cluster, and cluster %s has no endpoints in the "+
				"configuration", c.Settings.Name)
		}
		o.Compare = func(ctx context.Context, m catalog.Manifest) (drills.Comparison, error) {
			return drills.CompareWithCluster(ctx, conn, m)
		}
	}
	return o, nil
}

// askQuorum returns whether the real cluster has a quorum.
func (c *Cluster) askQuorum(ctx context.Context) decide.Quorum {
	client, err := c.Dial()
	if err != nil {
		return decide.QuorumUnknown
	}
	defer client.Close()

	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	return diagnosis.Ask(ctx, client, time.Now()).Serving()
}

// drillProgram returns the etcd for a sandbox: etcd_binary, else one on this machine with the minor version of the
// newest backup. "" means the built-in one.
func (c *Cluster) drillProgram(ctx context.Context, stored func() *history.History) string {
	installed, err := exec.LookPath("etcd")
	if c.Settings.EtcdBinary != "" || err != nil {
		return string(c.Settings.EtcdBinary)
	}
	newest, ok := stored().Latest() // the drill reports what it cannot read
	if !ok {
		return ""
	}
	m, err := stored().Backups.Manifest(ctx, newest)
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
func (c *Cluster) drillAgents() ([]drills.Rehearsed, error) {
	configured, _, err := c.Agents()
	if err != nil {
		return nil, err
	}
	expect := map[string][]string{} // by the agent's name
	for _, a := range c.Settings.Agents {
		expect[a.Kind()+" "+a.Name()] = a.ExpectedKeys()
	}
	var all []drills.Rehearsed
	for _, a := range configured {
		all = append(all, drills.Rehearsed{Configured: a, Expect: expect[a.Name], Elects: config.ElectionKeys(a.Kind)})
	}
	return all, nil
}

// liveOptions returns the options of a drill on the real members.
func (c *Cluster) liveOptions(ctx context.Context, request DrillRequest) (drills.LiveOptions, error) {
	common, err := c.drillCommon(ctx, request)
	if err != nil {
		return drills.LiveOptions{}, err
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return drills.LiveOptions{}, err
	}
	r, err := c.Restorer(ctx, RestoreRequest{Progress: request.Progress})
	if err != nil {
		return drills.LiveOptions{}, err
	}
	common.Progress = c.Reporter()
	common.Settings.Program = "as installed on the members"
	common.Versions.Etcd = cmp.Or(string(c.Settings.TargetVersion), "as found")
	return drills.LiveOptions{
		Common: common, Restorer: r, Probes: c.Settings.Probes(),
		Backup: func(ctx context.Context, progress restore.Progress) (catalog.Manifest, []string, error) {
			var stages backup.Progress = progress
			result, err := c.Take(ctx, repo, BackupRequest{Prove: true}, stages)
			return result.Manifest, result.Stores, err
		},
	}, nil
}

// ProbeDrills checks that drills can start their etcd and sign their reports.
func (c *Cluster) ProbeDrills(ctx context.Context) (problems []config.Problem) {
	add := func(key string, err error) {
		if err != nil {
			p := c.Config.At("clusters." + c.Settings.Name + "." + key)
			p.What = err.Error()
			problems = append(problems, p)
		}
	}
	if c.Settings.DrillSigning != "" {
		_, err := drills.ReadSigner(string(c.Settings.DrillSigning))
		add("drill_signing_key_file", err)
	}
	if c.Settings.EtcdBinary != "" {
		_, err := drills.EtcdVersion(ctx, string(c.Settings.EtcdBinary))
		add("etcd_binary", err)
	}
	return problems
}
