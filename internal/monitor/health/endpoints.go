package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/text/problem"
)

// This file judges whether the endpoints are those of the cluster.

// addMembers is the advice if the endpoints lack members.
const addMembers = "add the client URL of every member to endpoints"

// IsWrongEndpoint reports whether no member can be down behind an endpoint that does not answer, because all members of
// the cluster have answered at other ones. A configured member that the cluster lacks is missing instead.
func (o Observation) IsWrongEndpoint(m Member) bool {
	if m.Answered || m.Healthy || o.lacks(m) {
		return false
	}

	isMissing := func(listed cluster.Member) bool { return !o.hasAnswerOf(listed) }
	return o.isListKnown() && !slices.ContainsFunc(o.listed, isMissing)
}

// isListKnown reports whether the member list is that of one cluster that serves.
func (o Observation) isListKnown() bool {
	return o.Healthy > 0 && len(o.ClusterIDs) == 1 && len(o.listed) > 0
}

func (o Observation) hasAnswerOf(listed cluster.Member) bool {
	return slices.ContainsFunc(o.Members, func(m Member) bool { return m.Answered && m.ID == cluster.HexID(listed.ID) })
}

// describeFailure returns why an endpoint has not answered.
func (m Member) describeFailure() string { return diagnosis.FailureOf(m.err).What }

// JudgeUnnamed returns the problem of a cluster that serves only at [Observation].Unnamed, so that no backup can be
// taken.
func JudgeUnnamed(o Observation) (_ Finding, exists bool) {
	var serving, failures []string
	for _, m := range o.Members {
		switch isUnnamed := slices.Contains(o.Unnamed, m.Endpoint); {
		case isUnnamed && m.Healthy:
			serving = append(serving, m.Endpoint)
		case isUnnamed:
		case m.Answered || m.Healthy:
			return Finding{}, false
		default:
			failures = append(failures, fmt.Sprintf("%s (%s)", m.Endpoint, m.describeFailure()))
		}
	}
	if len(serving) == 0 {
		return Finding{}, false
	}

	slices.Sort(serving)
	what := fmt.Sprintf("etcd serves at %s, but no endpoint answers: %s", strings.Join(serving, ", "),
		strings.Join(failures, ", "))
	return NewFinding(problem.Critical, Unasked, what, "give the client URL of every member as the endpoints"), true
}

// endpoints reports endpoints without a member, and members without an endpoint.
func (j *judgement) endpoints() {
	if f, exists := JudgeUnnamed(j.Observation); exists {
		j.problems = append(j.problems, f)
		return
	}

	for _, m := range j.Members {
		if j.IsWrongEndpoint(m) && !slices.Contains(j.Unnamed, m.Endpoint) {
			what := fmt.Sprintf("the endpoint %s fails, and all members answer at other ones (%s)", m.Endpoint,
				m.describeFailure())
			j.add(problem.Warning, Unasked, m.Endpoint, what, "correct this endpoint, or remove it")
		}
	}
	if len(j.Unnamed) > 0 {
		what := "the endpoints lack members of the newest backup: " + strings.Join(j.Unnamed, ", ")
		j.add(problem.Warning, Unasked, "", what, addMembers)
	}

	if j.proxied {
		j.add(problem.Unknown, Unasked, "", "the endpoint is a gRPC proxy, so it is unknown whether all members run",
			"name the client URL of every member in endpoints")
	} else if j.Unasked > j.Unaskable() && j.Answered() {
		j.add(problem.Warning, Unasked, "", fmt.Sprintf("%d of %d voting members are not among the endpoints, so it is "+
			"unknown whether they run", j.Unasked, j.Voters), addMembers)
	}
}
