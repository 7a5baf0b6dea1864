package files

import (
	"context"
	"errors"
	"testing"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
)

// A namedHost has one file, which contains its name.
type namedHost struct {
	hostapi.Host
	name string
}

func (h namedHost) Inspect(_ context.Context, r hostapi.InspectRequest) (hostapi.State, error) {
	if h.name == "down" {
		return hostapi.State{}, errors.New("no route")
	}
	return hostapi.State{File: &kube.File{Data: []byte(h.name), Missing: r.File != "/a"}}, nil
}

func TestCollectChoosesTheHost(t *testing.T) {
	open := func(name string) (hostapi.Host, error) { return namedHost{name: name}, nil }
	for _, c := range []struct {
		members []hostapi.Member
		want    string
	}{{nil, "local"}, {[]hostapi.Member{{Host: "far"}, {Host: "local"}}, "local"},
		{[]hostapi.Member{{Host: "down"}, {Host: "far"}}, "far"}} {
		set, failed := readOnHosts(t.Context(), c.members, []string{"/a", "/b"}, open)
		if string(set["/a"]) != c.want || len(failed) != 1 || failed["/b"] == nil {
			t.Errorf("%v: got %q and %v, want the file of %s", c.members, set, failed, c.want)
		}
	}
}
