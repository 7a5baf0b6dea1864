package message

import (
	"bytes"
	"encoding/json"
)

// UnrecordedRestore is the alert of the first backup after a restore that no store knows. The records of suspicious
// backups contain this text, and serve recognizes the alert by it.
const UnrecordedRestore = "etcd seems restored, but no restore is recorded yet. That is expected until you have run " +
	"restore --finish. If you did not restore etcd, find out who did"

// A Code names what a finding is about, such as "quorum" or "flags". Decisions read the code, and never the text. The
// package that finds it declares the constant. The codes of alerts are a closed set, because they are labels of
// metrics.
type Code string

// A Finding is the result of one check of a cluster, its hosts, its backups or the service. It stays the same value
// from the code that finds it to the terminal, an alert or a page. Its JSON is that of an alert; for other shapes, see
// [MarshalViews].
type Finding struct {
	Name     Code     `json:"name"`
	Subject  string   `json:"-"` // the member, endpoint, store or backup that it is about, or ""
	Severity Severity `json:"severity"`
	What     string   `json:"what"`
	Err      error    `json:"-"` // the error that What quotes, or nil

	Advice string `json:"advice,omitempty"`
	// Offer has the commands of Advice as values, or is nil. [Finding.Advise] sets both.
	Offer *Offer `json:"choices,omitempty"`
	// IsRemedy reports that the first choice is another command than repair, and that repair would run it.
	IsRemedy bool `json:"-"`
	// First is a step that cannot wait. People read it before anything else.
	First string `json:"first,omitempty"`

	// Cause is the Name of a finding of the same cluster that explains this one. People are not notified of this
	// finding while the cause exists.
	Cause Code `json:"cause,omitempty"`
	// Quiet reports that people need not be told, because nothing is to be done, or another replica of serve tells them.
	Quiet bool `json:"-"`
	// Fading reports that the problem seems to be ending. People get neither the problem nor its recovery yet.
	Fading bool `json:"-"`
	// Irreversible reports that data is lost. The end of such a problem is no recovery, and people are not notified of it.
	Irreversible bool `json:"-"`

	// These show whether a problem has changed between two observations.
	Degree      int      `json:"-"` // of two findings with the same severity, the higher one is worse
	Members     []string `json:"-"` // that What names
	IsTolerated bool     `json:"-"` // members or nodes do not serve, and clients are served without them
	Escalates   bool     `json:"-"` // no redundancy is left, which is critical if it lasts
}

// About returns the finding with a subject.
func (f Finding) About(subject string) Finding {
	f.Subject = subject
	return f
}

// Advise replaces the advice. Without choices, it removes it.
func (f *Finding) Advise(choices ...Choice) {
	f.Advice, f.Offer = "", nil
	if len(choices) > 0 {
		f.Offer = Of(choices...)
		f.Advice = f.Offer.Sentence()
	}
}

// Offering returns the finding with these choices as its advice.
func (f Finding) Offering(choices ...Choice) Finding {
	f.Advise(choices...)
	return f
}

// ByRepair returns the finding with requorum repair in the place of the command that repair would run.
func (f Finding) ByRepair(cluster string) Finding {
	if !f.IsRemedy || f.Offer == nil {
		return f
	}
	remedy := f.Offer.Choices[0]
	repair := Run("repair", cluster).OnlyIf(remedy.If)
	repair.Command.Program = remedy.Command.Program
	f.IsRemedy = false
	return f.Offering(append([]Choice{repair}, f.Offer.Choices[1:]...)...)
}

// Equal reports whether two findings make the same alert.
func (f Finding) Equal(other Finding) bool {
	readsSame := f.Name == other.Name && f.Severity == other.Severity && f.What == other.What &&
		f.Advice == other.Advice && f.First == other.First && f.Cause == other.Cause
	return readsSame && f.Quiet == other.Quiet && f.Fading == other.Fading && f.Irreversible == other.Irreversible
}

// Detail returns What, followed by the advice if that has no commands, which need lines of their own.
func (f Finding) Detail() string {
	if f.Offer != nil {
		return f.What
	}
	return f.What + prefixed("; ", f.Advice)
}

// String returns the subject, the code and the detail.
func (f Finding) String() string {
	text := string(f.Name) + ": " + f.Detail()
	if f.Subject != "" {
		return f.Subject + ": " + text
	}
	return text
}

// MarshalViews returns findings as a JSON list in the shape that view gives each of them. Plans, stored results and
// the output of commands each have a shape that must stay.
func MarshalViews[V any](findings []Finding, view func(Finding) V) ([]byte, error) {
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false) // the encoder of the whole document decides
	err := encoder.Encode(mapList(findings, view))
	return text.Bytes(), err
}

// UnmarshalViews reads what [MarshalViews] has written.
func UnmarshalViews[V any](text []byte, finding func(V) Finding) ([]Finding, error) {
	var views []V
	err := json.Unmarshal(text, &views)
	return mapList(views, finding), err
}

// mapList converts each element. A nil list stays nil and an empty one empty, because they differ in JSON.
func mapList[From, To any](list []From, convert func(From) To) []To {
	if list == nil {
		return nil
	}
	converted := make([]To, len(list))
	for i, element := range list {
		converted[i] = convert(element)
	}
	return converted
}

// Severity of a finding, as in the output of requorum check.
type Severity string

// The severities. Unknown means that something could not be judged. A critical finding stops a restore.
const (
	OK              Severity = "ok"
	Warning         Severity = "warning"
	UnknownSeverity Severity = "unknown"
	Critical        Severity = "critical"
)

// Rank orders severities: critical outweighs unknown, and unknown outweighs a warning; OK and "" are 0.
func (s Severity) Rank() int {
	switch s {
	case Warning:
		return 1
	case UnknownSeverity:
		return 2
	case Critical:
		return 3
	}
	return 0
}
