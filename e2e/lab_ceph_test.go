package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const cephID = "6f1b1c5e-0000-4000-8000-000000000001"

// cephConfig describes one monitor, one OSD in memory and one gateway, on loopback.
const cephConfig = `[global]
fsid = ` + cephID + `
mon_host = MONITOR
public_addr = 127.0.0.1
cluster_addr = 127.0.0.1
auth_cluster_required = none
auth_service_required = none
auth_client_required = none
ms_mon_client_mode = crc
run_dir = DATA
crash_dir = DATA
admin_socket =
log_file = DATA/$name.log
mon_cluster_log_to_file = false
plugin_dir = LIBRARIES/ceph
erasure_code_dir = LIBRARIES/ceph/erasure-code
osd_class_dir = LIBRARIES/rados-classes
mon_data = DATA/mon
mon_data_avail_crit = 0
paxos_propose_interval = 0.05
osd_data = DATA/osd
osd_objectstore = memstore
memstore_device_bytes = 8G
osd_pool_default_size = 1
osd_pool_default_pg_num = 1
osd_pool_default_pgp_num = 1
osd_crush_chooseleaf_type = 0
rgw_data = DATA
rgw_frontends = beast endpoint=GATEWAY
`

// startCeph starts the Ceph that is unpacked in REQUORUM_LAB_CEPH. Beside the owner of the buckets, it has a user for
// each role, whose access key is the name of the role.
func (s *labServer) startCeph(t *testing.T) {
	t.Helper()
	root, dir := need.Provided(t, "REQUORUM_LAB_CEPH"), t.TempDir()
	found, _ := filepath.Glob(root + "/usr/lib/*/rados-classes") // the pattern is valid
	if len(found) != 1 {
		t.Fatalf("%s has the classes of RADOS in %q", root, found)
	}
	libraries, monitor := filepath.Dir(found[0]), fmt.Sprint("v2:127.0.0.1:", etcdtest.FreePort(t))
	write(t, dir+"/ceph.conf", []byte(strings.NewReplacer("MONITOR", monitor, "GATEWAY", s.Addr, "DATA", dir,
		"LIBRARIES", libraries).Replace(cephConfig)))
	if err := os.Mkdir(dir+"/osd", 0o700); err != nil {
		t.Fatal(err)
	}

	commandLine := func(program string, args ...string) []string {
		return append([]string{"env", "CEPH_CONF=" + dir + "/ceph.conf",
			"LD_LIBRARY_PATH=" + libraries + ":" + libraries + "/ceph:" + root + "/lib/" + filepath.Base(libraries),
			root + "/usr/bin/" + program}, args...)
	}
	run := func(program string, args ...string) {
		t.Helper()
		limited := append([]string{"3m"}, commandLine(program, args...)...) // a client waits for a dead daemon for ever
		if out, err := exec.CommandContext(t.Context(), "timeout", limited...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s\nthe daemons:\n%s", program, err, out, read(t, dir+"/daemons"))
		}
	}
	write(t, dir+"/daemons", nil)
	start := func(program string, args ...string) *etcdtest.Program {
		daemon := etcdtest.NewProgram(t, dir+"/daemons")
		daemon.Start(t, commandLine(program, append(args, "-f")...)...)
		return daemon
	}

	run("monmaptool", "--create", "--fsid", cephID, "--addv", "a", "["+monitor+"]", dir+"/monmap")
	run("osdmaptool", "--createsimple", "1", dir+"/osdmap")
	run("ceph-mon", "--mkfs", "-i", "a", "--monmap", dir+"/monmap", "--osdmap", dir+"/osdmap")
	start("ceph-mon", "-i", "a")
	run("ceph-osd", "-i", "0", "--mkfs")
	start("ceph-osd", "-i", "0")
	for _, user := range append([]string{s.AccessKey}, roles...) {
		run("radosgw-admin", "user", "create", "--uid", user, "--display-name", user, "--access-key", user,
			"--secret-key", s.SecretKey)
	}
	s.await(t, start("radosgw"), dir+"/daemons")
}

// grantOnCeph gives each role its rights by a bucket policy, and returns the function that gives the site the
// credentials of a role.
func (s *labServer) grantOnCeph(site *site, policyOf func(role string) string) (as func(role string)) {
	t := site.t
	var statements []map[string]any
	for _, role := range roles {
		var p struct{ Statement []map[string]any }
		if err := json.Unmarshal([]byte(policyOf(role)), &p); err != nil {
			t.Fatal(err)
		}
		for _, statement := range p.Statement {
			delete(statement, "Sid")
			statement["Principal"] = map[string]string{"AWS": "arn:aws:iam:::user/" + role}
		}
		statements = append(statements, p.Statement...)
	}

	policy, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": statements})
	if err == nil {
		_, err = s.Client.PutBucketPolicy(t.Context(),
			&s3.PutBucketPolicyInput{Bucket: &site.bucket, Policy: new(string(policy))})
	}
	if err != nil {
		t.Fatal(err)
	}
	return func(role string) { site.env = append(s.Environ(), "AWS_ACCESS_KEY_ID="+role) }
}
