package drills

import (
	"strings"
	"testing"
)

// Nothing can be installed in a pod.
func TestOtherVersionInAPod(t *testing.T) {
	for host, wantsHelm := range map[string]bool{"": false, "10.96.0.1": true} {
		t.Setenv("KUBERNETES_SERVICE_HOST", host)
		r := Report{Kind: Sandbox}
		r.Source.Etcd, r.Versions.Etcd = "3.6.5", "3.7.3"
		r.noteOtherVersion()
		if len(r.Notes) != 1 || strings.Contains(r.Notes[0], "settings.etcd_binary") != wantsHelm {
			t.Errorf("with the API server %q, the notes are %q", host, r.Notes)
		}
	}
}
