package backup

import (
	"errors"
	"testing"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
	"github.com/requorum/requorum/storage/repository"
)

// Only the cluster whose history is confirmed may delete backups while two share a name.
func TestRefuseForeign(t *testing.T) {
	const production, staging = "aaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbb"
	repo, err := repository.New(repository.Options{Cluster: "dcs",
		Stores: []repository.Named{{Name: "main", Store: memory.New(nil)}}})
	if err != nil {
		t.Fatal(err)
	}
	line := func(cluster string, elsewhere, accepted bool) catalog.Line {
		return catalog.Line{Line: "l" + cluster[:11], ClusterID: cluster, Source: catalog.LineLive,
			Elsewhere: elsewhere, Accepted: accepted}
	}
	both := []catalog.Line{line(production, false, false), line(staging, true, false)}
	for _, tc := range []struct {
		name    string
		lines   []catalog.Line
		cluster string
		refused bool
	}{
		{"one cluster", both[:1], production, false},
		{"one cluster that does not answer", both[:1], "", false},
		{"production, beside an unconfirmed line", both, production, false},
		{"staging", both, staging, true},
		{"either of them, which does not answer", both, "", true},
		{"a third one", both, "cccccccccccccccc", true},
		{"staging, confirmed", []catalog.Line{both[0], line(staging, true, true)}, staging, false},
	} {
		if err := refuseUnconfirmed(t.Context(), repo, tc.lines, tc.cluster); errors.Is(err, ErrForeign) != tc.refused {
			t.Errorf("%s: %v, refused should be %v", tc.name, err, tc.refused)
		}
	}
}
