package check

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// symptom returns what a member shows that does not serve, or that could not be asked whether it does.
func symptom(m diagnosis.ObservedMember) message.Finding {
	p := findingOfError(message.Warning, ProblemMemberDown, "member "+m.Name, m.Err)
	p.Subject = m.Endpoint
	if e, ok := errors.AsType[*etcd.Error](m.Err); ok && m.Name == e.Endpoint { // its name is unknown
		p.What = message.MemberName(m.Name) + ": " + e.What
	}
	if errors.Is(m.Err, etcd.ErrUnreachable) && m.Proves != etcd.AnswerNoLeader {
		p.What = "cannot connect to " + m.Name + ": " + diagnosis.FailureOf(m.Err).What
		if m.Name != m.Endpoint {
			p.What += " (" + m.Endpoint + ")"
		}
	}
	switch {
	case m.Proves == etcd.AnswerNoLeader:
		p.What, p.Advice = message.MemberName(m.Name)+" at "+m.Endpoint+" runs without a leader", ""
	case m.Proves == etcd.AnswerNothingListens && m.Name == m.Endpoint:
		p.What, p.Advice = "etcd on "+m.Name+" is stopped: nothing listens there", ""
	case m.Proves == etcd.AnswerNothingListens:
		p.What, p.Advice = message.MemberName(m.Name)+" is stopped: nothing listens at "+m.Endpoint, ""
	case m.Proves == etcd.AnswerQuorum:
		p.Severity, p.Name = message.UnknownSeverity, ProblemAccess
	case m.IsHidden():
		p.Severity = message.UnknownSeverity
	}
	return p
}

// restated are the causes that a symptom and [diagnosis.Diagnosis].MustNotStart already describe.
var restated = []diagnosis.Kind{diagnosis.Stopped, diagnosis.DataLost, diagnosis.DataUnfit, diagnosis.Refused}

// memberDown returns the symptom of a member with its causes. The advice of its connection stays if they have none, or
// if only the endpoints were asked and the port is not closed.
func (j *judgement) memberDown(m diagnosis.ObservedMember) message.Finding {
	p := symptom(m)
	if why := j.d.MustNotStart[m.Name]; why != "" {
		p.What += "; do not start it, because " + why
	}
	causes := j.causesAbout(m.Name)
	for _, c := range causes {
		switch {
		case c.Kind == diagnosis.Refused && m.Proves == etcd.AnswerNothingListens: // its host knows better
			p.Severity, p.What = message.UnknownSeverity, c.What
		case c.Kind == diagnosis.Stopped && j.d.LastEnds[m.Name] != "":
			p.What += "; its last run has ended with: " + j.d.LastEnds[m.Name]
		case !slices.Contains(restated, c.Kind) && j.hasAskedHosts:
			p.What += "; " + c.What
		}
		if c.Kind == diagnosis.Certificate && p.Severity == message.UnknownSeverity { // it keeps all clients out
			p.Severity = message.Critical
		}
	}
	if j.d.Facts.LacksWritesOf(m.Name) { // more than redundancy is lost
		p.Severity = message.Critical
	}
	if len(causes) > 0 && (j.hasAskedHosts || p.Advice == "") {
		p = causes[0].Advise(p)
	}
	p.IsTolerated = p.Name == ProblemMemberDown && j.d.Quorum == decide.QuorumYes
	return p
}

// The degrees of a problem with the quorum that have the same severity, above the number of members that are missing.
const (
	degreeUnknown = 100 * (iota + 1)
	degreeLost
)

// quorum shows why no member serves, or judges how many members may still fail.
func (j *judgement) quorum() {
	if j.d.Quorum == decide.QuorumYes {
		j.margin()
		return
	}
	cause := j.d.OfQuorum()
	f := cause.Finding(message.Critical, ProblemQuorum)
	if f.Offer == nil { // an earlier cause must be removed first
		f = j.d.Causes[0].Advise(f)
	}
	if cause.Kind == diagnosis.Stopped {
		f.What = "quorum lost: " + f.What
	}
	if j.d.Quorum == decide.QuorumNo {
		j.quorumProblem(degreeLost, f)
		return
	}
	if !j.Electing() && cause.Kind != diagnosis.Unfinished { // no member reports that it has lost the quorum
		f.Severity = message.UnknownSeverity
	}
	j.quorumProblem(degreeUnknown, f)
}

func (j *judgement) quorumProblem(degree int, f message.Finding) {
	f.Degree, f.Members, f.IsTolerated = degree+j.Voters-j.Healthy, names(j.missing()), j.d.Quorum == decide.QuorumYes
	j.problems = append(j.problems, f)
}

// missing returns the voters that are not healthy.
func (j *judgement) missing() []diagnosis.ObservedMember {
	return slices.DeleteFunc(j.Voting(), func(m diagnosis.ObservedMember) bool { return m.Healthy })
}

// margin judges a cluster that serves.
func (j *judgement) margin() {
	if j.Healthy == 0 {
		f := NewFinding(message.UnknownSeverity, ProblemAccess,
			"the cluster has a quorum, but no member lets requorum in, so nothing "+
				"else is known of it", "")
		cause, _ := j.causeOf(diagnosis.Refused, diagnosis.Certificate, diagnosis.Unconfigured)
		if cause.Kind == diagnosis.Unconfigured {
			f.What = cause.What
		}
		j.problems = append(j.problems, cause.Advise(f))
		return
	}
	margin, known := j.Margin()
	if j.Voters < 3 || margin >= j.thresholds.Margin || j.Unasked > 0 {
		return
	}
	found, until := fmt.Sprintf("%d of %d voting members are healthy: ", j.Healthy, j.Voters), ""
	if missing := j.missing(); len(missing) > 0 {
		until = " until " + strings.Join(names(missing), " or ") + " is back"
	} else if len(j.Joining) > 0 {
		until = " until the added member has started"
	}
	switch {
	case !known:
		j.quorumProblem(0, NewFinding(message.UnknownSeverity, ProblemQuorum,
			found+"whether more may fail is unknown, since the others could not be asked", "").
			Offering(message.CheckConfig().After("make every member reachable")))
	case margin > 0:
		what := fmt.Sprintf("%s%d more may fail%s", found, margin, until)
		j.quorumProblem(0, j.causeOfMissing().Advise(NewFinding(message.Warning, ProblemQuorum, what, "")))
	default:
		f := NewFinding(message.Warning, ProblemQuorum, found+"no more may fail"+until, "")
		f.Escalates = true
		j.quorumProblem(0, j.causeOfMissing().Advise(f))
	}
}

// causeOfMissing returns the first cause that concerns a missing member, or the zero value.
func (j *judgement) causeOfMissing() diagnosis.Cause {
	isMissing := func(name string) bool { return slices.Contains(names(j.missing()), name) }
	for _, c := range j.d.Causes {
		if c.Kind == diagnosis.NotStarted || slices.ContainsFunc(c.Members, isMissing) {
			return c
		}
	}
	return diagnosis.Cause{}
}

func names(members []diagnosis.ObservedMember) (all []string) {
	for _, m := range members {
		all = append(all, m.Name)
	}
	return all
}
