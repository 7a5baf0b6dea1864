package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A process is the pod's only if its whole command line is: another control plane may run on the same machine.
func TestPodProcess(t *testing.T) {
	file := filepath.Join(t.TempDir(), "kube-apiserver.yaml")
	text := "kind: Pod\nspec:\n  containers:\n  - command: [kube-apiserver, --secure-port=6444, " +
		"--advertise-address=$(HOST)]\n"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p, err := ReadStaticPod(file)
	if err != nil {
		t.Fatal(err)
	}
	if p.Port() != "6444" || p.Program() != "kube-apiserver" {
		t.Errorf("port %s, program %s", p.Port(), p.Program())
	}
	for line, want := range map[string]bool{
		"/usr/local/bin/kube-apiserver --secure-port=6444 --advertise-address=10.0.0.1": true,
		"kube-apiserver --secure-port=6443 --advertise-address=10.0.0.1":                false,
		"kube-apiserver --secure-port=6444":                                             false,
		"etcd --secure-port=6444 --advertise-address=10.0.0.1":                          false,
		"": false,
	} {
		if got := p.IsFirstContainer(strings.Fields(line)); got != want {
			t.Errorf("%q: %v", line, got)
		}
	}
}
