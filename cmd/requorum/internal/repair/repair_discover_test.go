package repair

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

func TestSearchWithoutEtcdOffersEachWayOut(t *testing.T) {
	env := &wiring.Env{App: cli.New([]string{"repair"}, cli.Streams{})}
	env.Flags = pflag.NewFlagSet("repair", pflag.ContinueOnError)
	env.Flags.String("data-dir", "", "")

	err := explainFailedSearch(message.Usage("%w", setup.ErrNoServer), repairFlags{})
	offered, ok := errors.AsType[*message.Error](err)
	if !ok || cli.ExitCode(err, 0) != exitcode.Usage {
		t.Fatalf("exit code %d: %v", cli.ExitCode(err, 0), err)
	}

	var got []string
	for _, c := range offered.Offer.Choices {
		_, words, _ := strings.Cut(env.Spell(c.Command), " ") // the program is this test
		got = append(got, words)
	}
	want := []string{"repair --data-dir DIR", "restore --store URL --data-dir DIR", "repair"}
	if !slices.Equal(got, want) {
		t.Errorf("offered %q, want %q", got, want)
	}
}
