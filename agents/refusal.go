package agents

import (
	"errors"
	"fmt"

	"github.com/requorum/requorum/internal/message"
)

// Refusal is a question that only the operator can answer. As an error it stops the restore before any change, with
// exit code 14.
type Refusal struct {
	What string `json:"what"` // what was found, and where
	Risk string `json:"risk"` // what can happen with the flag, or with each of the alternatives
	Flag string `json:"flag"` // the flag to give, or the alternatives joined by " or "
	// Offer has the alternatives of Flag as values. It is nil in the refusals of other programs.
	Offer *message.Offer `json:"choices,omitempty"`
	// Rule names the rule of requorum that has refused. It can be empty.
	Rule message.Code `json:"-"`
	// SharesOffer reports that Offer answers all refusals of a command together, while Flag answers only this refusal.
	SharesOffer bool `json:"-"`
	// Configurable reports that the configuration can also answer the question.
	Configurable bool `json:"-"`
}

// Offering returns the refusal with the choices that answer it, in Offer and in Flag.
func (r Refusal) Offering(choices ...message.Choice) Refusal {
	r.Offer, r.SharesOffer = message.Of(choices...), false
	r.Flag = r.Offer.String()
	return r
}

func (r Refusal) Error() string {
	return fmt.Sprintf("%s; %s (%s)", r.What, r.Risk, r.Flag)
}

// SplitRefusals separates the refusals in a joined error from its other errors. It does not unwrap errors with added
// context, so a wrapped Refusal stays in rest.
func SplitRefusals(err error) (refusals []Refusal, rest error) {
	if err == nil {
		return nil, nil
	}
	switch e := any(err).(type) { // not errors.As, which would unwrap err
	case Refusal:
		return []Refusal{e}, nil
	case interface{ Unwrap() []error }:
		var others []error
		for _, part := range e.Unwrap() {
			r, o := SplitRefusals(part)
			refusals = append(refusals, r...)
			others = append(others, o)
		}
		if len(refusals) > 0 {
			return refusals, errors.Join(others...)
		}
	}
	return nil, err
}

// JoinRefusals is the inverse of [SplitRefusals]. It returns nil without refusals.
func JoinRefusals(refusals []Refusal) error {
	errs := make([]error, len(refusals))
	for i, r := range refusals {
		errs[i] = r
	}
	return errors.Join(errs...)
}
