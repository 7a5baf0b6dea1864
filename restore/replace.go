package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/storage/catalog"
)

// Replace is the plan for the replacement of one member. All ids are 16 hex digits.
type Replace struct {
	Member    string   `json:"member"`
	ClusterID string   `json:"cluster_id"`
	OldID     string   `json:"old_id,omitempty"` // empty: the cluster knows no such member
	NewID     string   `json:"new_id,omitempty"` // once it was added
	Voters    []string `json:"voters"`           // that stay, by name
	Serving   []string `json:"serving"`          // those of them that serve
}

const (
	// membershipWait is how long a change of the membership is retried: after an election, a leader refuses it until it
	// has heard from all other members.
	membershipWait = 30 * time.Second
	membershipPoll = 250 * time.Millisecond
)

// planReplaceOnly is [Restorer.PlanReplace].
func (r *restoration) planReplaceOnly(ctx context.Context, name string) (Plan, error) {
	one, err := r.onlyMember(name)
	if err != nil {
		return Plan{}, err
	}
	if err := one.fleet.refuseUnfinished(ctx); err != nil {
		return Plan{}, err
	}
	return one.planner.planReplace(ctx, name)
}

// replaceMember is [Restorer.ReplaceMember].
func (r *restoration) replaceMember(ctx context.Context, name string) (Report, error) {
	begun := r.Now()
	one, err := r.onlyMember(name)
	if err != nil {
		return Report{}, err
	}
	last, err := one.fleet.latest(ctx)
	if err != nil {
		last = nil // the host is unreachable, which the checks report
	}
	if last != nil && !last.Ended {
		whose := r
		if last.Plan.Kind == PlanReplace {
			whose = one
		} else if last.Plan.Kind == PlanRestore {
			if err := r.refuseLeftBehind(ctx, last); err != nil {
				return Report{}, err
			}
		}
		ended, err := whose.endOutdated(ctx)
		if err != nil {
			return Report{}, err
		}
		last.Ended = ended
	}
	if last != nil && !last.Ended {
		if last.Plan.Kind != PlanReplace || last.Plan.Abandoned {
			return Report{}, one.unfinishedError(last)
		}
		if err := one.adopt(last.Plan); err != nil {
			return Report{}, err
		}
		if err := one.checkResumable(ctx, last.Plan); err != nil {
			return Report{}, err
		}
		x := &execution{parts: one.parts, plan: &last.Plan, begun: begun, resumed: true}
		return x.execute(ctx)
	}
	if r.Resume {
		return Report{}, fmt.Errorf("--resume: member %s of cluster %s has no unfinished run to continue",
			name, r.Cluster)
	}
	plan, err := one.planner.planReplace(ctx, name)
	if err != nil {
		return Report{}, err
	}
	x := &execution{parts: one.parts, plan: &plan, begun: begun}
	return x.confirm(ctx)
}

// checkResumable returns an error if the cluster has lost the quorum that an unfinished replacement needs.
func (r *restoration) checkResumable(ctx context.Context, plan Plan) error {
	// The others are asked first, because a member that has not joined yet accepts connections and does not respond.
	if c, err := r.Connect(clientURLs(except(r.Members, []string{plan.Replace.Member}))); err == nil {
		serving := servingEndpoints(c.Health(ctx))
		if _ = c.Close(); len(serving) > 0 { // it has only read
			return nil
		}
	}
	o, err := r.fleet.probeMembers(ctx, plan.Run, false)
	if err != nil || len(o.healthy) > 0 {
		return err
	}
	err = fmt.Errorf("run %s cannot continue, because cluster %s has no quorum: start the other members; if their data "+
		"is lost: %s", plan.Run, r.Cluster, r.commandLine("restore"))
	if !plan.isRemovalBegun() {
		err = fmt.Errorf("%w; to start the old %s again: %s", err, plan.Replace.Member, r.commandLine("rollback"))
	}
	return err
}

// onlyMember returns a restoration that touches one member.
func (r *restoration) onlyMember(name string) (*restoration, error) {
	if !slices.ContainsFunc(r.Members, func(m Placed) bool { return m.Name == name }) {
		return nil, fmt.Errorf("cluster %s has no member %s in its configuration", r.Cluster, name)
	}
	return r.on(name), nil
}

// planReplace plans the replacement, from the cluster and the member's host.
func (pl *planner) planReplace(ctx context.Context, name string) (Plan, error) {
	plan, err := pl.newPlan(PlanReplace)
	if err != nil {
		return plan, err
	}
	plan.Bump = 0
	plan.Replace = &Replace{Member: name}
	plan.Source = Source{Kind: "cluster", ID: pl.Cluster, Where: "the members that serve", Time: plan.Started}
	if err := pl.checkAskable(plan); err != nil {
		return plan, err
	}
	o, err := pl.fleet.probeMembers(ctx, "", true)
	if err != nil {
		return plan, err
	}
	if err := pl.fleet.refuseBusy(o, plan.Kind); err != nil {
		return plan, err
	}
	if len(o.healthy) == 0 {
		return plan, fmt.Errorf("cluster %s has no quorum: no member can be replaced, the cluster has to be "+
			"restored: %s",
			pl.Cluster, pl.commandLine("restore"))
	}
	clusterID, members, err := pl.fleet.loadMembership(ctx, o)
	if err != nil {
		return plan, err
	}
	plan.Replace.ClusterID = cluster.HexID(clusterID)
	checks := pl.checkReplacement(&plan, o, members)
	data, err := pl.checkData(ctx, o, members)
	if err != nil {
		return plan, err
	}
	checks = append(checks, data...)
	facts := decide.Facts{Cluster: decide.Cluster{Revision: o.servedRevision()}, Replacement: &decide.Replacement{
		Serves:  slices.ContainsFunc(members, func(m cluster.Member) bool { return pl.member(name).is(m) && o.serves(m.ID) }),
		Foreign: pl.fleet.describeForeignDisk(ctx, o, identity.Live("at the other members", clusterID, members)),
	}}
	if failedChecks(data) == nil { // else no flag would help
		facts.Replacement.Revision = pl.readReplaced(ctx, &plan, o)
	}
	size := int64(0)
	for _, s := range o.statuses {
		size = max(size, s.DBSize)
		if plan.TargetVersion == "" && slices.Contains(o.healthy, s.Endpoint) {
			plan.TargetVersion = s.Version
		}
		plan.TargetRevision = max(plan.TargetRevision, s.Revision)
	}
	plan.Source.Revision = plan.TargetRevision
	plan.Checks = slices.Concat(checks, pl.fleet.checkHosts(o), pl.fleet.checkSizes(o, size))
	request := pl.requestFor(decide.ReplaceMember)
	request.Member = name
	return plan, obstacles(plan.Checks, decide.Assess(facts, request))
}

// loadMembership returns the cluster's id and members. It also asks the members that are not configured for their
// status.
func (fl *fleet) loadMembership(ctx context.Context, o *observation) (uint64, []cluster.Member, error) {
	// The member itself may have restarted as a cluster of its own.
	ask := slices.DeleteFunc(slices.Clone(o.healthy), func(u string) bool { return u == fl.targets()[0].ClientURL })
	if len(ask) == 0 {
		ask = o.healthy
	}
	c, err := fl.Connect(ask)
	if err != nil {
		return 0, nil, fmt.Errorf("connect to cluster %s: %w", fl.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	id, members, err := c.CurrentMembers(ctx)
	if err == nil {
		err = fl.askUnlisted(ctx, o, members)
	}
	return id, members, err
}

// checkReplacement finds the member in the cluster, and checks that the others have a quorum without it.
func (pl *planner) checkReplacement(plan *Plan, o *observation, members []cluster.Member) (checks []Check) {
	target := pl.targets()[0]
	add := func(status CheckStatus, name, format string, args ...any) {
		checks = append(checks, Check{Name: name, Status: status, Detail: fmt.Sprintf(format, args...)})
	}
	rep := plan.Replace
	for _, m := range members {
		switch {
		case target.is(m):
			rep.OldID = cluster.HexID(m.ID)
		case m.IsLearner:
			add(CheckWarning, "learners", "member %s is a learner already: etcd allows one at a time unless "+
				"--max-learners says otherwise", labelOf(m))
		default:
			rep.Voters = append(rep.Voters, labelOf(m))
			if o.serves(m.ID) {
				rep.Serving = append(rep.Serving, labelOf(m))
			}
		}
	}
	quorum := len(rep.Voters)/2 + 1
	switch {
	case len(rep.Voters) == 0:
		add(CheckFailed, "quorum", "%s is the only member: a restore rebuilds it: %s", target.Name,
			pl.commandLine("restore"))
	case len(rep.Serving) < quorum:
		add(CheckFailed, "quorum", "without %s the cluster has %d voting members, of which %d serve (%s), and %d are "+
			"needed: bring one back first",
			target.Name, len(rep.Voters), len(rep.Serving), strings.Join(rep.Serving, ", "), quorum)
	default:
		add(CheckOK, "quorum", "without %s, %d of %d voting members serve, %d are needed; until the new one "+
			"has its vote %d more may be lost",
			target.Name, len(rep.Serving), len(rep.Voters), quorum, len(rep.Serving)-quorum)
		checks = append(checks, pl.fleet.checkAdditionRule(target.Member, o, members))
	}
	if rep.OldID == "" {
		add(CheckWarning, "member", "the cluster has no member %s, and none with its peer URL %s: one is added",
			target.Name,
			target.PeerURL)
	}
	return checks
}

// is reports whether a member of the cluster is the configured one.
func (m Member) is(c cluster.Member) bool {
	return c.Name == m.Name || slices.Contains(c.PeerURLs, m.PeerURL)
}

func memberOf(members []cluster.Member, id uint64) cluster.Member {
	for _, m := range members {
		if m.ID == id {
			return m
		}
	}
	return cluster.Member{}
}

func labelOf(m cluster.Member) string {
	if m.Name != "" {
		return m.Name
	}
	return cluster.HexID(m.ID)
}

// A replacer takes the steps that replace one member.
type replacer struct{ *execution }

// connectOthers connects to all members except the replaced one.
func (x replacer) connectOthers() (*cluster.Client, error) {
	var rest []Placed
	for _, m := range x.Members {
		if m.Name != x.plan.Replace.Member {
			rest = append(rest, m)
		}
	}
	c, err := x.Connect(clientURLs(rest))
	if err != nil {
		return nil, fmt.Errorf("connect to the other members of cluster %s: %w", x.Cluster, err)
	}
	return c, nil
}

// changeMembership calls f, which changes the membership, until it succeeds: a leader can refuse changes for a while.
func (x replacer) changeMembership(ctx context.Context, f func(ctx context.Context, c *cluster.Client,
	members []cluster.Member) error) error {
	c, err := x.connectOthers()
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	defer x.announce("waiting for cluster %s to accept a change of its members", x.Cluster)()
	deadline := time.NewTimer(membershipWait)
	defer deadline.Stop()
	for {
		id, members, err := c.CurrentMembers(ctx)
		if err == nil && cluster.HexID(id) != x.plan.Replace.ClusterID {
			return fmt.Errorf("the members that answer are of cluster %s, the plan is of %s: somebody rebuilt "+
				"the cluster meanwhile", cluster.HexID(id), x.plan.Replace.ClusterID)
		}
		if err == nil {
			err = f(ctx, c, members)
		}
		var host *HostError
		if err == nil || errors.As(err, &host) || errors.Is(err, cluster.ErrAuth) {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-deadline.C:
			return err
		case <-time.After(membershipPoll):
		}
	}
}

// removeMember removes the old member from the cluster, unless an earlier attempt has.
func (x replacer) removeMember(ctx context.Context) (string, error) {
	rep := x.plan.Replace
	if rep.OldID == "" {
		return "the cluster knows no such member", nil
	}
	step := x.plan.step(StepRemove)
	tried := step.Begun.Before(x.begun)
	if tried && x.isRemoved(ctx) {
		return "member id " + rep.OldID, nil
	}
	if err := x.awaitAddition(ctx); err != nil {
		if !tried {
			step.Begun = time.Time{}
		}
		return "", err
	}
	if err := x.savePlan(ctx); err != nil { // that it has begun: from now on it cannot be undone
		return "", err
	}
	err := x.changeMembership(ctx, func(ctx context.Context, c *cluster.Client, members []cluster.Member) error {
		for _, m := range members {
			if cluster.HexID(m.ID) == rep.OldID {
				return c.RemoveMember(ctx, m.ID)
			}
		}
		return nil
	})
	if err != nil {
		return "", fmt.Errorf("remove member %s (%s): %w", rep.Member, rep.OldID, err)
	}
	return "member id " + rep.OldID, nil
}

// isRemoved reports whether the other members answer that the old member is not in the cluster. It does not ask the
// member itself, whose etcd may accept connections and not respond until it has joined.
func (x replacer) isRemoved(ctx context.Context) bool {
	c, err := x.connectOthers()
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }() // only reads
	id, members, err := c.CurrentMembers(ctx)
	return err == nil && cluster.HexID(id) == x.plan.Replace.ClusterID &&
		!slices.ContainsFunc(members, func(m cluster.Member) bool { return cluster.HexID(m.ID) == x.plan.Replace.OldID })
}

// addLearner adds the new member. If an earlier attempt has added it, addLearner finds it by its peer URL.
func (x replacer) addLearner(ctx context.Context) (string, error) {
	rep, target := x.plan.Replace, x.targets()[0]
	err := x.changeMembership(ctx, func(ctx context.Context, c *cluster.Client, members []cluster.Member) error {
		for _, m := range members {
			if slices.Contains(m.PeerURLs, target.PeerURL) {
				rep.NewID = cluster.HexID(m.ID)
				return nil
			}
		}
		if x.states == nil {
			if err := x.refresh(ctx); err != nil {
				return err
			}
		}
		if s := x.states[target.Name]; s.Place != PlaceOld {
			return &HostError{Code: HostChanged, Member: target.Name,
				What: fmt.Sprintf("somebody removed the new member (%s) from the cluster; its identity is "+
					"already in %s", rep.NewID,
					s.DataDir),
				Advice: "stop its etcd, move that dir away and " + s.Before + " back, remove " +
					strings.TrimSuffix(s.Marker, "inhibited") + " and plan anew"}
		}
		id, err := c.AddLearner(ctx, []string{target.PeerURL})
		if err == nil {
			rep.NewID = cluster.HexID(id)
		}
		return err
	})
	if err != nil {
		// A run of an earlier version may have removed the old member without this check.
		return "", errors.Join(fmt.Errorf("add %s at %s as a learner: %w", rep.Member, target.PeerURL, err),
			x.checkAddition(ctx))
	}
	return "member id " + rep.NewID, nil
}

// stageIdentity stages the new member beside the old data dir.
func (x replacer) stageIdentity(ctx context.Context) error {
	rep, target := x.plan.Replace, x.targets()[0]
	if x.states == nil {
		if err := x.refresh(ctx); err != nil {
			return err
		}
	}
	if x.states[target.Name].Place != PlaceOld {
		return nil
	}
	return target.On.Stage(ctx, StageRequest{Member: target.Member, Run: x.plan.Run, Owner: x.Owner,
		Checksum: rep.ClusterID + "-" + rep.NewID,
		Join:     &Join{ClusterID: rep.ClusterID, MemberID: rep.NewID}}, strings.NewReader(""))
}

// describeReplacement writes what a plan does that replaces one member.
func (p Plan) describeReplacement(line lineWriter) {
	old := "none in the cluster"
	if p.Replace.OldID != "" {
		old = "member id " + p.Replace.OldID
	}
	for _, m := range p.Members {
		line("member", "%s on %s: %s, %s", m.Name, m.Host, m.DataDir, old)
	}
	line("cluster", "%s, revision %d; %s stay, of which serve: %s", p.Replace.ClusterID, p.Source.Revision,
		catalog.Count(len(p.Replace.Voters), "voting member"), strings.Join(p.Replace.Serving, ", "))
	for _, c := range p.Checks {
		line(string(c.Status), "%s", c)
	}
}

// isRemovalBegun reports whether a replacement has begun to remove the old member: etcd never readmits it.
func (p *Plan) isRemovalBegun() bool {
	s := p.step(StepRemove)
	return s != nil && !s.Begun.IsZero()
}

// refuseReplaced refuses to roll back a replacement that has removed the old member.
func (r *restoration) refuseReplaced(plan Plan, ended bool) error {
	switch {
	case ended:
		return fmt.Errorf("the last run, %s, replaced member %s, which cannot be rolled back: the cluster has "+
			"forgotten the old one; for an earlier restore name its run: %s",
			plan.Run, plan.Replace.Member, r.commandLine("runs"))
	case plan.isRemovalBegun():
		return fmt.Errorf("run %s has begun to remove the old member %s from the cluster, which never lets it "+
			"back in: continue with %q",
			plan.Run, plan.Replace.Member, r.replaceCommand(plan.Replace.Member))
	}
	return nil
}
