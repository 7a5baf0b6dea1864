package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A database is a Patroni scope of two pods on one node.
type database struct {
	*node
	scope, leaderObject string
	primary, replica    string
	rows                int // that were acknowledged
}

// newDatabases starts Patroni 3 with Endpoints, and Patroni 4 with ConfigMaps.
func newDatabases(t *testing.T, n *node) []*database {
	t.Helper()
	patroni4 := filepath.Join(filepath.Dir(os.Getenv("REQUORUM_LAB_KUBE")), "patroni-unstable") // in the same cache
	command.Run(t, command.Options{}, "sh", "../patroni/patroni4.sh", patroni4).Exits(t, command.ExitOK)
	n.lab.share(t, filepath.Join(patroni4, "packages"), "packages")
	n.sh(t, "install -d -o postgres /var/pg; cp -r "+shared+"/packages /var/pg")
	n.kubectl(t, "create", "rolebinding", "patroni", "--clusterrole=cluster-admin", "--serviceaccount=default:default")
	manifest, err := os.ReadFile("testdata/patroni.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := []*database{{node: n, scope: "three", leaderObject: "endpoints/three"},
		{node: n, scope: "four", leaderObject: "configmap/four-leader"}}
	for i, d := range all {
		n.write(t, "patroni.yaml", strings.NewReplacer("SCOPE", d.scope, "ENDPOINTS", fmt.Sprint(i == 0),
			"PACKAGES", []string{"", "/var/pg/packages"}[i]).Replace(string(manifest)))
		n.kubectl(t, "apply", "-f", "patroni.yaml")
	}
	for _, d := range all {
		d.findPrimary(t)
		d.sh(t, sql(d.primary, "create table ledger (n int)"))
	}
	return all
}

// share copies a file or a directory of this machine into the directory that the nodes share.
func (l *lab) share(t *testing.T, path, name string) {
	t.Helper()
	command.Run(t, command.Options{}, "cp", "-r", path, filepath.Join(l.dir, "shared", name)).Exits(t, command.ExitOK)
}

func sql(pod, query string) string {
	return fmt.Sprintf(`/usr/lib/postgresql/15/bin/psql -XAt -h /var/pg/%s -U postgres -c "%s"`, pod, query)
}

// findPrimary waits until the leader accepts writes.
func (d *database) findPrimary(t *testing.T) {
	t.Helper()
	until(t, "a primary of "+d.scope, func() bool {
		d.primary, _ = d.try("kubectl get " + d.leaderObject + " -o 'jsonpath={.metadata.annotations.leader}' 2>/dev/null")
		d.replica = map[string]string{d.scope + "-0": d.scope + "-1", d.scope + "-1": d.scope + "-0"}[d.primary]
		if d.replica == "" {
			return false
		}
		_, err := d.try(sql(d.primary, "select txid_current()"))
		return err == nil
	})
}

func (d *database) awaitReplica(t *testing.T) {
	t.Helper()
	d.await(t, sql(d.primary, "select state from pg_stat_replication")+" | grep streaming")
	d.await(t, "kubectl get pod "+d.replica+` -o yaml | grep '"state":"running"'`)
}

// failOver makes the replica the primary, which then acknowledges rows that the other pod does not get.
func (d *database) failOver(t *testing.T) {
	t.Helper()
	next := d.replica
	d.sh(t, fmt.Sprintf(`curl -sS "$(kubectl get pod %s -o 'jsonpath={.status.podIP}'):8008/switchover" `+
		`-d '{"leader":"%[1]s","candidate":"%s"}'`, d.primary, next))
	until(t, "the switchover", func() bool { d.findPrimary(t); return d.primary == next })
	d.awaitReplica(t)
	d.editAccess(t, "1i host replication all 10.0.0.0/8 reject")
	d.sh(t, "sleep 1; "+sql(next, "select pg_terminate_backend(pid, 9000) from pg_stat_replication"))
	d.sh(t, sql(next, "insert into ledger select generate_series(1, 100)"))
	d.rows += 100
}

// checkpoint leaves the primary no commit to replay. Chance decides whether Patroni demotes it with a checkpoint.
// Without one it looks like a replica in its next pod, and the restore rightly asks for --accept-unverified.
func (d *database) checkpoint(t *testing.T) {
	t.Helper()
	d.sh(t, sql(d.primary, "checkpoint"))
}

func (d *database) editAccess(t *testing.T, script string) {
	t.Helper()
	d.sh(t, "sed -i '"+script+"' /var/pg/"+d.primary+"/data/pg_hba.conf; "+sql(d.primary, "select pg_reload_conf()"))
}

// lostRows returns how many acknowledged rows the primary lacks.
func (d *database) lostRows(t *testing.T) string {
	t.Helper()
	lost := d.sh(t, sql(d.primary, fmt.Sprintf("select %d - count(*) from ledger", d.rows)))
	t.Logf("%s leads, and lacks %s of %d acknowledged rows", d.primary, lost, d.rows)
	return lost
}

// The backup names a leader that has been replaced, and lags. In the second round, all pods were also created anew, so
// the restore restarts them at other addresses. The last round shows that rows are lost without the hold.
func TestPatroni(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, 1, 0)
	n := l.cp[0]
	databases := newDatabases(t, n)
	l.share(t, command.AtCommit(t, command.SecondRelease), "released")
	n.run(t, shared+"/released", "init", "dcs", "--store", shared+"/store", "--unencrypted").Exits(t, command.ExitOK)
	for round, program := range []string{"requorum", "requorum", shared + "/released"} {
		for _, d := range databases {
			d.awaitReplica(t)
		}
		n.run(t, program, "backup", "dcs").Exits(t, command.ExitOK)
		for _, d := range databases {
			if round == 1 {
				d.kubectl(t, "delete", "pod", d.replica)
				d.awaitReplica(t)
			}
			if d.failOver(t); round == 1 {
				d.checkpoint(t)
				d.kubectl(t, "delete", "pod", d.replica)
			}
		}
		n.kubectl(t, "create", "configmap", "later")
		restore := n.start(t, program, "restore", "dcs", "--yes", "--replace-healthy", "dcs", "--from", "store",
			"--agent-deadline", "4m")
		n.await(t, "kubectl get configmap later 2>&1 | grep NotFound")
		for _, d := range databases {
			last, holds := d.primary, program == "requorum"
			d.findPrimary(t)
			if lost := d.lostRows(t); holds != (lost == "0") || holds != (d.primary == last) {
				t.Errorf("round %d: %s leads after %s, and lacks %s rows", round, d.primary, last, lost)
			}
			d.editAccess(t, "/reject$/d")
		}
		result := restore.Wait(t).Exits(t, command.ExitOK)
		t.Log(result)
		n.sh(t, "! kubectl get endpoints,configmaps -o yaml | grep -E 'requorum_hold|\"pause\"|synchronous_mode'")
	}
}

// A kubelet starts etcd as soon as its manifest is back, so an early rollback leaves that to a restore, which holds.
func TestPatroniEarlyRollback(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	n := newLab(t, 1, 0).cp[0]
	databases := newDatabases(t, n)
	n.requorum(t, "init", "dcs", "--store", shared+"/store", "--unencrypted").Exits(t, command.ExitOK)
	for _, d := range databases {
		d.awaitReplica(t)
		d.failOver(t)
	}
	n.killAfter(t, "stop", "restore dcs --yes --replace-healthy dcs")
	n.requorum(t, "rollback", "dcs", "--yes").Exits(t, command.ExitPartly, "etcd is down", "restore dcs")
	n.sh(t, `requorum rollback dcs --yes || true; [ -z "$(ls /etc/kubernetes/manifests)" ]`)
	restore := n.start(t, "requorum", "restore", "dcs", "--yes", "--agent-deadline", "4m")
	for _, d := range databases {
		last := d.primary
		if d.findPrimary(t); d.lostRows(t) != "0" || d.primary != last {
			t.Errorf("%s leads after %s, or lacks rows", d.primary, last)
		}
		d.editAccess(t, "/reject$/d")
	}
	restore.Wait(t).Exits(t, command.ExitOK)
}
