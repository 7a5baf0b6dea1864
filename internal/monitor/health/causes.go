package health

import (
	"errors"
	"slices"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/text/problem"
)

// Facts returns what the observation shows of the cluster with this name, for its diagnosis.
func (o Observation) Facts(name string) diagnosis.Facts {
	f := diagnosis.Facts{Cluster: name, Serves: o.Serving() == ServingYes,
		NoSpace: slices.ContainsFunc(o.Alarms, func(a Alarm) bool { return a.Type == cluster.AlarmNoSpace })}
	for _, m := range o.voters() {
		f.Members = append(f.Members, diagnosis.Member{
			Name: m.Name, Healthy: m.Healthy, ClusterID: m.clusterID, Unlisted: o.lacks(m), Fsync: m.fsync,
			Silent:      !m.Answered && m.Proves == cluster.AnswerUnknown && !errors.Is(m.err, cluster.ErrTLS),
			PeerExpired: !m.peerCertificate.IsZero() && m.peerCertificate.Before(o.Time),
		})
	}
	return f
}

// lacks reports whether the member list of a cluster that serves proves that a configured member is not in it.
func (o Observation) lacks(m Member) bool {
	return !m.Answered && m.Name != m.Endpoint && o.IsUnlisted(m.Name)
}

// IsUnlisted reports whether the member list of a cluster that serves proves that it has no member with this name.
func (o Observation) IsUnlisted(name string) bool {
	mayBe := func(listed cluster.Member) bool { return listed.Name == name || listed.Name == "" }
	isListKnown := o.Healthy > 0 && len(o.ClusterIDs) == 1 && len(o.listed) > 0
	return isListKnown && !slices.ContainsFunc(o.listed, mayBe)
}

// causes adds the causes that the diagnosis finds without a login on a host.
func (j *judgement) causes() {
	for _, c := range diagnosis.Find(j.Facts(j.name)) {
		mixed := slices.IndexFunc(j.problems, func(p Finding) bool { return p.Name == Mixed })
		switch {
		case c.Kind == diagnosis.SlowDisk:
			j.problems = append(j.problems,
				NewFinding(problem.Warning, SlowDisk, c.What, "").About(c.Members[0]).Offering(c.Choices()...))
		case c.Kind == diagnosis.OwnCluster && mixed >= 0:
			j.problems[mixed].What += "; " + c.What
			j.problems[mixed].Advise(c.Choices()...)
		}
	}
}
