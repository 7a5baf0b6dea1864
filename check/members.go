package check

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage/catalog"
)

// gatherRound sets the round of a check. It reports whether any member is healthy.
func (t Target) gatherRound(ctx context.Context, r *Result) (serving bool) {
	ob := &Observer{target: t, stores: r, depth: hostsInOutage}
	if t.Repair != nil {
		ob.depth = hostsAlways
	}
	var unusable error
	if t.HasNoEndpoints {
		r.addUnseen("etcd itself", ", because the configuration has no endpoints")
	} else if newest, isElsewhere := t.findElsewhere(ctx, r); isElsewhere {
		r.addUnasked(newest)
	} else if ob.client, unusable = t.Connect(nil); unusable == nil {
		defer ob.client.Close()
	}

	round, err := ob.Gather(ctx)
	if err != nil { // Run returns it
		return false
	}
	r.round, r.Survey, r.Facts = round, round.Survey, round.Facts
	if round.IsInMaintenance() {
		r.MaintenanceUntil = round.Maintenance.UTC()
	}
	if unusable != nil {
		r.addUnusableLogin(unusable)
	}

	o := r.Survey
	if len(o.Members) > 0 {
		r.Members, r.Serving = append(r.Members, listMembers(o)...), o.Serving()
	}
	if n := o.Unaskable(); n > 0 {
		r.addUnseen(fmt.Sprintf("%d of %d voting members", n, o.Voters), ", which listen only on their own machines")
	}
	return o.Healthy > 0
}

// findElsewhere reports whether no one has named the endpoint, nothing listens there, and the newest backup shows
// nothing of this machine. Then the closed port proves no outage, and newest is the manifest of that backup.
func (t Target) findElsewhere(ctx context.Context, r *Result) (newest catalog.Manifest, isElsewhere bool) {
	if !t.HasDefaultEndpoint || t.Repair != nil {
		return newest, false
	}
	if _, err := t.load(ctx, r); err != nil {
		return newest, false
	}
	newest, err := r.History.LatestManifest(ctx)
	if err != nil || mayRunHere(newest) {
		return newest, false
	}

	client, err := t.Connect(nil)
	if err != nil {
		return newest, false
	}
	defer client.Close()
	mayListen := func(h etcd.MemberHealth) bool { return etcd.AnswerOf(h.Err) != etcd.AnswerNothingListens }
	return newest, !slices.ContainsFunc(client.Health(ctx), mayListen)
}

// addUnasked adds that etcd was not found at the default endpoint. Unless its members have addresses of other machines,
// it may be a container of this one that has stopped.
func (r *Result) addUnasked(newest catalog.Manifest) {
	if hasRemoteMember(newest) {
		r.addUnseen("etcd itself", ", because it runs on other machines; name it with --endpoints")
		return
	}
	r.add(NewFinding(message.UnknownSeverity, ProblemUnasked, "nothing listens at "+cluster.DefaultEndpoint+
		", and the backups are taken under another host name, so etcd may run elsewhere", "name it with --endpoints"))
}

// hasRemoteMember reports whether a member advertises an address that means the same on every machine. Loopback and
// the short names of containers do not.
func hasRemoteMember(m catalog.Manifest) bool {
	isRemote := func(raw string) bool {
		u, err := url.Parse(raw)
		return err == nil && strings.ContainsAny(u.Hostname(), ".:") && !network.IsThisMachine(u.Hostname())
	}
	return slices.ContainsFunc(m.Members, func(member catalog.Member) bool {
		return slices.ContainsFunc(member.ClientURLs, isRemote)
	})
}

// mayRunHere reports whether a member of a backup may run on this machine. A loopback URL leads to the machine that has
// taken the backup.
func mayRunHere(m catalog.Manifest) bool {
	isHere := func(raw string) bool {
		u, err := url.Parse(raw)
		if err != nil || network.IsLoopbackURL(raw) || network.IsUnspecifiedURL(raw) {
			return false
		}
		return network.IsThisMachine(u.Hostname())
	}
	host := cluster.Hostname()
	return m.Host == "" || m.Host == host || slices.ContainsFunc(m.Members, func(member catalog.Member) bool {
		return member.Name == host || slices.ContainsFunc(slices.Concat(member.ClientURLs, member.PeerURLs), isHere)
	})
}

// hasLostMember reports whether a member that the check has found healthy no longer is.
func (t Target) hasLostMember(ctx context.Context, r *Result) bool {
	client, err := t.including(r.Survey).Connect(nil)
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

// including returns a target whose clients also reach the members that a survey has discovered, and do not wait again
// for those that have not responded to it.
func (t Target) including(o diagnosis.Survey) Target {
	connect := t.Connect
	t.Connect = func(endpoints []string) (*etcd.Client, error) {
		client, err := connect(endpoints)
		if err == nil && endpoints == nil {
			client.Adopt(o.Statuses)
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
