package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Without a configuration, one command takes the first backup. The configuration that it writes is enough for the plan
// of a restore.
func TestInit(t *testing.T) {
	t.Parallel()
	c := etcdtest.StartCluster(t, etcdtest.Options{TLS: true, PeerTLS: true})
	etcdtest.Put(t, c.Client(t), "greeting", "hello")
	dir := t.TempDir()
	run := func(args ...string) command.Result {
		t.Helper()
		return start(t, dir, nil, args...).Wait(t)
	}
	// The endpoint is given, because servers of other tests run on this machine, too.
	flags := []string{"init", "dcs", "--endpoints", c.Endpoints()[0], "--spool-dir", "spool", "--allow-tmpfs-spool"}
	run(flags...).Exits(t, command.ExitUsage, "--store")
	flags = append(flags, "--store", "backups")
	run(flags...).Exits(t, command.ExitUsage, "--encrypt or --unencrypted")
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("a refused init left %v, %v", left, err)
	}
	flags = append(flags, "--encrypt")
	r := run(flags...).Exits(t, command.ExitOK, "3 members: etcd1, etcd2, etcd3", "requorum restore dcs --plan")
	written := string(read(t, filepath.Join(dir, "requorum.yaml")))
	t.Logf("%s\n%s\n%s", r.Stdout, r.Stderr, written)
	if !strings.Contains(r.Stdout, "encrypted to 1 recipient") {
		t.Errorf("no encrypted backup was taken:\n%s", r.Stdout)
	}
	r.Exits(t, command.ExitOK, "IMPORTANT: Copy requorum.key")

	run("config", "check").Exits(t, command.ExitOK)
	recovery := []string{"config", "recover", "dcs", "--store", "backups", "-f", "-"}
	run(recovery...).Exits(t, command.ExitOK, "UNTRUSTED", "signers are left out")
	run(append(recovery, "--identity-file", "requorum.key")...).Exits(t, command.ExitOK, "Its signature is valid")
	run("restore", "dcs", "--plan", "--replace-healthy", "dcs").Exits(t, command.ExitOK)

	run(flags...).Exits(t, command.ExitUsage, "requorum.yaml exists and is not overwritten")
	if string(read(t, filepath.Join(dir, "requorum.yaml"))) != written {
		t.Error("the second init changed the configuration")
	}
}

// On a terminal, init asks for what no flag answers. It finds the Patroni nodes in etcd, and writes a bucket with all
// its parameters.
func TestInitQuestions(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script")
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	client := s.Client(t)
	for _, node := range []string{"db1", "db2"} {
		api := fmt.Sprintf("http://127.0.0.1:%d/patroni", etcdtest.FreePort(t))
		etcdtest.Put(t, client, "/service/main/members/"+node, `{"state": "running", "api_url": "`+api+`"}`)
		etcdtest.Put(t, client, "/db/shop/members/"+node, `{"state": "running", "api_url": "`+api+`"}`)
	}
	bucket := fmt.Sprintf("s3://%s/first?region=us-east-1&path_style=true&endpoint=%s", s.bucket, s.s3.Endpoint)
	command.Start(t, command.Options{Dir: s.dir, Env: append(s.env, "TERM=xterm")}, "sh", "-c",
		fmt.Sprintf(`printf '%%s\n' '%s' n | `+
			`script -qec "stty cols 120 rows 40; exec %s -c new.yaml init dcs --endpoints %s %s" /dev/null`,
			bucket, program, s.endpoints[0], "--spool-dir spool --allow-tmpfs-spool")).Wait(t).
		Exits(t, command.ExitPartly, "Where to store backups?", "Encrypt backups", "the Patroni scope main with 2 nodes",
			"not encrypted", "--signer ed25519:", "a restore would not work") // no Patroni answers
	written := string(read(t, filepath.Join(s.dir, "new.yaml")))
	for _, want := range []string{"{s3: {bucket: " + s.bucket + ", prefix: first, ", "path_style: true",
		"patroni: {scope: main, rest: [", "patroni: {scope: shop, namespace: /db, rest: ["} {
		if !strings.Contains(written, want) {
			t.Errorf("the configuration lacks %q:\n%s", want, written)
		}
	}
	s.run("-c", "new.yaml", "list", "dcs").Exits(t, command.ExitOK, "1 backup of dcs in main, not encrypted")
}
