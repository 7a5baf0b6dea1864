package restore

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// A stalledHost never answers.
type stalledHost struct{ Host }

func (stalledHost) Inspect(ctx context.Context, _ InspectRequest) (State, error) {
	<-ctx.Done()
	return State{}, ctx.Err()
}

func TestSlowHostLeavesTimeForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begun, members := time.Now(), limitHosts([]Placed{{Member: Member{Name: "m1"}, On: stalledHost{}}})
		for range 3 {
			_, errs, err := inspectMembers(ctx, members, InspectRequest{})
			if err != nil || !errors.Is(errs["m1"], errSlowHost) || time.Since(begun) != 40*time.Second {
				t.Fatalf("after %s: %v, %v", time.Since(begun), errs, err)
			}
		}
	})
}

func TestFencedMachines(t *testing.T) {
	at := func(name, host string) Placed {
		return Placed{Member: Member{Name: name, PeerURL: "http://" + host + ":2380"}}
	}
	members := []Placed{at("gone", "h1"), at("shares", "h2"), at("rebuilt", "h2"), at("left out", "h3")}
	got := fencedMachines(members, []string{"rebuilt"}, []string{"gone", "shares", "rebuilt"})
	if want := []string{"gone", "h1", "shares"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
