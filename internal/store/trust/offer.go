package trust

import "github.com/requorum/requorum/internal/text/advice"

// OfferUnsigned returns the choice to repeat a call with data that has no valid signature. state names that data.
func OfferUnsigned(state ...advice.Flag) advice.Choice {
	return advice.Repeat(state...).With(advice.Switch(Flag)).OnlyIf("you know that a machine of yours has stored it")
}
