package decide

import (
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
)

// An Objection is a harm that a rule has found in a command, with the flags and states that answer it.
type Objection struct {
	Rule       message.Code
	Harm       Harm
	Outcome    Outcome
	What, Risk string
	// Answer has the choices that would answer this objection if it were the only one.
	Answer *message.Offer

	states    []candidate      // between which the person chooses
	answers   []message.Choice // of which the command needs one, whatever its state is
	inAnswers []candidate      // the states that these answers select
	instead   []message.Choice // other commands, which lose less than this one
	otherwise []message.Choice // other commands, which lose more

	runsOtherState bool // a healthy cluster serves another revision than that of the source

	call message.Call // completes the commands in its text
}

// A Decision is what the rules have found.
type Decision struct {
	Objections []Objection
	// Offer has the choices that answer all objections which stop the command. It is nil if the command can continue.
	Offer *message.Offer
}

// Assess applies the rules of the request's action.
func Assess(f Facts, r Request) Decision {
	var d Decision
	var obstacles []Objection
	for _, rule := range policy {
		if !slices.Contains(rule.actions, r.Action) || slices.ContainsFunc(rule.passedBy, r.gives) {
			continue
		}
		for _, found := range rule.find(f, r) {
			found.Rule, found.Harm, found.Outcome = rule.id, rule.harm, rule.outcome
			found.Answer, found.call = offer(f, r, found), r.Call
			d.Objections = append(d.Objections, found)
			if found.Outcome != Warn {
				obstacles = append(obstacles, found)
			}
		}
	}
	if len(obstacles) > 0 {
		d.Offer = offer(f, r, obstacles...)
	}
	return d
}

// Refuses reports whether the command is refused for one of these harms.
func (d Decision) Refuses(harms ...Harm) bool {
	return slices.ContainsFunc(d.Objections, func(f Objection) bool {
		return f.Outcome == Refuse && slices.Contains(harms, f.Harm)
	})
}

// Fails reports whether the offer also leads out of a failed check.
func (d Decision) Fails() bool {
	return slices.ContainsFunc(d.Objections, func(f Objection) bool { return f.Outcome == Fail })
}

// Refusals returns the objections that refuse the command. All have the offer of the decision.
func (d Decision) Refusals() (refusals []agents.Refusal) {
	for _, f := range d.Objections {
		if f.Outcome == Refuse {
			refusals = append(refusals, agents.Refusal{What: f.What, Risk: f.Risk, Flag: f.flags(),
				Offer: d.Offer, Rule: f.Rule, SharesOffer: true})
		}
	}
	return refusals
}

// Commands returns the offer for a person who has not called the command yet, as in the output of check.
func (d Decision) Commands(r Request) *message.Offer {
	choices := []message.Choice{message.Repeat()}
	if d.Offer != nil {
		choices = slices.Clone(d.Offer.Choices)
	}
	for i, c := range choices {
		if c.Command.Repeats() {
			choices[i].Command = r.Command(string(r.Action)).With(r.joinGone(c.Command.Flags)...)
		}
	}
	return message.Of(choices...)
}

// Err returns the refusals as one error, or nil.
func (d Decision) Err() error { return agents.JoinRefusals(d.Refusals()) }

// Warnings returns the objections that a person must see, although the command continues.
func (d Decision) Warnings() []Objection {
	return slices.DeleteFunc(slices.Clone(d.Objections), func(f Objection) bool { return f.Outcome != Warn })
}

// flags returns the flags that answer the objection or, if no flag does, the other commands.
func (f Objection) flags() string {
	own := slices.DeleteFunc(slices.Clone(f.Answer.Choices), func(c message.Choice) bool { return !c.Command.Repeats() })
	if len(own) == 0 {
		return f.Answer.Map(f.call.Complete).String()
	}
	for i, c := range own {
		if len(c.Command.Flags) > 0 { // programs append them to their command
			own[i].First = ""
		}
	}
	return message.Of(own...).String()
}

// String returns the objection in one line, with the choice that loses least, and other commands that have a condition.
func (f Objection) String() string {
	if len(f.Answer.Choices) == 0 {
		return f.What + "; " + f.Risk
	}
	text := f.What + "; " + f.Risk + ": " + f.Answer.Map(f.call.Complete).Choices[0].String()
	for _, c := range message.Of(f.otherwise...).Map(f.call.Complete).Choices {
		if c.If != "" {
			text += "; if " + c.If + ": " + c.String()
		}
	}
	return text
}
