package restore

import (
	"encoding/json"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// UnmarshalJSON implements [json.Unmarshaler]. Released versions have stored some facts only as sentences, so it fills
// the fields that their plans lack. A field that is set stays as it is.
func (p *Plan) UnmarshalJSON(data []byte) error {
	type fields Plan
	err := json.Unmarshal(data, (*fields)(p))
	if err != nil {
		return err
	}

	p.LastServed.decodeKind()
	p.Source.decodeSentences()
	p.decodeChecks()
	p.decodeShortTexts()
	return nil
}

func (m *Moment) decodeKind() {
	switch {
	case m.Kind != "", m.Basis == "":
	case message.IsStillServing(m.Basis):
		m.Kind = MomentServing
	case message.IsLastWrite(m.Basis):
		m.Kind = MomentLastWrite
	default:
		m.Kind = MomentStored
	}
}

func (s *Source) decodeSentences() {
	if s.FewLogs == (history.FewLogs{}) {
		s.FewLogs.Read, s.FewLogs.Voters = message.FewLogs(s.Gap)
	}

	short := message.ShortSourceNote(s.Note)
	if s.ShortNote == nil && short != s.Note {
		s.ShortNote = &short
	}
}

func (p *Plan) decodeChecks() {
	for i, c := range p.Checks {
		if c.Name == hostapi.FlagsCheck && c.Severity == message.UnknownSeverity && message.AreSeenFlagsRight(c.What) {
			p.Checks[i].Quiet = true
		}
	}
}

func (p *Plan) decodeShortTexts() {
	for _, note := range p.Notes {
		short := message.ShortPlanNote(note)
		if p.ShortNotes[note] == "" && short != note {
			p.shortenNote(note, short)
		}
	}

	for name, b := range p.Gate {
		short := message.ShortBaseline(b.Detail)
		if b.Short == "" && short != b.Detail {
			b.Short = short
			p.Gate[name] = b
		}
	}
}
