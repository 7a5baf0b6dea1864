package check

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// checkMembers surveys the cluster. It reports whether any member is healthy.
func (t Target) checkMembers(ctx context.Context, r *Result) (serving bool) {
	depth := hostsInOutage
	if t.Repair != nil {
		depth = hostsAlways
	}
	if err := t.survey(ctx, r, depth); err != nil {
		r.addUnusableLogin(err)
		return false
	}
	if ctx.Err() != nil {
		r.Survey = diagnosis.Survey{}
		return false
	}

	o := &r.Survey
	if t.Restorer == nil && !o.Answered() {
		o.Recall(t.countStoredVoters(ctx, r))
	}
	r.Members, r.Serving, r.Facts.Kubernetes = append(r.Members, listMembers(*o)...), o.Serving(), t.Kubernetes
	if n := o.Unaskable(); n > 0 {
		r.addUnseen(fmt.Sprintf("%d of %d voting members", n, o.Voters), ", which listen only on their own machines")
	}
	return o.Healthy > 0
}

// hasLostMember reports whether a member that the check has found healthy no longer is.
func (t Target) hasLostMember(ctx context.Context, r *Result) bool {
	client, err := t.including(r).Connect(nil)
	if err != nil {
		return true
	}
	defer client.Close()

	healthy := slices.DeleteFunc(slices.Clone(r.Survey.Statuses), func(s etcd.MemberStatus) bool {
		return !slices.ContainsFunc(r.Members, func(m Member) bool { return m.Endpoint == s.Endpoint && m.Healthy })
	})
	hasFailed := func(h etcd.MemberHealth) bool { return !h.OK }
	return slices.ContainsFunc(client.Only(healthy).Health(ctx), hasFailed) && ctx.Err() == nil
}

// including returns a target whose clients also reach the members that the check has discovered.
func (t Target) including(r *Result) Target {
	connect := t.Connect
	t.Connect = func(endpoints []string) (*etcd.Client, error) {
		client, err := connect(endpoints)
		if err == nil && endpoints == nil {
			client.Include(r.Survey.Statuses)
		}
		return client, err
	}
	return t
}

func listMembers(o diagnosis.Survey) (members []Member) {
	for _, m := range o.Distinct() {
		members = append(members, Member{Name: m.Name, Endpoint: m.Endpoint, Healthy: m.Healthy, Leader: m.Leader,
			Learner: m.Learner, Version: m.Version, Revision: m.Revision, DBBytes: m.DBBytes, Error: m.Error})
	}
	return members
}

// addUnusableLogin adds that no member can be asked, because of a file of the login.
func (r *Result) addUnusableLogin(err error) {
	failure := diagnosis.FailureOf(err)
	failure.IsRefusal = true
	r.Facts.Members = []diagnosis.Member{{Name: "the members", Failure: failure}}

	expired, isExpired := errors.AsType[*setting.ExpiredError](err)
	if !isExpired {
		r.add(findingOfError(message.UnknownSeverity, ProblemAccess, "members", err))
		return
	}

	failure.What, failure.Advice = expired.What, "renew it"
	cause := diagnosis.Find(r.Facts).Causes[0]
	r.add(NewFinding(message.Critical, ProblemCertificate, cause.What, "").Offering(cause.Choices()...))
}

// countStoredVoters returns the number of voters in the newest backup, or 0 if that cannot be read. Those without an
// endpoint may still serve.
func (t Target) countStoredVoters(ctx context.Context, r *Result) (voters int) {
	if _, err := t.load(ctx, r); err != nil {
		return 0
	}
	manifest, _ := r.History.LatestManifest(ctx) // checkBackups reports what cannot be read
	for _, m := range manifest.Members {
		if !m.Learner {
			voters++
		}
	}
	return voters
}
