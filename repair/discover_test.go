package repair

import (
	"errors"
	"slices"
	"testing"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func TestSearchWithoutEtcdOffersEachWayOut(t *testing.T) {
	err := Request{}.explainFailedSearch(message.Usage("%w", setup.ErrNoServer))
	offered, ok := errors.AsType[*message.Error](err)
	if !ok || exitcode.Of(err) != exitcode.Usage {
		t.Fatalf("exit code %d: %v", exitcode.Of(err), err)
	}

	var got []string
	for _, c := range offered.Offer.Choices {
		got = append(got, c.Command.String())
	}
	want := []string{"--data-dir DIR", "requorum restore --store URL --data-dir DIR", "the same command"}
	if !slices.Equal(got, want) {
		t.Errorf("offered %q, want %q", got, want)
	}
}
