package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

const uid, gid, otherGroup = 64001, 64002, 64003

func serviceUserIn(groups ...uint32) ServiceUser {
	return ServiceUser{Name: "service", Credential: &syscall.Credential{Uid: uid, Gid: gid, Groups: groups}}
}

// export returns a directory of root that every user can reach.
func export(t *testing.T, mode os.FileMode) string {
	t.Helper()
	need.Root(t)
	dir := t.TempDir()
	must(t, os.Chmod(filepath.Dir(dir), 0o755))
	must(t, os.Chmod(dir, mode))
	return dir
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mustName(t *testing.T, err error, advice string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), advice) {
		t.Errorf("got %v, want an error with %q", err, advice)
	}
}

func mustBeEmpty(t *testing.T, dir string) {
	t.Helper()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%s has %v (%v)", dir, left, err)
	}
}

func TestNewDirectory(t *testing.T) {
	for _, mode := range []os.FileMode{0o755, 0o777} {
		d := sharedDir{Path: filepath.Join(export(t, mode), "backups"), Cluster: "dcs"}
		must(t, serviceUserIn().Create(t.Context(), d))
		must(t, serviceUserIn().Try(t.Context(), d))
		mustBeEmpty(t, d.Path)
	}
}

func TestFurtherGroupCounts(t *testing.T) {
	d := sharedDir{Path: export(t, 0o770), Cluster: "dcs"}
	must(t, os.Chown(d.Path, 0, otherGroup))
	mustName(t, serviceUserIn().Try(t.Context(), d), "chown -R service:")
	must(t, serviceUserIn(otherGroup).Try(t.Context(), d))
}

func TestBackupsOfAnotherUser(t *testing.T) {
	d := sharedDir{Path: export(t, 0o700), Cluster: "dcs"}
	must(t, os.Mkdir(filepath.Join(d.Path, "dcs"), 0o700))
	must(t, os.Chown(d.Path, uid, gid))
	mustName(t, serviceUserIn().Try(t.Context(), d), "chown -R service:")
}

// Without the capabilities for files, root is a user like any other, as it is on an export with root_squash.
func TestSquashedRoot(t *testing.T) {
	const variable = "REQUORUM_TEST_SQUASHED"
	if os.Getenv(variable) == "" {
		need.Root(t)
		need.Programs(t, "setpriv")
		cmd := exec.Command("setpriv", "--bounding-set=-dac_override,-dac_read_search,-chown,-fowner", os.Args[0],
			"-test.run=^TestSquashedRoot$")
		cmd.Env = append(os.Environ(), variable+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}

	onlyRootWrites := export(t, 0o755)
	mustName(t, serviceUserIn().Create(t.Context(), sharedDir{Path: filepath.Join(onlyRootWrites, "backups")}),
		"no_root_squash")
	mustBeEmpty(t, onlyRootWrites)

	allWrite := export(t, 0o777)
	mustName(t, serviceUserIn().Try(t.Context(), sharedDir{Path: allWrite, Cluster: "dcs"}), "no_root_squash")
	mustBeEmpty(t, allWrite)
}
