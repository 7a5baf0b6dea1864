package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
)

func TestProgramOfStartCommand(t *testing.T) {
	dir := t.TempDir()
	for name, version := range map[string]string{"etcd-1": etcdtest.V35, "etcd-2": etcdtest.Latest,
		"etcd-2-copy": etcdtest.Latest} {
		program, err := os.ReadFile(etcdtest.Binary(t, "etcd", version))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, name), program, 0o700)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	running := &hostapi.Flags{Program: dir + "/etcd-2"}
	for _, c := range []struct {
		start string
		runs  *hostapi.Flags
		want  string
		warn  bool
	}{
		{"cd / && exec @/etcd-2 --name a &", running, "", false},
		{"cd / && exec @/etcd-2-copy --name a &", running, "", false},
		{"cd / && exec @/etcd-1 --name a &", running,
			"names @/etcd-1, which is etcd " + etcdtest.V35 + ": write @/etcd-2 in", true},
		{"cd / && exec @/etcd-1 --name a &", nil, "", false},
		{"cd / && exec @/etcd --name a &", running, "names @/etcd, which is missing: write @/etcd-2 in", false},
		{"cd / && exec @/etcd --name a &", nil, "names @/etcd, which is missing: install it", false},
		{"@/etcd --name a &", &hostapi.Flags{Program: dir + "/etcd"}, "which is missing: install it", false},
		{"runuser -u a -- @/etcd --name a &", running, "names @/etcd, which is missing", true},
		{"mount @ && @/etcd --name a &", nil, "", false},
		{"cd @/etcd && ./start.sh --data-dir @/etcd", running, "", false},
		{"systemctl start etcd", running, "", false},
	} {
		start, want := strings.ReplaceAll(c.start, "@", dir), strings.ReplaceAll(c.want, "@", dir)
		p := &memberDirs{data: dir, member: hostapi.Member{Service: hostapi.Service{Start: start}}}
		o := commands{p}.forecast(t.Context())
		found := p.checkProgram(t.Context(), o, c.runs, p.programAccount(o))
		if (len(found) == 0) != (want == "") ||
			want != "" && (!strings.Contains(found[0].Detail, want) || found[0].Warn != c.warn) {
			t.Errorf("%s: %+v, want %q", c.start, found, want)
		}
	}
}
