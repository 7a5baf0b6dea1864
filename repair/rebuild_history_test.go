package repair

import (
	"testing"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/storage/catalog"
)

func TestServesRestoredData(t *testing.T) {
	lines := []catalog.Line{{ClusterID: "old", Source: catalog.LineLive}, {ClusterID: "new", Source: catalog.LineRestore}}
	for _, c := range []struct {
		serving, noted string
		want           bool
	}{
		{"new", "", true},
		{"unrecorded", "unrecorded", true},
		{"old", "", false}, // an etcd that starts empty at the old address has the old id
		{"foreign", "new", false},
		{"", "", false},
	} {
		members := []diagnosis.Member{{Answer: diagnosis.Serves, ClusterID: c.serving}}
		if got := ServesRestoredData(members, lines, c.noted); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
