package setup

import (
	"strings"
	"testing"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/app/setup"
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

func TestHelmIsAdvisedOnlyWithHelm(t *testing.T) {
	for dir, want := range map[string]bool{"/run/requorum/signing": true, "/etc/requorum": false} {
		var out strings.Builder
		m := catalog.Manifest{Files: []string{"/etc/kubernetes/pki/ca.key"},
			Config: []byte(`{"signing_key_file": "` + dir + `/requorum-signing.key"}`)}
		printPodSigners(&cli.App{Streams: cli.Streams{Err: &out}}, m, setup.RecoveredKeys{NewSigner: "new"})
		if strings.Contains(out.String(), "helm upgrade") != want {
			t.Errorf("with the key in %s, the advice is %q", dir, out.String())
		}
	}
}
