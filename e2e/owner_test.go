package e2e

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// After a backup by root, the user of the service can take, list and expire backups with the same directories.
func TestServiceAfterRoot(t *testing.T) {
	t.Parallel()
	need.Root(t)
	const user = 12345
	c := etcdtest.StartCluster(t, etcdtest.Options{Members: 1})
	dir, err := os.MkdirTemp(filepath.Dir(program), "service-") // which other users can enter
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(dir, user, user); err != nil {
		t.Skip(err)
	}
	service := []string{"setpriv", "--clear-groups", "--reuid", strconv.Itoa(user), "--regid", strconv.Itoa(user)}
	config := "clusters:\n  dcs: {endpoints: [" + c.Endpoints()[0] + "], stores: [main], retention: {last: 1, " +
		"delete_after: 0s}}\n" +
		"stores:\n  main: {file: {path: " + dir + "/backups}}\nspool_dir: " + dir +
		"/spool/databases\nallow_tmpfs_spool: true\n"
	if err := os.WriteFile(filepath.Join(dir, "requorum.yaml"), []byte(config), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, through := range [][]string{nil, service, nil, service} {
		o := command.Options{Dir: dir, Through: through}
		command.Run(t, o, program, "backup", "dcs").Exits(t, command.ExitOK)
		command.Run(t, o, program, "list", "dcs").Exits(t, command.ExitOK)
		command.Run(t, o, program, "expire", "dcs").Exits(t, command.ExitOK)
	}
}
