package kubernetes

import (
	"os"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

const (
	helm      = shared + "/helm "
	chart     = shared + "/deploy/helm/requorum"
	needStore = `printf -- '---\n{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: store}, spec: {
		storageClassName: store, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}' |
		tr -d '\t' | kubectl create -f -`
)

// The commands of docs/setup/statefulset.md and docs/emergency/kubernetes.md, with a claim in the place of the bucket.
const (
	makeKeys = `requorum keygen -f requorum.key >recipient
		requorum keygen --signing -f signing.key --identity-file requorum.key >signer
		kubectl create secret generic keys --from-file={requorum.key,requorum-signing.key=signing.key}`
	install = helm + "upgrade --install requorum " + chart + ` --wait --set storeClaim=store \
		--set "identitySecret=keys,recipients={$(<recipient)},signingSecret=keys,signers={$(<signer)}"`
	startRestorePod = `kubectl create job requorum-restore --from cronjob/requorum-restore
		kubectl wait job/requorum-restore --for 'jsonpath={.status.ready}=1' --timeout 5m`
	inRestorePod = "kubectl exec job/requorum-restore -- /requorum "
	inService    = "kubectl exec deploy/requorum -- /requorum "
)

// playOperator answers zero replicas as etcd-operator does.
const playOperator = `until [ "$(kubectl get sts etcd -o 'jsonpath={.spec.replicas}')" = 0 ]; do sleep 0.3; done
	kubectl patch sts etcd --type merge -p '{"metadata": {"annotations": null}, "spec": {"replicas": 1}}'`

func (l *lab) shareChart(t *testing.T) {
	t.Helper()
	l.share(t, os.Getenv("REQUORUM_LAB_HELM"), "helm")
	l.share(t, "../../deploy", "deploy")
}

func (n *node) helmTest(t *testing.T) command.Result {
	t.Helper()
	r := n.run(t, "bash", "-c", helm+"test requorum --logs")
	t.Log(r)
	return r
}

func TestHelm(t *testing.T) {
	p := newPodsLab(t, needStore, "etcd-plain.yaml", plainURL)
	p.lab.shareChart(t)
	p.sh(t, toolVariable+"="+plainURL+" setsid "+shared+"/tool >client.log 2>&1 &")
	p.await(t, p.etcdctl+"get /clients/one | grep .")
	p.put(t, 5)
	p.sh(t, makeKeys+"\n"+install+` --set statefulSet=etcd,restore.enabled=true \
			--set-json 'settings.agents=[{"leased": {"prefix": "/clients/", "count": 1}}]'
		kubectl auth can-i --as system:serviceaccount:db:requorum --list | { ! grep -E 'pods|statefulsets'; }`)

	t.Run("helm test plans a restore", func(t *testing.T) {
		p.helmTest(t).Exits(t, command.ExitOK, "data      proven", "hosts     proven")
		p.sh(t, "kubectl get rolebinding requorum-restore -o yaml >binding.yaml; kubectl delete -f binding.yaml")
		p.helmTest(t).Exits(t, 1, "hosts     FAILED", "forbidden")
		p.sh(t, "grep -v -e resourceVersion: -e uid: binding.yaml | kubectl create -f -")
	})
	t.Run("backups are drilled and signed", func(t *testing.T) {
		p.await(t, inService+"drills | grep 'sandbox.* ok'") // the first one is due at once
		t.Log(p.sh(t, inService+"drill etcd"))
		const export = "requorum export etcd --store /var/volumes/store --identity-file requorum.key -f outside.db"
		p.sh(t, export) // which refuses a backup without a signature of the signer in that file
	})
	t.Run("a restore under an operator", func(t *testing.T) {
		p.sh(t, startRestorePod)
		p.put(t, 15)
		p.await(t, inService+"get etcd --store /backups --identity-file /run/requorum/identity/requorum.key "+
			"--spool-dir /var/lib/requorum/spool /rows/20")
		p.wipe(t)
		p.await(t, "[ -z \"$("+p.etcdctl+"get /rows/1 || echo down)\" ]") // the pods have formed an empty cluster
		advice := p.sh(t, inRestorePod+"check etcd --wait 1s | grep -o 'restore etcd --at .*healthy etcd' | tail -1")
		operator := p.start(t, "timeout", "200", "bash", "-ec", playOperator)
		t.Log(p.run(t, "bash", "-c", inRestorePod+advice+" --yes -v").Exits(t, command.ExitOK, "RECONNECTED"))
		operator.Wait(t).Exits(t, command.ExitOK, "patched")
		p.isWhole(t, "Delete")
	})
}

// The key of the Secrets is in a directory that the pods do not mount at first.
func TestHelmForKubeadm(t *testing.T) {
	l := newMachines(t, 1)
	n := l.cp[0]
	n.encryptWith(t, "k1")
	n.sh(t, `mkdir /etc/secrets; mv /etc/kubernetes/pki/keys.yaml /etc/secrets
		echo 'apiServer: {extraArgs: [{name: encryption-provider-config, value: /secrets/keys.yaml}],' \
			'extraVolumes: [{name: keys, hostPath: /etc/secrets, mountPath: /secrets}]}' >>kubeadm.yaml`)
	l.create(t)
	l.shareChart(t)
	n.sh(t, setUpPods+"\n"+needStore+"\n"+makeKeys+`
		kubectl label --overwrite ns db pod-security.kubernetes.io/enforce=privileged; chown 0 /var/volumes/store
		kubectl -n kube-system wait --for create pod/etcd-cp1 --timeout 2m
		`+install+" --set kubeadm=true")
	n.helmTest(t).Exits(t, 1, "data      FAILED", "lacks /etc/secrets/keys.yaml")
	n.sh(t, install+" --set 'kubeadm=true,hostPaths={/etc/secrets}'")
	n.helmTest(t).Exits(t, command.ExitOK, "data      proven")
	n.run(t, "bash", "-c", inService+"drill etcd -o json").Exits(t, command.ExitOK, "the keys in backup")
	n.sh(t, `test -f /var/lib/requorum-*-requorum/capture-etcd.json
		mv /etc/secrets/keys.yaml lost.yaml
		requorum config recover etcd --store /var/volumes/store --identity-file requorum.key
		grep sa.key requorum.yaml; requorum restore-files etcd --yes; cmp lost.yaml /etc/secrets/keys.yaml`)
}
