package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/text/problem"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/storage/catalog"
)

// startEtcd is the advice if no process listens on the port of a member.
const startEtcd = "systemctl start etcd on the host, or however it is run there; if it runs, correct the port in the " +
	"configuration. If other members lost their disks, a start can overwrite the last copy: copy all data dirs first"

// problem returns what is wrong with a member that does not serve, or that could not be asked whether it does.
func (m Member) problem() Finding {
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
		p.Advice = startEtcd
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
		what, advice := j.lost()
		j.quorumProblem(problem.Critical, degreeLost, what, advice)
	case ServingUnknown:
		severity, what, advice := j.unknown()
		j.quorumProblem(severity, degreeUnknown, what, advice)
	}
}

func (j *judgement) quorumProblem(severity problem.Severity, degree int, what, advice string) {
	missing := slices.DeleteFunc(j.voters(), func(m Member) bool { return m.Healthy })
	f := NewFinding(severity, Quorum, what, advice)
	f.degree, f.members, f.serving = degree+j.Voters-j.Healthy, names(missing), j.Serving() == ServingYes
	j.problems = append(j.problems, f)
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
	if missing := slices.DeleteFunc(j.voters(), func(m Member) bool { return m.Healthy }); len(missing) > 0 {
		until = " until " + list(missing, "or") + " is back"
	}
	replace := "start the others before one more fails; one whose disk is lost is replaced while the cluster serves: " +
		"requorum replace-member " + j.name + " MEMBER"
	switch {
	case !known:
		j.quorumProblem(problem.Unknown, 0, found+"whether more may fail is unknown, since the others could not be asked",
			"make every member reachable: requorum config check")
	case margin > 0:
		j.quorumProblem(problem.Warning, 0, fmt.Sprintf("%s%d more may fail%s", found, margin, until), replace)
	default:
		j.quorumProblem(problem.Critical, 0, found+"no more may fail"+until, replace)
	}
}

// lost returns what to do if the cluster has no quorum. If enough members are only stopped, a person must start them,
// because that loses no data.
func (j *judgement) lost() (what, advice string) {
	leaderless, stopped := j.proving(cluster.AnswerNoLeader), j.proving(cluster.AnswerNothingListens)
	missing := j.Observation.quorum() // members that must run beside those that do
	for _, m := range j.voters() {
		if m.Proves != cluster.AnswerNothingListens && !m.gone() {
			missing--
		}
	}
	switch {
	case missing > 0 && missing <= len(stopped):
		which := list(stopped, "and")
		if missing == 1 {
			which = list(stopped, "or")
		}
		return "quorum lost: start etcd on " + which, startEtcd
	case missing <= 0:
		return "quorum lost: no leader on " + list(leaderless, "and"),
			"see in their logs why they do not reach each other; if that cannot be repaired: " + j.restore()
	}
	return "quorum lost: too few members are left", "start the others; if they are destroyed: " + j.restore()
}

// unknown returns what to do if the members that could not be asked may be a quorum.
func (j *judgement) unknown() (severity problem.Severity, what, advice string) {
	silent, leaderless := j.proving(cluster.AnswerUnknown), j.proving(cluster.AnswerNoLeader)
	found := fmt.Sprintf("%d of %d voting members are not among the endpoints", j.Unasked, j.Voters)
	advice = "add the client URL of every member to endpoints"
	if len(silent) > 0 {
		found = list(silent, "and") + " could not be asked"
		advice = adviceOf(silent[0].err)
	}
	if slices.ContainsFunc(silent, Member.gone) {
		advice = "repair the way to them; if they are destroyed: " + j.restore()
	}
	if len(leaderless) > 0 {
		return problem.Critical, fmt.Sprintf("%s lost the quorum, and whether the others serve is unknown: %s",
			list(leaderless, "and"), found), advice
	}
	return problem.Unknown, "it is unknown whether the cluster serves: " + found, advice
}

// restore returns the command that plans a restore, with a flag for each member whose host cannot be reached.
func (j *judgement) restore() string {
	command := "requorum restore " + j.name + " --plan"
	for _, m := range j.voters() {
		if m.gone() && m.Name != m.Endpoint {
			command += " " + safetext.Command("--fenced", m.Name)
		}
	}
	return command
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
			problems[i].Advice = "wait for the run; if it is dead, finish it: " + run.GoOn()
			problems[i].Verbatim = run.Command != ""
		case p.Name == MemberDown && p.Advice == startEtcd:
			problems[i].Advice = ""
		}
	}
	return problems
}
