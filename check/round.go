package check

import (
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// A Round is what [Observer.Gather] has found out about a cluster, without any conclusion.
type Round struct {
	Survey diagnosis.Survey
	Facts  diagnosis.Facts // the survey with what the stores have

	Holds       []catalog.Hold // when they were last read
	Maintenance time.Time      // when the last announced maintenance ends or has ended, or zero
	Comparison  Comparison
	// FellFrom is the revision of the round before, if the cluster is proven to have a lower one now; or 0.
	FellFrom int64

	// AreEndpointsUnproven means that no endpoint has ever answered, and that the newest backup names none of them.
	// OtherURLs are the client URLs in that backup, if no members are configured, and no endpoint can lead to one.
	AreEndpointsUnproven bool
	OtherURLs            []string
	// VoterURLs are the client URLs of all voters, if some have no endpoint, and no members are configured.
	VoterURLs []string

	HasConfigFile bool // see [Target]
}

// A Comparison is how a cluster related to its backups when both were last compared.
type Comparison struct {
	history.Continuity

	At      time.Time // of that round; zero without a comparison
	WasHeld bool      // a run had not ended then
}

// A Judgement is what follows from a [Round]. Its lists differ in how long serve waits before it reports them.
type Judgement struct {
	Diagnosis diagnosis.Diagnosis

	Proven    []message.Finding // by stored data, so one round is enough
	Observed  []message.Finding // on the members, and can be true for a moment
	Unsettled []message.Finding // end with the next backup
	Excused   []message.Finding // are no problems, because maintenance was announced
}

// Judge returns the problems of a round. It sends no request, and reads no clock.
func (r Round) Judge(t Thresholds) Judgement {
	return r.judge(t, func(message.Code, string) message.Severity { return "" })
}

// judge is [Round.Judge] for a series of rounds; see judgeMembers.
func (r Round) judge(t Thresholds, raised func(name message.Code, subject string) message.Severity) (j Judgement) {
	if len(r.OtherURLs) > 0 { // the members there are voters that were not asked
		r.Facts.Unasked = max(r.Facts.Unasked, len(r.Facts.Members)+1)
	}
	if len(r.Facts.Members) > 0 || len(r.Survey.Members) > 0 {
		j.Diagnosis = diagnosis.Find(r.Facts)
	}
	if len(r.Survey.Members) > 0 {
		j.Proven = JudgeHistory(j.Diagnosis)
		j.Observed, j.Excused = r.excuse(judgeMembers(j.Diagnosis, r.Survey, t, raised))
		r.doubtEndpoints(j.Observed, j.Diagnosis.Quorum)
	}
	if fork := r.Comparison.Fork; fork != nil {
		j.Proven = append(j.Proven, DescribeFork(r.Facts.Cluster, fork))
	}
	if !r.Comparison.WasHeld {
		j.Unsettled = judgeUnsettled(r.Facts.Cluster, r.Comparison.Continuity)
	}
	return j
}

// doubtEndpoints corrects the findings of endpoints that do not show the cluster: they may be those of former members,
// or the voters without an endpoint may have a quorum. That proves no loss, so the only advice is to ask the voters.
func (r Round) doubtEndpoints(found []message.Finding, quorum decide.Quorum) {
	if quorum != decide.QuorumUnknown || r.Facts.Hold != nil {
		return
	}
	areFormer := len(r.OtherURLs) > 0
	for i := range found {
		switch f := &found[i]; {
		case areFormer && f.Name == ProblemQuorum:
			f.Severity, f.IsRemedy = message.UnknownSeverity, false
			f.What = "no endpoint responds, and the newest backup is from other members: " + joinURLs(r.OtherURLs)
			f.Advise(r.offerOtherURLs())
		case areFormer && f.Name == ProblemMemberDown:
			f.IsRemedy = false
			f.Advise(r.offerOtherURLs())
		case len(r.VoterURLs) > 0 && f.Name == ProblemQuorum:
			f.IsRemedy = false
			f.Advise(r.offerVoterURLs())
		}
	}
}

// offerOtherURLs returns the choice to replace the endpoints of former members.
func (r Round) offerOtherURLs() message.Choice {
	verb := "check"
	if r.HasConfigFile {
		verb = "config update"
	}
	return r.runAt(verb, r.OtherURLs).OnlyIf("these are the present members")
}

// offerVoterURLs returns the choice to ask every voter. It must also work in an outage, which config update does not.
func (r Round) offerVoterURLs() message.Choice {
	if r.HasConfigFile {
		return message.Run("check", r.Facts.Cluster).
			After("put all members into endpoints in the configuration (" + joinURLs(r.VoterURLs) + ")")
	}
	return r.runAt("check", r.VoterURLs).OnlyIf("these are the present members")
}

// runAt returns the choice to run a command with other endpoints.
func (r Round) runAt(verb string, urls []string) message.Choice {
	return message.Run(verb, r.Facts.Cluster).Inheriting(message.NoEndpoints).
		With(message.Flag{Name: "--endpoints", Value: joinURLs(urls)})
}

func joinURLs(urls []string) string { return message.SafeLine(strings.Join(urls, ",")) }

// IsInMaintenance reports whether announced maintenance lasts at the time of the round.
func (r Round) IsInMaintenance() bool { return r.Survey.Time.Before(r.Maintenance) }

// excuse separates the findings that maintenance explains: lost redundancy, while clients are served.
func (r Round) excuse(found []message.Finding) (problems, excused []message.Finding) {
	for _, f := range found {
		if f.IsTolerated && f.Severity != message.Critical && r.IsInMaintenance() {
			excused = append(excused, f)
		} else {
			problems = append(problems, f)
		}
	}
	return problems, excused
}

// Voters returns the peer URLs of the voters that have started, sorted. It is empty unless one cluster serves.
func (r Round) Voters() (voters []string) {
	if r.Survey.Healthy == 0 || len(r.Survey.ClusterIDs) != 1 {
		return nil
	}
	for _, m := range r.Survey.Listed {
		voters = addVoter(voters, m.Name, m.PeerURLs, m.IsLearner)
	}
	return voters
}

// HasOtherVotersThan reports whether a backup of this cluster lacks the present voters. A backup of another cluster id
// lacks none, because such a cluster is new, or a restore takes its first backup.
func (r Round) HasOtherVotersThan(backup catalog.Manifest) bool {
	var stored []string
	for _, m := range backup.Members {
		stored = addVoter(stored, m.Name, m.PeerURLs, m.Learner)
	}
	voters := r.Voters()
	return len(voters) > 0 && len(stored) > 0 && backup.ClusterID == r.Survey.ClusterIDs[0] &&
		!slices.Equal(stored, voters)
}

// addVoter adds the peer URLs of a member to a sorted list, if it votes and has started.
func addVoter(voters []string, name string, peerURLs []string, isLearner bool) []string {
	if name == "" || isLearner {
		return voters
	}
	return slices.Sorted(slices.Values(append(voters, strings.Join(slices.Sorted(slices.Values(peerURLs)), ","))))
}
