package kubernetes

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// These tests render the chart. They need Helm, but no cluster.

const (
	recipient = "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"
	signer    = "ed25519:11qYAYKxCrfVS/7TyWQHOg7hcvPapiMlrwIaaPcHURo="
)

func needHelm(t *testing.T) string {
	t.Helper()
	return need.Provided(t, "REQUORUM_LAB_HELM")
}

// discovery returns the answers with which an API server lists the kinds of the chart, by their paths.
func discovery() map[string]string {
	answers := map[string]string{"/version": `{gitVersion: v1.34.0, major: "1", minor: "34"}`, "/api": "versions: [v1]"}
	var groups []string
	for version, kinds := range map[string]string{
		"v1":       "Pod ConfigMap Secret Service ServiceAccount PersistentVolumeClaim",
		"batch/v1": "CronJob", "apps/v1": "StatefulSet Deployment", "policy/v1": "PodDisruptionBudget",
		"rbac.authorization.k8s.io/v1": "Role RoleBinding", "networking.k8s.io/v1": "NetworkPolicy"} {
		list, path := "groupVersion: "+version+"\nresources:", "/api/v1"
		for kind := range strings.FieldsSeq(kinds) {
			plural := strings.Replace(strings.ToLower(kind)+"s", "policys", "policies", 1)
			list += fmt.Sprintf("\n- {name: %s, kind: %s, namespaced: true, verbs: [get]}", plural, kind)
		}
		if group, _, ok := strings.Cut(version, "/"); ok {
			path = "/apis/" + version
			groups = append(groups, fmt.Sprintf("{name: %s, versions: [{groupVersion: %s, version: v1}]}", group, version))
		}
		answers[path] = list
	}
	answers["/apis"] = "groups: [" + strings.Join(groups, ", ") + "]"
	return answers
}

// render renders the chart for the StatefulSet db/etcd, whose pods have this spec.
func render(t *testing.T, pod, values string, flags ...string) command.Result {
	t.Helper()
	return renderIn(t, discovery(), pod, values, flags...)
}

// renderIn is render with further answers of the API server.
func renderIn(t *testing.T, answers map[string]string, pod, values string, flags ...string) command.Result {
	t.Helper()
	answers["/apis/apps/v1/namespaces/db/statefulsets/etcd"] = `{apiVersion: apps/v1, kind: StatefulSet,
		metadata: {name: etcd}, spec: {replicas: 2, serviceName: peers, template: {spec: {` + pod + `}}}}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, err := yaml.YAMLToJSON([]byte(strings.ReplaceAll(answers[r.URL.Path], "\t", " ")))
		if err != nil || answers[r.URL.Path] == "" {
			http.NotFound(w, r)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(text)
	}))
	defer server.Close()
	args := []string{"template", "requorum", chartSource, "-n", "db", "--dry-run=server",
		"--disable-openapi-validation", "--kube-apiserver", server.URL, "--set", "statefulSet=etcd,storeClaim=store",
		"--set", values}
	return runHelm(t, append(args, flags...)...)
}

func mustLack(t *testing.T, r command.Result, text string) {
	t.Helper()
	if r.Exits(t, command.ExitOK); strings.Contains(r.Stdout, text) {
		t.Errorf("the manifests have %q:\n%s", text, r.Stdout)
	}
}

const plainPod = "containers: [{name: etcd}]"

func TestChartFindsTheLogin(t *testing.T) {
	withEnv := func(env string) string { return "containers: [{name: etcd, env: [" + env + "]}]" }
	const file = `containers: [{name: etcd, env: [{name: ETCD_ROOT_PASSWORD_FILE, value: /secrets/root}],
		volumeMounts: [{name: s, mountPath: /secrets/}]}], volumes: `
	for _, c := range []struct {
		pod, values string
		code        int
		want        []string
	}{
		{pod: withEnv("{name: ETCD_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: own, key: root}}}"),
			want: []string{`secretName: "own"`, "password/root", "username: root"}},
		{pod: file + "[{name: s, projected: {sources: [{secret: {name: own}}]}}]", // Bitnami's default
			want: []string{`secretName: "own"`, "password/root"}},
		{pod: file + "[{name: s, secret: {secretName: own}}]", want: []string{`secretName: "own"`}},
		{pod: file + "[{name: s, csi: {driver: vault}}]", code: 1, want: []string{"set etcd.passwordSecret"}},
		{pod: file + "[{name: s, secret: {secretName: own}}]", values: ",etcd.passwordSecret=given,etcd.username=u",
			want: []string{`secretName: "given"`, "password/etcd-root-password", "username: u"}},
		{pod: withEnv(`{name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}`), code: 1,
			want: []string{"set etcd.tlsSecret"}},
		{pod: `containers: [{name: etcd, args: ["--listen-client-urls=https://0.0.0.0:2379"]}]`, code: 1,
			want: []string{"set etcd.tlsSecret"}},
	} {
		render(t, c.pod, "unencrypted=true"+c.values).Exits(t, c.code, c.want...)
	}
	mustLack(t, render(t, plainPod, "unencrypted=true"), "password")
}

// With --wait, a pod that lacks a Secret would only end in a timeout, after the working pod is gone.
func TestChartNamesAMissingSecret(t *testing.T) {
	answers := discovery()
	answers["/api/v1/namespaces/db/configmaps/kube-root-ca.crt"] = "{apiVersion: v1, kind: ConfigMap}"
	answers["/api/v1/namespaces/db/secrets/keys"] = "{apiVersion: v1, kind: Secret, data: {requorum.key: a2V5}}"
	with := func(values string) command.Result { return renderIn(t, answers, plainPod, "unencrypted=true,"+values) }

	with("").Exits(t, 1, "storeClaim: there is no PersistentVolumeClaim store")
	answers["/api/v1/namespaces/db/persistentvolumeclaims/store"] = "{apiVersion: v1, kind: PersistentVolumeClaim}"

	with("identitySecret=keys,environmentSecret=keys").Exits(t, command.ExitOK)
	with("etcd.tlsSecret=typo").Exits(t, 1, "etcd.tlsSecret: there is no Secret typo")
	with("environmentSecret=later,checkStore=false").Exits(t, command.ExitOK)
	with("signingSecret=keys,signers={"+signer+"}").Exits(t, 1, "has no key requorum-signing.key")
}

func TestChartChecksBeforeAnUpgradeIfItCan(t *testing.T) {
	answers := discovery()
	with := func(values string, flags ...string) command.Result {
		flags = append(flags, "--is-upgrade", "--take-ownership", "--set", values)
		return renderIn(t, answers, plainPod, "unencrypted=true,storeClaim=,store.s3.bucket=b", flags...)
	}
	with("").Exits(t, command.ExitOK, "post-upgrade")

	answers["/api/v1/namespaces/db/serviceaccounts/requorum"] = `{apiVersion: v1, kind: ServiceAccount,
		metadata: {annotations: {role: old}}}`
	with("serviceAccount.annotations.role=old").Exits(t, command.ExitOK, "pre-upgrade")

	with("serviceAccount.annotations.role=new").Exits(t, command.ExitOK, "post-upgrade")
	mustLack(t, with("serve.enabled=true", "-s", "templates/check.yaml"), "listener")

	answers["/apis/networking.k8s.io/v1/namespaces/db/networkpolicies/requorum"] = `{apiVersion: networking.k8s.io/v1,
		kind: NetworkPolicy}`
	for values, want := range map[string]string{
		"networkPolicy=true,egressPorts={9000}": "{port: 9000}",
		"networkPolicy=false":                   "egress: [{}]",
		"serve.enabled=true":                    "kind: Job",
		"store=null,storeClaim=store":           "preferredDuringScheduling",
	} {
		r := with(values, "-s", "templates/check.yaml").Exits(t, command.ExitOK, want)
		mustLack(t, r, "post-upgrade")
	}

	// The claim is on the node of the old service, which the new values exclude.
	answers["/apis/apps/v1/namespaces/db/deployments/requorum"] = `{apiVersion: apps/v1, kind: Deployment,
		status: {availableReplicas: 1}, spec: {template: {spec: {tolerations: [{key: old}],
		volumes: [{name: spool, emptyDir: {}}, {name: store, persistentVolumeClaim: {claimName: store}}]}}}}`
	moved := with("store=null,storeClaim=store,nodeSelector.pool=new", "-s", "templates/check.yaml")
	mustLack(t, moved.Exits(t, command.ExitOK, "pre-upgrade", "requiredDuringScheduling", "key: old"), "pool: new")
}

func TestChartSignsAndDrills(t *testing.T) {
	const drill, encrypted = "drill: 0 9 1 */3 *", "recipients={" + recipient + "}"
	render(t, plainPod, encrypted+",identitySecret=keys,signingSecret=keys,signers={"+signer+"}").
		Exits(t, command.ExitOK, drill, "snapshot: '@hourly'", "signing_key_file:", "- "+signer)
	render(t, plainPod, encrypted+",signingSecret=keys").Exits(t, 1, "signingSecret needs signers")
	mustLack(t, render(t, plainPod, encrypted+",signingSecret=keys,settings.signers={"+signer+"}"), "drill")
	mustLack(t, render(t, plainPod, "unencrypted=true,drill="), "drill")
	render(t, plainPod, "unencrypted=true,settings.schedules.drill=@weekly").Exits(t, command.ExitOK, "drill: '@weekly'")
}

func TestChartTestsAsARestoreRuns(t *testing.T) {
	const values = "unencrypted=true,restore.enabled=true,imagePullSecrets[0].name=registry," +
		"serviceAccount.annotations.role=backup,restore.annotations.role=restore"
	render(t, plainPod, values).Exits(t, command.ExitOK, "image_pull_secrets:", `{"role":"restore"}`, `{"role":"backup"}`)
	for _, template := range []string{"templates/test.yaml", "templates/restore.yaml"} {
		render(t, plainPod, values, "-s", template).
			Exits(t, command.ExitOK, "serviceAccountName: requorum-restore", "podAffinity:")
	}
	mustLack(t, render(t, plainPod, "unencrypted=true"), "serviceAccountName: requorum-restore")
}

func TestChartFitsItsSurroundings(t *testing.T) {
	render(t, plainPod, "unencrypted=true,networkPolicy=true,egressPorts={9000},clusterDomain=shop.example,"+
		"etcd.tlsSecret=client,etcd.tlsKeys.cert=cert.pem").Exits(t, command.ExitOK, "{port: 9000}", "etcd/cert.pem",
		"etcd/tls.key", "https://etcd-1.peers.db.svc.shop.example:2379")
}

func TestChartHasWrittenTheManifests(t *testing.T) {
	dir := t.TempDir()
	command.Run(t, command.Options{}, "../../deploy/helm/manifests.sh", needHelm(t), dir).Exits(t, command.ExitOK)
	for _, file := range must(os.ReadDir(dir)) {
		command.Run(t, command.Options{}, "diff", filepath.Join(dir, file.Name()), "../../deploy/kubernetes").
			Exits(t, command.ExitOK) // else run make manifests
	}
}
