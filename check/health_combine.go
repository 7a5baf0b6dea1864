package check

import (
	"reflect"
	"slices"

	"github.com/requorum/requorum/internal/message"
)

// ByName combines all problems with the same name into one, with the worst severity and the texts of all. The combined
// problem has no subject.
func ByName(problems []message.Finding) (combined []message.Finding) {
	var order []message.Code
	groups := map[message.Code][]message.Finding{}
	for _, p := range problems {
		if groups[p.Name] == nil {
			order = append(order, p.Name)
		}
		groups[p.Name] = append(groups[p.Name], p)
	}

	for _, name := range order {
		combined = append(combined, combine(groups[name]))
	}
	return combined
}

// combine returns one finding for a group that is not empty. It gives no advice twice.
func combine(group []message.Finding) message.Finding {
	all := group[0]
	all.Severity = WorstSeverity(group)

	for i := 1; i < len(group); i++ {
		next := group[i]
		all.Subject, all.Fading = "", all.Fading && next.Fading
		all.Irreversible = all.Irreversible || next.Irreversible
		all.What += "; " + next.What

		isRepeated := func(earlier message.Finding) bool { return repeatsAdvice(next, earlier) }
		hasNewAdvice := next.Advice != "" && !slices.ContainsFunc(group[:i], isRepeated)
		switch {
		case all.Advice == "":
			all.Advice, all.Offer = next.Advice, next.Offer
		case hasNewAdvice:
			all.Advice, all.Offer = all.Advice+"; "+next.Advice, nil // both are to be done, so they are no choices
		}
	}
	return all
}

// repeatsAdvice reports whether an earlier finding advises all that f does. Without an offer, the advice of a finding
// is one step by hand.
func repeatsAdvice(f, earlier message.Finding) bool {
	if earlier.Offer == nil {
		return f.Advice == earlier.Advice
	}

	offered := earlier.Offer.Choices
	if f.Offer == nil {
		return slices.ContainsFunc(offered, func(c message.Choice) bool { return c.First == f.Advice })
	}

	for _, choice := range f.Offer.Choices {
		covers := func(c message.Choice) bool {
			bareCommand := message.Choice{Command: c.Command}
			return reflect.DeepEqual(choice, c) || reflect.DeepEqual(choice, bareCommand)
		}
		if !slices.ContainsFunc(offered, covers) {
			return false
		}
	}
	return true
}
