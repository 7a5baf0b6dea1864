package local

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// A script can ignore its arguments, and would start an empty cluster if it were asked for its version.
func TestScriptOfUnitIsNotRun(t *testing.T) {
	for _, name := range []string{"etcd-start.sh", "etcd"} {
		dir := t.TempDir()
		script, trace := filepath.Join(dir, name), filepath.Join(dir, "ran")
		if err := os.WriteFile(script, []byte("#!/bin/sh\n>"+trace+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		show(t, "Id=etcd.service\nLoadState=loaded\nActiveState=inactive\n"+
			"ExecStart={ path="+script+" ; argv[]="+script+" ; ignore_errors=no }\n")
		member := hostapi.Member{Name: "a", DataDir: filepath.Join(dir, "data"), PeerURL: "http://127.0.0.1:1",
			ClientURL: "http://127.0.0.1:2", Service: hostapi.Service{Systemd: "etcd"}}
		state, err := New(Options{}).Inspect(t.Context(), hostapi.InspectRequest{Member: member, Deep: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(trace); err == nil {
			t.Errorf("%s was run", name)
		}
		if f := state.Flags; f == nil || f.Complete || f.DataDir != "" {
			t.Errorf("the settings in %s are unknown, and were taken for %+v", name, f)
		}
	}
}

func TestBackupUnitIsNoServer(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"etcd": "/etcdmain.Main", "etcd-backup.sh": "#!/bin/sh\n",
		"systemctl": `#!/bin/sh
case "$*" in
*list-unit-files*) printf 'etcd-backup.service static -\netcd.service enabled enabled\n'; exit;;
*etcd-backup.service) program=etcd-backup.sh;;
*) program=etcd;;
esac
echo LoadState=loaded
echo Environment=ETCD_DATA_DIR=` + dir + `/data
echo "ExecStart={ path=` + dir + `/$program ; argv[]=` + dir + `/$program ; ignore_errors=no }"
`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	servers, err := Installed(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var units []string
	for _, s := range servers {
		if s.PID == 0 && s.Service.Systemd != "" { // other tests run servers
			units = append(units, s.Service.Systemd)
		}
	}
	if !slices.Equal(units, []string{"etcd"}) {
		t.Errorf("the units %v count as servers", units)
	}
}
