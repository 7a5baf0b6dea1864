package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/health"
	"github.com/requorum/requorum/internal/problem"
	"github.com/requorum/requorum/internal/unproven"
	"github.com/requorum/requorum/storage/catalog"
)

// The exit codes of check, for monitoring systems.
const (
	checkOK       = 0
	checkWarning  = 1
	checkCritical = 2
	checkUnknown  = 3
)

// checkResult is the JSON contract of check.
type checkResult struct {
	Cluster    string           `json:"cluster"`
	OK         bool             `json:"ok"`
	Serving    health.Serving   `json:"serving"` // whether the cluster has a quorum: yes, no, unknown
	Members    []checkedMember  `json:"members"`
	Agents     []agents.Verdict `json:"agents"`
	LastBackup *checkedBackup   `json:"last_backup"`
	Problems   []checkedProblem `json:"problems"`

	found   []health.Finding
	command string // that runs requorum with this configuration, for advice; "" for requorum alone
	unread  bool   // not every store could be listed, and the others have no backup
}

type checkedMember struct {
	Name     string `json:"name"`
	Endpoint string `json:"endpoint"`
	Healthy  bool   `json:"healthy"`
	Leader   bool   `json:"leader"`
	Learner  bool   `json:"learner"`
	Version  string `json:"version"`
	Revision int64  `json:"revision"`
	DBBytes  int64  `json:"db_bytes"`
	Error    string `json:"error,omitempty"`
}

type checkedBackup struct {
	ID         string  `json:"id"`
	AgeSeconds float64 `json:"age_seconds"`
}

type checkedProblem struct {
	Severity string `json:"severity"`
	Name     string `json:"name"` // see docs/alerts.md
	What     string `json:"what"`
	Advice   string `json:"advice,omitempty"`
}

func newCheckCommand(a *app) *cobra.Command {
	var wait time.Duration
	cmd := &cobra.Command{
		Use:        "check CLUSTER",
		SuggestFor: []string{"status", "health", "doctor"},
		Short:      "Members, agents, age of backups, against the objectives",
		Long: `For people and for monitoring systems. It only reads, and writes a summary line first. The exit code is
0 ok, 1 warning, 2 critical, 3 unknown.`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return a.check(cmd.Context(), args, wait) },
	}
	cmd.Flags().DurationVar(&wait, "wait", 30*time.Second,
		"how long to watch agents until they are seen renewing their leases, which most do every third of the TTL; 0 "+
			"leaves them out")
	return cmd
}

func (a *app) check(ctx context.Context, args []string, wait time.Duration) error {
	name := ""
	if len(args) == 1 {
		name = args[0]
	}
	t, err := a.target(name)
	if err != nil {
		return err
	}
	if wait < 0 {
		return usage("--wait %s: it cannot be negative", wait)
	}
	c, err := t.runChecks(ctx, wait)
	if err != nil {
		return err
	}
	if a.json() {
		if err := a.printJSON(c); err != nil {
			return err
		}
	} else {
		a.showCheck(c)
	}
	if code := c.code(); code != checkOK {
		return codeError{code}
	}
	return nil
}

// runChecks checks members, backups and agents. The only error is that of ctx.
func (t *target) runChecks(ctx context.Context, wait time.Duration) (*checkResult, error) {
	c := &checkResult{Cluster: t.cluster.Name, Serving: health.ServingUnknown, Members: []checkedMember{},
		Agents: []agents.Verdict{}, Problems: []checkedProblem{}}
	if t.configFile != "" {
		c.command = t.command()
	}
	serving := t.checkMembers(ctx, c)
	t.checkBackups(ctx, c)
	switch {
	case wait <= 0 || len(t.cluster.Agents) == 0:
	case serving:
		t.checkAgents(ctx, c, wait)
	default:
		c.add(health.NewFinding(problem.Unknown, health.Agents,
			"agents: they cannot be judged while no member is healthy",
			""))
	}
	c.finish()
	return c, context.Cause(ctx)
}

func (c *checkResult) add(problems ...health.Finding) { c.found = append(c.found, problems...) }

// finish sets Problems and OK from all found problems, the worst first.
func (c *checkResult) finish() {
	slices.SortStableFunc(c.found, func(a, b health.Finding) int { return b.Severity.Rank() - a.Severity.Rank() })
	for _, p := range c.found {
		advice := p.Advice
		complete := strings.Contains(advice, c.command) || strings.Contains(advice, "requorum -c ")
		if c.command != "" && !complete { // it must work as it is printed
			advice = strings.ReplaceAll(advice, "requorum ", c.command+" ")
		}
		c.Problems = append(c.Problems, checkedProblem{Severity: string(p.Severity), Name: p.Name, What: p.What,
			Advice: advice})
	}
	c.OK = c.code() == checkOK
}

// code returns the exit code.
func (c *checkResult) code() int {
	switch health.Worst(c.found) {
	case problem.Warning:
		return checkWarning
	case problem.Critical:
		return checkCritical
	case problem.Unknown:
		return checkUnknown
	}
	return checkOK
}

// thresholds returns the configured thresholds.
func (t *target) thresholds() health.Thresholds {
	h := t.cluster.Thresholds
	return health.Thresholds{
		Margin: h.QuorumMargin, DatabaseWarning: h.DatabaseWarning.Share(),
		DatabaseCritical: h.DatabaseCritical.Share(),
		Quota:            int64(h.Quota),
		Fragmentation:    h.Fragmentation.Share(), Lag: h.Lag, ClockSkew: time.Duration(h.ClockSkew),
		CertificateWarning:  time.Duration(h.CertificateWarning),
		CertificateCritical: time.Duration(h.CertificateCritical),
		LeaderChanges:       h.LeaderChanges, Streak: h.Observations,
	}
}

// objectives returns the configured objectives for stored backups.
func (t *target) objectives() health.Objectives {
	return health.Objectives{
		RPO: time.Duration(t.cluster.Objectives.RPO), DrillAge: time.Duration(t.cluster.Objectives.DrillAge),
		VerificationAge: time.Duration(t.cluster.Thresholds.VerificationAge),
	}
}

func (t *target) checkBackups(ctx context.Context, c *checkResult) {
	repo, err := t.repository(ctx)
	if err != nil {
		c.unread = true
		c.add(health.Failure(problem.Unknown, health.Stores, "backups", err))
		return
	}
	var s health.Stored
	s.Snapshots, s.SnapshotsErr = repo.Marked(ctx)
	s.Holds, s.HoldsErr = repo.Holds(ctx)
	lines, _ := repo.Lines(ctx) // an unreachable store is reported with the backups
	unconfirmed := unconfirmedLines(c.Cluster, lines)
	c.add(unconfirmed...)
	if slices.ContainsFunc(c.Members, func(m checkedMember) bool { return m.Error == "" }) {
		c.add(t.clusterProblems(ctx, repo, len(unconfirmed) > 0)...)
	}
	restores, err := repo.Restores(ctx)
	s.Verdicts, s.VerdictsErr = unproven.Verdicts(restores, s.Snapshots), err
	if t.cluster.Objectives.DrillAge > 0 {
		var last *drills.Past
		if last, s.LastDrillErr = new(drills.Memory).Last(ctx, repo); last != nil {
			s.LastDrill = last.Started
		}
	}
	now := time.Now()
	if newest, ok := s.Newest(); ok {
		c.LastBackup = &checkedBackup{ID: newest.ID, AgeSeconds: now.Sub(newest.Time).Seconds()}
	}
	c.unread = c.LastBackup == nil && s.SnapshotsErr != nil
	c.add(s.Judge(c.Cluster, now, t.objectives())...)
	if len(s.Holds) > 0 {
		c.found = health.DuringRestore(c.found, s.Holds[0])
	}
}

// checkAgents judges the agents like the proof after a restore, but accepts every registration that is renewed.
func (t *target) checkAgents(ctx context.Context, c *checkResult, wait time.Duration) {
	configured, _, err := t.agents()
	if err != nil {
		c.add(health.Failure(problem.Unknown, health.Agents, "agents", err))
		return
	}
	client, err := t.dial()
	if err != nil {
		c.add(health.Failure(problem.Unknown, health.Agents, "agents", err))
		return
	}
	defer client.Close()
	look, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	var mu sync.Mutex
	var unread error
	keys := func(prefix string) iter.Seq[*mvccpb.KeyValue] { // with the addresses of agents
		found, err := client.Get(look, prefix)
		mu.Lock()
		defer mu.Unlock()
		unread = errors.Join(unread, err)
		return slices.Values(found)
	}
	bases, err := agents.Gate(look, configured, keys, nil)
	if err = errors.Join(err, unread); err != nil {
		c.add(health.Failure(problem.Unknown, health.Agents, "agents", err))
		return
	}
	for _, w := range warnKeyless(look, client, configured) {
		c.add(health.NewFinding(problem.Warning, health.Agents, w, ""))
	}
	verdicts, err := agents.Verify(look, configured, bases, agents.Restored{HealthyAt: time.Now(), Live: client})
	if err != nil {
		c.add(health.Failure(problem.Unknown, health.Agents, "agents", err))
		return
	}
	c.Agents = verdicts
	for _, v := range verdicts {
		if v.Unfinished != "" {
			repo, _ := t.repository(ctx) // checkBackups reports the error
			v.Next = t.releaseCommand(ctx, repo)
		}
		if !v.OK {
			c.add(health.NewFinding(problem.Critical, health.Agents,
				unproven.DescribeVerdict(v),
				cmp.Or(v.Next, "look at the agents themselves; etcd may be healthy without them")).About(v.Name))
		}
	}
}

// membersHealthy returns how many voting members are healthy, and how many learners there are.
func membersHealthy(all []checkedMember, serving health.Serving) string {
	voters, healthy, learners, silent := 0, 0, 0, 0
	for _, m := range all {
		switch {
		case m.Learner && m.Version != "": // it answered; no learner can answer the read that shows a healthy member
			learners++
		case m.Learner:
			silent++
		case m.Healthy:
			voters++
			healthy++
		default:
			voters++
		}
	}
	if healthy == 0 && serving != health.ServingNo {
		return fmt.Sprintf("health of %s unknown", catalog.Count(len(all), "member"))
	}
	text := fmt.Sprintf("%d of %d members healthy", healthy, voters)
	if learners > 0 {
		text += ", and " + catalog.Count(learners, "learner")
	}
	if silent > 0 {
		text += ", and " + catalog.Count(silent, "learner") + " without an answer"
	}
	return text
}

func (a *app) showCheck(c *checkResult) {
	members := membersHealthy(c.Members, c.Serving)
	last := "no backup"
	if c.unread {
		last = "last backup not known"
	}
	if c.LastBackup != nil {
		last = fmt.Sprintf("last backup %s old", ageOf(time.Now(),
			time.Now().Add(-time.Duration(c.LastBackup.AgeSeconds*float64(time.Second)))))
	}
	word := map[int]string{checkOK: "OK", checkWarning: "WARNING", checkCritical: "CRITICAL",
		checkUnknown: "UNKNOWN"}[c.code()]
	fmt.Fprintf(a.out, "%s: %s: %s, %s, %s\n", word, c.Cluster, members, last,
		catalog.Count(len(c.Problems), "problem"))
	for i, p := range c.Problems {
		fmt.Fprintf(a.out, "%s: %s\n", p.Severity, p.What)
		// once for all that it is about
		if p.Advice != "" && (i+1 == len(c.Problems) || c.Problems[i+1].Advice != p.Advice) {
			fmt.Fprintf(a.out, "  try: %s\n", p.Advice)
		}
	}
	for _, m := range c.Members {
		role := ""
		switch {
		case m.Leader:
			role = ", leader"
		case m.Learner:
			role = ", learner"
		}
		if m.Error == "" {
			fmt.Fprintf(a.out, "member %s at %s: etcd %s, revision %d, %s%s\n", m.Name, m.Endpoint,
				m.Version, m.Revision,
				catalog.Size(m.DBBytes), role)
		}
	}
	for _, v := range c.Agents {
		fmt.Fprintf(a.out, "agent %s: %s\n", v.Name, v.Verdict)
		for _, check := range v.Checks {
			ok := "ok"
			if !check.OK {
				ok = "NO"
			}
			fmt.Fprintf(a.out, "  %s %s: %s\n", ok, check.Name, check.Detail)
		}
	}
}
