package repair

import (
	"slices"
	"time"
)

// ServiceFacts are what is known about the service that has protected the cluster.
type ServiceFacts struct {
	IsInPod bool // as with the Helm chart

	LastMachine string // on which it was last seen, or ""
	LastSeen    time.Time
	Began       time.Time // when this command began

	// Replaced are the names of machines that cannot have it any more: this one, and those that stay off.
	Replaced []string
}

// A ServicePlace is where the service runs now.
type ServicePlace int

// The places.
const (
	ServiceNowhere        ServicePlace = iota
	ServiceInPod                       // it returns together with its cluster
	ServiceElsewhere                   // it has worked since this command began
	ServiceMaybeElsewhere              // an idle service leaves no trace, so only a person knows
)

// Place returns where the service runs now.
func (f ServiceFacts) Place() ServicePlace {
	switch {
	case f.IsInPod:
		return ServiceInPod
	case f.LastSeen.After(f.Began):
		return ServiceElsewhere
	case f.LastMachine == "", slices.Contains(f.Replaced, f.LastMachine):
		return ServiceNowhere
	}
	return ServiceMaybeElsewhere
}
