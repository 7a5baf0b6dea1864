package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/storage/catalog"
)

// problem returns what is wrong with a member that does not serve, or that could not be asked whether it does.
func (m Member) problem(outage decide.Outage) Finding {
	p := Failure(problem.Warning, MemberDown, "member "+m.Name, m.err)
	p.Subject = m.Endpoint
	if errors.Is(m.err, cluster.ErrUnreachable) && m.Proves != cluster.AnswerNoLeader {
		p.What = "cannot connect to " + m.Name + ": " + reason(m.err)
		if m.Name != m.Endpoint {
			p.What += " (" + m.Endpoint + ")"
		}
	}
	switch {
	case m.Proves == cluster.AnswerNoLeader:
		p.What, p.Advice = fmt.Sprintf("member %s at %s runs without a leader", m.Name, m.Endpoint), ""
	case m.Proves == cluster.AnswerNothingListens:
		p.What = fmt.Sprintf("etcd on %s is stopped: nothing listens at %s", m.Name, m.Endpoint)
		p.NeedsDisks = true
		p.Advise(outage.ReadDisks())
	case m.Proves == cluster.AnswerQuorum:
		p.Severity, p.Name = problem.Unknown, Access
	case m.hidden():
		p.Severity = problem.Unknown
	}
	return p
}

// reason returns the text of an error without the request that failed.
func reason(err error) string {
	if e, ok := errors.AsType[*cluster.Error](err); ok {
		return e.What
	}
	return err.Error()
}

// adviceOf returns what to try after a member could not be asked.
func adviceOf(err error) string {
	if e, ok := errors.AsType[*cluster.Error](err); ok {
		return e.Advice
	}
	return ""
}

// The degrees of a problem with the quorum that have the same severity, above the number of members that are missing.
const (
	degreeUnknown = 100 * (iota + 1)
	degreeLost
)

// quorum judges whether the cluster serves, and how many members may still fail.
func (j *judgement) quorum() {
	switch j.Serving() {
	case ServingYes:
		j.margin()
	case ServingNo:
		j.quorumProblem(degreeLost, j.lost())
	case ServingUnknown:
		j.quorumProblem(degreeUnknown, j.unknown())
	}
}

func (j *judgement) quorumProblem(degree int, f Finding) {
	f.degree, f.members, f.serving = degree+j.Voters-j.Healthy, names(j.missing()), j.Serving() == ServingYes
	j.problems = append(j.problems, f)
}

// missing returns the voters that are not healthy.
func (j *judgement) missing() []Member {
	return slices.DeleteFunc(j.voters(), func(m Member) bool { return m.Healthy })
}

// outage returns what is known without the disks.
func (j *judgement) outage() decide.Outage { return decide.Outage{Cluster: j.name, Voters: j.Voters} }

// bringBack returns a finding whose first choice is the way to get the missing members back.
func (j *judgement) bringBack(f Finding, otherwise ...advice.Choice) Finding {
	first := j.outage().Check().After("see why there is no answer from " + list(j.missing(), "and"))
	if f.NeedsDisks = len(j.proving(cluster.AnswerNothingListens)) > 0; f.NeedsDisks {
		first = j.outage().ReadDisks()
	}
	if len(j.missing()) == 0 {
		return f.Offering(otherwise...)
	}
	return f.Offering(slices.Insert(otherwise, 0, first)...)
}

// margin judges a cluster that serves.
func (j *judgement) margin() {
	if j.Healthy == 0 { // a member checks a password only with a quorum
		j.add(problem.Unknown, Access, "", "the cluster has a quorum, but no member lets requorum in, so nothing else is "+
			"known of it", "check username and password_file in the configuration")
		return
	}
	margin, known := j.Margin()
	if j.Voters < 3 || margin >= j.t.Margin || j.Unasked > 0 {
		return
	}
	found, until := fmt.Sprintf("%d of %d voting members are healthy: ", j.Healthy, j.Voters), ""
	if missing := j.missing(); len(missing) > 0 {
		until = " until " + list(missing, "or") + " is back"
	} else if len(j.joining) > 0 {
		until = " until the added member has started"
	}
	var replace []advice.Choice
	for _, m := range j.missing() {
		if m.Name != m.Endpoint {
			replace = append(replace, j.outage().Replace(m.Name).OnlyIf("the disk of "+m.Name+" is lost"))
		}
	}
	switch {
	case !known:
		j.quorumProblem(0, NewFinding(problem.Unknown, Quorum,
			found+"whether more may fail is unknown, since the others could not be asked", "").
			Offering(advice.CheckConfig().After("make every member reachable")))
	case margin > 0:
		what := fmt.Sprintf("%s%d more may fail%s", found, margin, until)
		j.quorumProblem(0, j.bringBack(NewFinding(problem.Warning, Quorum, what, ""), replace...))
	default:
		what := found + "no more may fail" + until
		j.quorumProblem(0, j.bringBack(NewFinding(problem.Critical, Quorum, what, ""), replace...))
	}
}

// lost judges a cluster without a quorum. A closed port does not show whether a member still has its data.
func (j *judgement) lost() Finding {
	leaderless, stopped := j.proving(cluster.AnswerNoLeader), j.proving(cluster.AnswerNothingListens)
	missing := j.Observation.quorum() // members that must run beside those that do
	for _, m := range j.voters() {
		if m.Proves != cluster.AnswerNothingListens && !m.gone() {
			missing--
		}
	}
	f := NewFinding(problem.Critical, Quorum, "quorum lost: ", "")
	switch {
	case missing > 0 && missing <= len(stopped):
		f.What += "etcd is stopped on " + list(stopped, "and")
		return j.bringBack(f)
	case missing <= 0:
		f.What += "no leader on " + list(leaderless, "and")
		return f.Offering(j.outage().Check().After("see in their logs why they do not reach each other"), j.restore())
	}
	f.What += "too few members are left"
	return f.Offering(j.reconnect(), j.restore())
}

// unknown judges a cluster in which the members that could not be asked may be a quorum.
func (j *judgement) unknown() Finding {
	silent, leaderless := j.proving(cluster.AnswerUnknown), j.proving(cluster.AnswerNoLeader)
	found := fmt.Sprintf("%d of %d voting members are not among the endpoints", j.Unasked, j.Voters)
	try := "add the client URL of every member to endpoints"
	if len(silent) > 0 {
		found, try = list(silent, "and")+" could not be asked", adviceOf(silent[0].err)
	}
	f := NewFinding(problem.Unknown, Quorum, "it is unknown whether the cluster serves: "+found, try)
	if slices.ContainsFunc(silent, Member.gone) {
		f.Advise(j.reconnect(), j.restore())
	}
	if len(leaderless) > 0 {
		f.Severity = problem.Critical
		f.What = list(leaderless, "and") + " lost the quorum, and whether the others serve is unknown: " + found
	}
	return f
}

func (j *judgement) reconnect() advice.Choice {
	return j.outage().Check().After("repair the way to the machines that do not answer")
}

// restore returns the choice to plan a restore, without the members whose hosts cannot be reached.
func (j *judgement) restore() advice.Choice {
	gone := slices.DeleteFunc(j.voters(), func(m Member) bool { return !m.gone() })
	if slices.ContainsFunc(gone, func(m Member) bool { return m.Name == m.Endpoint }) { // no flag can name it
		return j.outage().Plan().OnlyIf("these machines are destroyed")
	}
	return j.outage().Plan(names(gone)...)
}

// list returns the names of members, such as "a, b or c".
func list(members []Member, last string) string {
	all := names(members)
	if n := len(all); n > 1 {
		return strings.Join(all[:n-1], ", ") + " " + last + " " + all[n-1]
	}
	return strings.Join(all, "")
}

func names(members []Member) (all []string) {
	for _, m := range members {
		all = append(all, m.Name)
	}
	return all
}

// DuringRestore returns the problems of a cluster while a run rebuilds its members. It replaces the advice to start
// members, because a person could start old and new members together. The replacement of one member changes no
// advice, because it needs the quorum of the others and cannot bring it back.
func DuringRestore(problems []Finding, run catalog.Hold) []Finding {
	if run.Member != "" {
		return problems
	}
	problems = slices.Clone(problems)
	for i, p := range problems {
		switch {
		case p.serving:
		case p.Name == Quorum && p.Severity == problem.Critical:
			problems[i].What = "quorum lost while run " + run.Run + " rebuilds the members: do not start them by hand"
			problems[i].Advise(FinishRun(run))
		case p.Name == MemberDown && p.NeedsDisks:
			problems[i].Advise()
		}
	}
	return problems
}

// FinishRun returns the choice to finish the run of a hold.
func FinishRun(run catalog.Hold) advice.Choice {
	finish := advice.Run("restore", run.Cluster).With(advice.Switch("--resume"))
	if run.Command != "" {
		finish = advice.Paste(run.GoOn())
	}
	return finish.OnlyIf("the run is dead").Noting("finishes it")
}
