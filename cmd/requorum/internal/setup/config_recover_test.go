package setup

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/storage/catalog"
)

// New machines need the stored files first. A control plane that is installed without them gets a new CA.
func TestDescribeNewMachines(t *testing.T) {
	const files, restore = "\n  requorum restore-files dcs", "\n  requorum restore dcs --fenced m1"
	for stored, want := range map[string]string{
		"":                           "and run:" + restore,
		"/etc/etcd/ca.key":           "and run:" + files + restore,
		"/etc/kubernetes/ssl/ca.key": "the steps that it prints:" + files,
	} {
		m := catalog.Manifest{Cluster: "dcs", Members: []catalog.Member{{Name: "m1"}}, Files: strings.Fields(stored)}
		if got := describeNewMachines(m, "requorum.yaml"); !strings.HasSuffix(got, want) {
			t.Errorf("with the files %q, the steps do not end with %q:\n%s", stored, want, got)
		}
	}
}
