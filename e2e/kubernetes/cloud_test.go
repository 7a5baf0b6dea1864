package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// In these tests, no new machine gets the name or the address of an old one.

const (
	// outside is the address of worker3, which never joins. It has the bucket and the load balancer.
	outside     = "10.77.0.23"
	cloudStore  = " --store 's3://backups?region=us-east-1&path_style=true&endpoint=http://" + outside + ":9000'"
	cloudRepair = withBucketLogin + "requorum repair etcd --identity-file " + keyInSafe + cloudStore
	serviceNode = `kubectl -n db get pod -l app.kubernetes.io/component=serve -o json |
		jq -er '.items[] | select(.metadata.deletionTimestamp == null and .status.phase == "Running") | .spec.nodeName'`
	inCloudService = "kubectl -n db exec deploy/requorum -- /requorum "
)

// A cloud is a cluster with a worker, and with the chart as Argo CD installs it. lab.cp has the present machines.
type cloud struct {
	*lab
	desk   *node // at outside
	booted int   // machines of the control plane so far
}

// newCloud returns a cluster whose controlPlaneEndpoint is an address. The load balancer is at outside.
func newCloud(t *testing.T, controlPlanes int, endpoint string) *cloud {
	t.Helper()
	need.Tier(t, need.Nightly)
	l := newMachines(t, controlPlanes)
	c := &cloud{lab: l, desk: &node{l, "worker3"}, booted: controlPlanes}
	l.shareChart(t)
	l.share(t, must(os.Executable()), "tool")
	l.share(t, etcdtest.Binary(t, "versitygw", etcdtest.VersityGW), "versitygw")
	c.desk.boot(t)
	c.desk.sh(t, `mkdir -p /var/s3/backups
		setsid `+shared+`/versitygw -q --port `+outside+`:9000 --access dummy --secret dummy posix /var/s3 >s3.log 2>&1 &
		`+toolVariable+"=balancer setsid "+shared+"/tool >balancer.log 2>&1 &")

	for _, n := range l.cp {
		n.sh(t, "sed -i 's/^controlPlaneEndpoint: .*/controlPlaneEndpoint: "+endpoint+":6443/' kubeadm.yaml")
	}
	l.create(t)
	l.addWorker(t)
	n := l.cp[0]
	n.sh(t, "kubectl taint node -l node-role.kubernetes.io/control-plane --overwrite "+
		"node-role.kubernetes.io/control-plane:NoSchedule")
	l.deploy(t)
	n.sh(t, `kubectl create ns db; kubectl -n db wait --for create sa/default --timeout 2m
		kubectl -n kube-system wait --for create pod/etcd-cp1 --timeout 4m
		`+strings.ReplaceAll(makeKeys, "kubectl", "kubectl -n db")+"; cp requorum.key "+keyInSafe+`
		kubectl -n db create secret generic bucket \
			--from-literal={AWS_ACCESS_KEY_ID=dummy,AWS_SECRET_ACCESS_KEY=dummy,AWS_EC2_METADATA_DISABLED=true}
		`+helm+"template requorum "+chart+` -n db --no-hooks --set kubeadm=true,environmentSecret=bucket,drill= \
			--set store.s3.bucket=backups,store.s3.region=us-east-1,store.s3.path_style=true \
			--set store.s3.endpoint=http://`+outside+`:9000 \
			--set "identitySecret=keys,recipients={$(<recipient)},signingSecret=keys,signers={$(<signer)}" |
			kubectl apply -f -`)
	c.awaitCapture(t)
	return c
}

// bootNext boots a blank machine with the next name and address.
func (c *cloud) bootNext(t *testing.T) *node {
	t.Helper()
	c.booted++
	n := &node{c.lab, fmt.Sprint("cp", c.booted)}
	n.boot(t)
	return n
}

type storedRange struct {
	State       string
	First, Last int64
}

// listRanges returns the revisions that the bucket has, or nothing if they cannot be listed.
func (c *cloud) listRanges() (ranges []storedRange) {
	out, _ := c.desk.try(withBucketLogin + "requorum list etcd --ranges -o json" + cloudStore + " 2>/dev/null")
	_ = json.Unmarshal([]byte(out), &ranges)
	return ranges
}

// awaitCapture changes an object, and waits until the bucket has that change.
func (c *cloud) awaitCapture(t *testing.T) {
	t.Helper()
	c.cp[0].await(t, "kubectl --request-timeout 10s create configmap change-$RANDOM "+
		"-o 'jsonpath={.metadata.resourceVersion}' >revision")
	var revision int64
	must(fmt.Sscan(c.cp[0].sh(t, "cat revision"), &revision))
	until(t, fmt.Sprint("revision ", revision, " in the bucket"), func() bool {
		time.Sleep(2 * time.Second) // each question starts a process
		return slices.ContainsFunc(c.listRanges(), func(r storedRange) bool {
			return r.State == "exact" && r.First <= revision && revision <= r.Last
		})
	})
}

// awaitBackupWith waits until the chart has noticed a new member, and has taken a backup that lists it.
func (c *cloud) awaitBackupWith(t *testing.T, member *node) {
	t.Helper()
	c.desk.await(t, withBucketLogin+"requorum show etcd --identity-file "+keyInSafe+cloudStore+" -o json | "+
		`jq -e '[.. | .members? // empty | .[] | select(.learner | not) | .name] | index("`+member.name+`")'`)
}

// checkNodes checks that Kubernetes has only the present machines, and that these have the role and the taint.
func (c *cloud) checkNodes(t *testing.T) {
	t.Helper()
	var want []string
	for _, n := range c.cp {
		want = append(want, n.name+" true true")
	}
	want = append(slices.Sorted(slices.Values(want)), "worker1 false false")
	got := c.cp[0].sh(t, `kubectl get nodes -o json | jq -r '"node-role.kubernetes.io/control-plane" as $role | .items[] |
		"\(.metadata.name) \(.metadata.labels | has($role)) \(any(.spec.taints[]?; .key == $role))"'`)
	if got != strings.Join(want, "\n") {
		t.Errorf("the Nodes with role and taint are\n%s\nwant %q", got, want)
	}
}

// The first machine dies under the chart's pod. Each lost machine takes one command.
func TestNodesAreReplaced(t *testing.T) {
	c := newCloud(t, 3, outside)
	old := slices.Clone(c.cp)
	underPod := c.cp[0].sh(t, serviceNode)
	first := slices.IndexFunc(old, func(n *node) bool { return n.name == underPod })
	old[0], old[first] = old[first], old[0]

	for i, lost := range old {
		c.cp = slices.DeleteFunc(c.cp, func(n *node) bool { return n == lost })
		n, gone := c.cp[len(c.cp)-1], cloudRepair+" --gone "+lost.name
		repair := func(flags string) command.Result { return n.run(t, "bash", "-ec", gone+flags) }
		if i == 0 {
			repair(" --yes").Exits(t, command.ExitRefused)
		}

		lost.destroy(t)
		died := time.Now()
		c.awaitCapture(t)
		t.Logf("changes are stored again %.0f s after the loss of %s", time.Since(died).Seconds(), lost.name)

		if i == 0 {
			t.Log(repair(" --plan").Exits(t, command.ExitOK))
			if r := repair(""); r.Code == command.ExitOK {
				t.Errorf("no one has confirmed the removal:\n%s", r)
			}
			n.kubectl(t, "get", "node", lost.name)
		}
		removed := repair(" --yes").Exits(t, command.ExitOK)
		t.Log(removed)
		c.checkNodes(t)
		n.sh(t, withBucketLogin+"requorum repair --yes -o json | jq -e '.steps == [] and (.members | length) == 2'")
		n.await(t, withBucketLogin+"requorum check")

		var script []string
		for _, begin := range []string{"kubectl -n", "key=", "kubeadm token"} {
			script = append(script, findCommand(t, removed.Stdout, begin))
		}
		added := c.bootNext(t)
		added.sh(t, n.sh(t, strings.Join(script, "\n"))+unchecked)
		c.cp = append(c.cp, added)
		c.awaitBackupWith(t, added)
		if i == 0 {
			n.sh(t, withBucketLogin+findCommand(t, strings.ReplaceAll(removed.Stdout, "here: ", "\n"), "requorum .*update")+
				"; grep "+added.name+" requorum.yaml")
		}
	}

	c.awaitCapture(t)
	c.checkNodes(t)
	if ranges := c.listRanges(); len(ranges) != 1 {
		t.Errorf("the stored changes have a gap: %+v", ranges)
	}
	c.cp[0].await(t, inCloudService+"check")
}

// loseAll replaces all machines of the control plane by blank ones, and returns the command that rebuilds it.
func (c *cloud) loseAll(t *testing.T) (repair string) {
	t.Helper()
	c.cp[0].sh(t, inCloudService+"backup") // with the pods of all machines
	c.awaitCapture(t)
	for _, n := range c.cp {
		n.destroy(t)
	}
	repair = cloudRepair
	for i, old := range c.cp {
		c.cp[i] = c.bootNext(t)
		repair += fmt.Sprintf(" --fenced %s --successor %[1]s=%s@10.77.0.1%d", old.name, c.cp[i].name, c.booted)
	}
	return repair
}

// checkRebuilt checks that everything works after a rebuild, and that a further machine can join.
func (c *cloud) checkRebuilt(t *testing.T, containers []string) {
	t.Helper()
	n := c.cp[0]
	c.checkNodes(t)
	c.scale(t, 2)
	c.workers[0].sh(t, "for p in "+strings.Join(containers, " ")+"; do grep -q 99999999 /proc/$p/cmdline; done")
	c.awaitCapture(t)
	n.await(t, inCloudService+"check")
	n.await(t, withBucketLogin+"requorum check")

	added := c.bootNext(t)
	added.joinControlPlane(t)
	c.cp = append(c.cp, added)
	c.checkNodes(t)
}

func (c *cloud) listContainers(t *testing.T) []string {
	t.Helper()
	return strings.Fields(c.workers[0].sh(t, "pgrep -fx 'sleep 99999999'"))
}

func TestSuccessorsBehindALoadBalancer(t *testing.T) {
	c := newCloud(t, 3, outside)
	containers := c.listContainers(t)
	repair := c.loseAll(t)
	t.Log(c.cp[0].run(t, "bash", "-ec", repair+" --yes").Exits(t, command.ExitOK))
	c.checkRebuilt(t, containers)
}

// The endpoint of the control plane is the address of its only machine.
func TestSuccessorWithoutStableEndpoint(t *testing.T) {
	c := newCloud(t, 1, "10.77.0.11")
	containers := c.listContainers(t)
	repair := c.loseAll(t)
	n := c.cp[0]

	t.Log(n.run(t, "bash", "-ec", repair+" --plan").Exits(t, command.ExitOK, "https://10.77.0.12:6443"))
	n.sh(t, "test ! -e /etc/kubernetes/pki")
	c.workers[0].sh(t, "sed -i s/10.77.0.11/10.77.0.12/ /etc/kubernetes/kubelet.conf; systemctl restart kubelet")

	n.run(t, "bash", "-ec", strings.Replace(repair, "@10.77.0.12", "@10.77.0.17", 1)+" --yes").Exits(t, command.ExitError)
	t.Log(n.run(t, "bash", "-ec", repair+" --yes").Exits(t, command.ExitOK))
	c.checkRebuilt(t, containers)
}
