package restore

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/restore/hostapi"
)

// A stalledHost never answers.
type stalledHost struct{ hostapi.Host }

func (stalledHost) Inspect(ctx context.Context, _ hostapi.InspectRequest) (hostapi.State, error) {
	<-ctx.Done()
	return hostapi.State{}, ctx.Err()
}

func TestSlowHostLeavesTimeForTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		begun, members := time.Now(), limitHosts([]hostapi.Placed{{Name: "m1", On: stalledHost{}}})
		for range 3 {
			_, errs, err := inspectMembers(ctx, members, hostapi.InspectRequest{})
			if err != nil || !errors.Is(errs["m1"], errSlowHost) || time.Since(begun) != 40*time.Second {
				t.Fatalf("after %s: %v, %v", time.Since(begun), errs, err)
			}
		}
	})
}

func TestFencedMachines(t *testing.T) {
	at := func(name, host string) hostapi.Placed {
		return hostapi.Placed{Name: name, PeerURL: "http://" + host + ":2380"}
	}
	members := []hostapi.Placed{at("gone", "h1"), at("shares", "h2"), at("rebuilt", "h2"), at("left out", "h3")}
	got := fencedMachines(members, []string{"rebuilt"}, []string{"gone", "shares", "rebuilt", "renamed"})
	if want := []string{"gone", "h1", "shares", "renamed"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHostProblemsAreSortedByTheirCodes(t *testing.T) {
	expired := hostapi.Problem{Check: "tls files", Detail: "a", TLSFile: "/peer.pem"}
	state := hostapi.State{Flags: &hostapi.Flags{From: "unit etcd"}, Problems: []hostapi.Problem{
		expired, expired,
		{Check: "flags", Detail: "b", Origin: "unit etcd"},
		{Check: "flags", Detail: "c"},
		{Check: "flags", Detail: "d", Warn: true},
		{Check: decide.OwnerCheck, Detail: "e", Warn: true},
	}}

	var got decide.Machine
	addHostProblems(&got, hostapi.Member{}, state, diagnosis.Read)

	want := decide.Machine{Certificates: []string{"a"}, TLSFiles: []string{"/peer.pem"},
		Settings: []string{"b", "c (see unit etcd)", "e"}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
