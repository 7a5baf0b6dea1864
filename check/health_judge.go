package check

import (
	"fmt"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
)

// slack is the share of its threshold below which a value must fall to end a problem.
const slack = 0.9

// judgeMembers returns the problems that a survey shows, with the causes and the advice of its diagnosis. raised
// returns the severity that a problem already has, so that a value near its threshold does not come and go.
func judgeMembers(d diagnosis.Diagnosis, o diagnosis.Survey, t Thresholds,
	raised func(name message.Code, subject string) message.Severity) []message.Finding {
	j := &judgement{name: d.Facts.Cluster, Survey: o, thresholds: t, raised: raised, d: d,
		hasAskedHosts: d.Facts.Hosts.Access == diagnosis.HostsAsked}
	j.members()
	j.quorum()
	j.alarms()
	j.difference(d.Facts.Diverged)
	j.database()
	j.machines()
	for _, m := range o.Members {
		j.member(m)
	}
	j.certificate("the client certificate", "", o.ClientCertificate)
	return j.problems
}

type judgement struct {
	diagnosis.Survey
	name       string
	thresholds Thresholds
	raised     func(name message.Code, subject string) message.Severity
	problems   []message.Finding

	d             diagnosis.Diagnosis
	hasAskedHosts bool
}

func (j *judgement) add(severity message.Severity, name message.Code, subject, what, advice string) {
	j.problems = append(j.problems, NewFinding(severity, name, what, advice).About(subject))
}

// above reports whether a value has reached its threshold. If the problem already has this severity, the threshold is
// lower by slack.
func (j *judgement) above(value, limit float64, severity message.Severity, name message.Code, subject string) bool {
	if limit <= 0 {
		return false
	}
	if j.raised(name, subject).Rank() >= severity.Rank() {
		limit *= slack
	}
	return value >= limit
}

func (j *judgement) members() {
	for _, m := range j.Members {
		if m.Err != nil && !j.IsWrongEndpoint(m) {
			j.problems = append(j.problems, j.memberDown(m))
		}
	}
	for _, m := range j.Joining {
		urls := strings.Join(m.PeerURLs, ", ")
		p := NewFinding(message.Warning, ProblemMemberDown, "the member at "+urls+" was added, and has not started",
			"start it, or remove it: etcdctl member remove "+etcd.HexID(m.ID)).About(urls)
		p.IsTolerated = j.Serving() == decide.QuorumYes
		j.problems = append(j.problems, p)
	}
	j.clusters()
	j.endpoints()
}

func (j *judgement) alarms() {
	for _, a := range j.Alarms {
		what := "alarm " + a.Type + " is raised"
		if a.Member != "" {
			what += " by " + a.Member
		}
		switch a.Type {
		case etcd.AlarmNoSpace:
			full := NewFinding(message.Critical, ProblemNoSpace, what+": the cluster takes no writes", "").About(a.Member)
			full.IsRemedy = true
			j.problems = append(j.problems, full.Offering(message.Run("defrag", j.name).With(message.Switch("--compact"))))
		case etcd.AlarmCorrupt:
			corrupt := NewFinding(message.Critical, ProblemCorrupt, what+": etcd has found different data, and takes no writes",
				"")
			j.problems = append(j.problems, corrupt.About(a.Member).Offering(message.Run("repair", j.name).
				Noting("compares the members, and ends the alarm when they are equal")))
		}
	}
}

// database judges the fullest member, since the first that is full stops the cluster, and the most fragmented one.
func (j *judgement) database() {
	var fullest, loosest diagnosis.ObservedMember
	var full, loose float64
	for _, m := range j.Members {
		quota := m.QuotaBytes
		if quota == 0 {
			quota = j.thresholds.Quota
		}
		if share := float64(m.DBBytes) / float64(max(quota, 1)); quota > 0 && m.Answered && share > full {
			full, fullest = share, m
		}
		if m.Answered && m.DBBytes >= fragmentedFrom {
			if share := 1 - float64(m.InUseBytes)/float64(m.DBBytes); share > loose {
				loose, loosest = share, m
			}
		}
	}
	what := fmt.Sprintf("the database of %s has reached %.0f %% of its quota", fullest.Name, 100*full)
	makeRoom := []message.Choice{
		message.Run("defrag", j.name).With(message.Switch("--compact")).
			Noting("frees the space of old revisions, before the cluster takes no more writes"),
		message.Run("show", j.name).With(message.Switch("--sizes")).
			Noting("shows what fills etcd; delete that, or raise --quota-backend-bytes"),
	}
	switch {
	case j.above(full, j.thresholds.DatabaseCritical, message.Critical, ProblemDatabase, ""):
		j.problems = append(j.problems, NewFinding(message.Critical, ProblemDatabase, what, "").Offering(makeRoom...))
	case j.above(full, j.thresholds.DatabaseWarning, message.Warning, ProblemDatabase, ""):
		j.problems = append(j.problems, NewFinding(message.Warning, ProblemDatabase, what, "").Offering(makeRoom...))
	}
	if j.above(loose, j.thresholds.Fragmentation, message.Warning, ProblemFragmentation, "") {
		what := fmt.Sprintf("%.0f %% of the database file of %s is not in use", 100*loose, loosest.Name)
		unused := NewFinding(message.Warning, ProblemFragmentation, what, "")
		j.problems = append(j.problems, unused.Offering(message.Run("defrag", j.name)))
	}
}

func (j *judgement) member(m diagnosis.ObservedMember) {
	if m.Answered && !m.Learner && j.above(float64(m.Lag), float64(j.thresholds.Lag), message.Warning, ProblemLag,
		m.Endpoint) {
		j.add(message.Warning, ProblemLag, m.Endpoint, fmt.Sprintf("member %s is %d raft entries behind", m.Name, m.Lag),
			"look at its disk and its network")
	}
	if m.SkewSeconds != nil {
		seconds, word := *m.SkewSeconds, "ahead of"
		if seconds < 0 {
			seconds, word = -seconds, "behind"
		}
		if j.above(seconds, j.thresholds.ClockSkew.Seconds(), message.Warning, ProblemClock, m.Endpoint) {
			j.add(message.Warning, ProblemClock, m.Endpoint, fmt.Sprintf("the clock of %s is at least %.1f s %s this machine's",
				m.Name, seconds, word), "check time synchronization on both")
		}
	}
	j.certificate("the certificate of "+m.Name, m.Endpoint, m.Certificate)
	if !m.PeerCertificate.Equal(m.Certificate) { // one file often serves both ports
		j.certificate("the peer certificate of "+m.Name, "peer of "+m.Endpoint, m.PeerCertificate)
	}
}

func (j *judgement) certificate(whose, subject string, ends time.Time) {
	if ends.IsZero() {
		return
	}
	left := ends.Sub(j.Time)
	severity := message.Severity("")
	switch {
	case j.thresholds.CertificateCritical > 0 && left <= j.thresholds.CertificateCritical:
		severity = message.Critical
	case j.thresholds.CertificateWarning > 0 && left <= j.thresholds.CertificateWarning:
		severity = message.Warning
	default:
		return
	}
	word := "expires"
	if left <= 0 {
		word = "expired"
	}
	j.add(severity, ProblemCertificate, subject, fmt.Sprintf("%s %s on %s", whose, word,
		ends.UTC().Format(time.RFC3339)), "renew it")
}
