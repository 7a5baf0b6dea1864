package restore

import (
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// A host of 32 bits takes what it can open, and no more: otherwise a restore would end after everything had been sent
// there.
func TestSmallHost(t *testing.T) {
	r := restorationOf(&Options{Members: []hostapi.Placed{{Name: "small"}, {Name: "large"}}})
	o := &observation{states: map[string]hostapi.State{"small": {MaxDatabase: 1 << 31}, "large": {}}}
	failed := func(size int64) (members []string) {
		for _, c := range r.fleet.checkSizes(o, size) {
			if c.Name == "architecture" && c.Severity == message.Critical {
				members = append(members, c.Subject)
			}
		}
		return members
	}
	if got := failed(1 << 31); got != nil {
		t.Errorf("a database that fits is refused on %v", got)
	}
	if got := failed(1<<31 + 1); !slices.Equal(got, []string{"small"}) {
		t.Errorf("a database that is too large is refused on %v", got)
	}
}

func TestUnknownVersionSaysWhereToFindIt(t *testing.T) {
	_, _, err := restorationOf(&Options{}).fleet.findVersion(&observation{}, &databaseSource{})
	if err == nil || !strings.Contains(err.Error(), "etcd --version") {
		t.Errorf("without a version, the error is %v", err)
	}
}
