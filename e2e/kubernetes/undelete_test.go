package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

const etcdctl = "etcdctl --cacert /etc/kubernetes/pki/etcd/ca.crt " +
	"--cert /etc/kubernetes/pki/etcd/peer.crt --key /etc/kubernetes/pki/etcd/peer.key "

// newShop returns a node that captures its changes, and runs an application that came after the last backup.
func newShop(t *testing.T) *node {
	t.Helper()
	l := newLab(t, 1, 0)
	n := l.cp[0]
	l.share(t, "testdata", "testdata")
	n.requorum(t, "init", "dcs", "--store", shared+"/store", "--unencrypted").Exits(t, command.ExitOK)
	n.sh(t, `setsid requorum serve >serve.log 2>&1 &
		cd `+shared+`/testdata; kubectl apply -f crd.yaml; kubectl wait crd --all --for condition=Established
		kubectl apply -f shop.yaml
		own() {
			uid=$(kubectl -n shop get $3/$4 -o 'jsonpath={.metadata.uid}')
			kubectl -n shop patch $1 --type merge \
				-p "metadata: {ownerReferences: [{apiVersion: $2, kind: $3, name: $4, uid: $uid, controller: $5}]}"
		}
		kubectl -n shop wait --for create sa/default; kubectl -n shop annotate sa default role=x
		kubectl -n shop patch secret web-token -p 'stringData: {own: x}'
		own configmap/conf apps/v1 Deployment web false; own secret/db example.com/v1 Widget w1 true
		kubectl -n shop patch widget w1 --subresource status --type merge -p 'status: {serial: 42}'`)
	n.await(t, "kubectl -n shop wait job/migrate --for condition=Complete; kubectl -n shop rollout status deploy/web")
	return n
}

func (n *node) revision(t *testing.T) string {
	t.Helper()
	return n.sh(t, etcdctl+"get none -w json | jq .header.revision")
}

func TestUndelete(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	n := newShop(t)
	t.Run("get", func(t *testing.T) { compareWithKubectl(t, n) })
	undelete := func(t *testing.T, args ...string) command.Result {
		t.Helper()
		r := n.requorum(t, append([]string{"kube", "undelete", "dcs", "--yes", "--timeout", "2m"}, args...)...)
		t.Log(r)
		return r
	}
	isWhole := func(t *testing.T) {
		t.Helper()
		n.sh(t, `set -x; get() { kubectl -n shop get $1 -o "jsonpath={$2}"; }
			[ $(get deploy/web .status.readyReplicas) = 2 ]
			[ "$(kubectl -n shop exec deploy/web -- sh -c 'cat /d/migrations; echo $password' | xargs)" = "ran hunter2" ]
			[ $(get cm/conf '.metadata.ownerReferences[0].uid') = $(get deploy/web .metadata.uid) ]
			[ $(get secret/db '.metadata.ownerReferences[0].uid') = $(get widget/w1 .metadata.uid) ]
			[ $(get widget/w1 .status.serial) = 42 ]; get secret/web-token .data.token | grep -q .
			[ $(get sa/default .metadata.annotations.role)$(get secret/web-token .data.own) = xeA== ]
			[ -z "$(kubectl -n shop get jobs -o name; kubectl -n shop get widget,secret -o yaml | grep requorum)" ]`)
	}
	t.Run("a namespace that is compacted away", func(t *testing.T) {
		address := n.kubectl(t, "-n", "shop", "get", "svc/web", "-o", "jsonpath={.spec.clusterIP}")
		n.sh(t, "kubectl delete namespace shop; kubectl create service clusterip thief --tcp 80 --clusterip "+address)
		n.await(t, "! kubectl get pv shop-del")
		n.sh(t, etcdctl+"compact --physical "+n.revision(t)+"; requorum backup dcs")
		n.await(t, "requorum kube log dcs -n shop | grep 'deleted *namespace/shop'")
		t.Log(n.requorum(t, "kube", "log", "dcs", "-n", "shop").Exits(t, command.ExitOK, "deleting  namespace/shop"))
		undelete(t, "ns/shop").Exits(t, command.ExitOK, "bind    persistentvolume/shop-keep", "shop-del was DELETED",
			"job/migrate: it has ended", address+" is taken", "new token", "namespace/shop is back")
		isWhole(t)
		undelete(t, "ns/shop").Exits(t, command.ExitOK, "Nothing of namespace/shop was missing")
	})
	t.Run("what has no owner", func(t *testing.T) {
		n.sh(t, `for kind in 'Service, spec: {clusterIP: None}' Endpoints; do
				printf -- '---\n{apiVersion: v1, metadata: {name: db}, kind: %s}' "$kind" | kubectl create -f -
			done; kubectl delete service db; kubectl -n shop delete sa web`)
		n.await(t, "! kubectl -n shop get secret web-token")
		undelete(t, "svc/db").Exits(t, command.ExitOK, "create  endpoints/db")
		undelete(t, "sa/web", "-n", "shop").Exits(t, command.ExitOK, "create  secret/web-token")
	})
	t.Run("a definition", func(t *testing.T) {
		n.kubectl(t, "delete", "crd", "widgets.example.com")
		n.await(t, "! kubectl -n shop get secret db")
		undelete(t, "crd/widgets.example.com").Exits(t, command.ExitOK, "secret/db")
		isWhole(t)
	})
	t.Run("a StatefulSet whose namespace was created anew", func(t *testing.T) {
		n.sh(t, `kubectl apply -f `+shared+`/testdata/claims.yaml; kubectl -n db rollout status sts/pg
			kubectl -n db exec pg-0 -- sh -c 'echo row >/d/rows'`)
		compareKind(t, n, "statefulsets")
		n.sh(t, "kubectl -n db delete pvc d-pg-0 --wait=false; kubectl delete ns db; kubectl create ns db")
		undelete(t, "sts/pg", "-n", "db").Exits(t, command.ExitOK, "create  persistentvolumeclaim/d-pg-0")
		n.sh(t, `kubectl -n db exec pg-0 -- cat /d/rows; kubectl -n db scale sts pg --replicas 0
			kubectl -n db delete pvc --all; kubectl -n db delete sts pg`)
		undelete(t, "sts/pg", "-n", "db").Exits(t, command.ExitPartly, "first undelete persistentvolumeclaim/d-pg-0")
		undelete(t, "pvc/d-pg-0", "-n", "db").Exits(t, command.ExitOK)
		undelete(t, "sts/pg", "-n", "db").Exits(t, command.ExitOK)
		n.sh(t, `kubectl -n db scale sts pg --replicas 1; kubectl -n db rollout status sts/pg
			kubectl -n db exec pg-0 -- cat /d/rows
			kubectl -n db delete sts,pvc --all; kubectl delete pv -l volume
			sed 's|/var/pg|/var/other|' `+shared+`/testdata/claims.yaml | kubectl apply -l volume -f -`)
		undelete(t, "sts/pg", "-n", "db").Exits(t, command.ExitPartly, "on other storage", "statefulset/pg: it waits")
	})
	t.Run("a field that the definition has lost", func(t *testing.T) {
		n.sh(t, `echo '--- {apiVersion: example.com/v1, kind: Widget, metadata: {name: w2}, spec: {gone: 1}}' |
				sed 's/^--- /---\n/' | kubectl -n shop create -f -
			kubectl -n shop patch widget w2 --subresource status --type merge -p 'status: {serial: 1}'
			kubectl -n shop delete widget w2
			kubectl patch crd widgets.example.com --type json -p '[{"op": "add", "value": {"spec": {"type": "object"}},
				"path": "/spec/versions/0/schema/openAPIV3Schema/properties"}]'; sleep 5`)
		undelete(t, "widget/w2", "-n", "shop").Exits(t, command.ExitPartly, "without .spec.gone")
		n.sh(t, "kubectl -n shop patch widget w2 --subresource status --type merge -p 'status: {serial: 2}'")
		undelete(t, "widget/w2", "-n", "shop").Exits(t, command.ExitPartly, "without .spec.gone")
		n.sh(t, "[ $(kubectl -n shop get widget w2 -o 'jsonpath={.status.serial}') = 2 ]")
		n.sh(t, "kubectl -n shop delete widget w2") // it stays marked as unfinished, which isWhole would find
	})
	t.Run("without the right, and then with it", func(t *testing.T) {
		n.sh(t, `kubeadm kubeconfig user --client-name viewer >viewer.conf
			kubectl -n shop create rolebinding viewer --clusterrole view --user viewer
			kubectl -n shop delete deploy web --cascade=foreground`)
		undelete(t, "deploy", "web", "-n", "shop", "--kubeconfig", "viewer.conf").Exits(t, command.ExitPartly, "forbidden")
		undelete(t, "deploy", "web", "-n", "shop").Exits(t, command.ExitOK, "configmap/conf")
		isWhole(t)
	})
}

// compareWithKubectl compares the YAML of every kind with that of kubectl, at a revision at which kubectl has the same
// answer before and after.
func compareWithKubectl(t *testing.T, n *node) {
	stored := 0
	for resource := range strings.FieldsSeq(n.kubectl(t, "api-resources", "--verbs", "watch", "-o", "name")) {
		if resource == "events.events.k8s.io" { // they are stored as events of v1
			continue
		}
		if compareKind(t, n, resource) {
			stored++
		}
	}
	if t.Logf("%d kinds have objects", stored); stored < 25 {
		t.Error("that is too few")
	}
}

// compareKind is compareWithKubectl for one kind. It reports whether there are objects.
func compareKind(t *testing.T, n *node, resource string) bool {
	t.Helper()
	n.await(t, fmt.Sprintf(`kubectl get %s -A -o yaml >want; %s get none -w json | jq .header.revision >revision
		kubectl get %[1]s -A -o yaml | cmp - want`, resource, etcdctl))
	out, err := n.try("requorum -q kube get dcs " + resource + " -A -o yaml --show-secrets --at $(<revision) >got; " +
		"diff -u want got; sed -n 2p got")
	if err != nil {
		t.Errorf("%s: %v:\n%.3000s", resource, err, out)
	}
	return out == "items:"
}
