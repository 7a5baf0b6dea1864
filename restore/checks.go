package restore

import "github.com/requorum/requorum/internal/message"

// The codes of other checks that decisions read.
const (
	VersionCheck    message.Code = "server version" // readiness does not count it as a check of the data
	ContentCheck    message.Code = "content"
	hostCheck       message.Code = "host"
	predictionCheck message.Code = "prediction"
	QuorumCheck     message.Code = "quorum"
)

// Checks are the findings of a plan before anything is changed, or the proof of a run. Their subjects are members. Only
// a critical one stops a restore. An unknown one is Quiet if all that could be checked is right.
type Checks []message.Finding

// checkView is a finding in plans and reports.
type checkView struct {
	Name     message.Code `json:"name"`
	Member   string       `json:"member,omitempty"`
	Status   string       `json:"status"`
	Detail   string       `json:"detail"`
	PartlyOK bool         `json:"partly_ok,omitempty"`
}

const statusFailed = "failed"

// StatusOf returns a severity as plans and reports name it.
func StatusOf(s message.Severity) string {
	if s == message.Critical {
		return statusFailed
	}
	return string(s)
}

// MarshalJSON implements [json.Marshaler].
func (all Checks) MarshalJSON() ([]byte, error) {
	return message.MarshalViews(all, func(f message.Finding) checkView {
		return checkView{f.Name, f.Subject, StatusOf(f.Severity), f.Detail(), f.Quiet}
	})
}

// UnmarshalJSON implements [json.Unmarshaler].
func (all *Checks) UnmarshalJSON(text []byte) (err error) {
	*all, err = message.UnmarshalViews(text, func(v checkView) message.Finding {
		severity := message.Severity(v.Status)
		if v.Status == statusFailed {
			severity = message.Critical
		}
		return message.Finding{Name: v.Name, Subject: v.Member, Severity: severity, What: v.Detail, Quiet: v.PartlyOK}
	})
	return err
}
