package local

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// A unit is enabled, unless it is generated. systemctl refuses that, and the rebuild could never end.
func TestEnableUnit(t *testing.T) {
	for state, want := range map[string]string{"disabled": "etcd.service\n", "generated": ""} {
		enabled := filepath.Join(t.TempDir(), "enabled")
		fakeProgram(t, "systemctl", `for last; do :; done
case "$*" in *show*) echo UnitFileState=`+state+` ;; *enable*) echo $last >`+enabled+" ;; esac")

		member := hostapi.Member{Name: "m1", Service: hostapi.Service{Systemd: "etcd"}}
		err := new(Host).Apply(t.Context(), hostapi.ApplyRequest{Action: hostapi.ActEnable, Member: member})
		if got, _ := os.ReadFile(enabled); err != nil || string(got) != want {
			t.Errorf("a unit that is %s: enabled %q, want %q; %v", state, got, want, err)
		}
	}
}
