package kubernetes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// apiServer is etcd, an API server and a controller manager on loopback, without a node. Secrets are encrypted with a
// key that is named as k3s names it. requorum knows the etcd as dcs.
type apiServer struct{ options command.Options }

func newAPIServer(t *testing.T) *apiServer {
	t.Helper()
	bin, helm := filepath.Join(need.Provided(t, "REQUORUM_LAB_KUBE"), "bin"), needHelm(t)
	dir, port := t.TempDir(), etcdtest.FreePort(t)
	etcd := etcdtest.StartCluster(t, etcdtest.Options{Members: 1}).Client(t).Endpoints()[0]
	file := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	key := file("sa.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY",
		Bytes: x509.MarshalPKCS1PrivateKey(must(rsa.GenerateKey(rand.Reader, 2048)))})))
	encryption := file("encryption.yaml", `
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
  - resources: [secrets]
    providers: [aescbc: {keys: [{name: "aescbckey-2026-02-12T22:10:00Z", secret: MDEyMzQ1Njc4OWFiY2RlZg==}]}]`)
	kubeconfig := file("kubeconfig", fmt.Sprintf(`
current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: admin}}]
clusters: [{name: lab, cluster: {server: "https://127.0.0.1:%d", insecure-skip-tls-verify: true}}]
users: [{name: admin, user: {token: admin}}]`, port))
	path := []string{filepath.Dir(program), bin, filepath.Dir(helm), os.Getenv("PATH")}
	a := &apiServer{command.Options{Dir: dir, Env: []string{"PATH=" + strings.Join(path, ":"), "HOME=" + dir,
		"KUBECONFIG=" + kubeconfig, "CHART=" + must(filepath.Abs("testdata/chart"))}}}

	etcdtest.NewProgram(t, filepath.Join(dir, "apiserver.log")).Start(t, filepath.Join(bin, "kube-apiserver"),
		"--etcd-servers="+etcd, "--bind-address=127.0.0.1", fmt.Sprint("--secure-port=", port), "--cert-dir="+dir,
		"--advertise-address=192.0.2.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--enable-aggregator-routing", // a webhook without pods then fails at once, and no cluster IP is dialed
		"--token-auth-file="+file("tokens", "admin,admin,admin,system:masters\n"), "--authorization-mode=RBAC",
		"--service-account-issuer=lab", "--service-account-key-file="+key, "--service-account-signing-key-file="+key,
		"--encryption-provider-config="+encryption)
	a.await(t, "kubectl get --raw /readyz")
	etcdtest.NewProgram(t, filepath.Join(dir, "controllers.log")).Start(t, filepath.Join(bin, "kube-controller-manager"),
		"--kubeconfig="+kubeconfig, "--secure-port=0", "--leader-elect=false", "--service-account-private-key-file="+key)
	a.await(t, "kubectl get serviceaccount default")

	recipient := a.sh(t, "requorum keygen >/dev/null; grep -om1 'age1[a-z0-9]*' requorum.key")
	file("requorum.yaml", fmt.Sprintf(`
spool_dir: %[1]s/spool
allow_tmpfs_spool: true
stores: {main: {file: {path: %[1]s/store}}}
clusters:
  dcs:
    endpoints: [%[2]q]
    stores: [main]
    recipients: [%[3]s]
    identity_file: %[1]s/requorum.key
    files: [%[4]s]
    capture: 1s
    schedules: {snapshot: "@yearly"}
    agents: [kubernetes: {}]`, dir, etcd, recipient, encryption))
	a.sh(t, "mkdir store; requorum backup dcs")
	return a
}

// run runs a script that finds kubectl, helm, requorum, and a chart in $CHART.
func (a *apiServer) run(t *testing.T, script string) command.Result {
	t.Helper()
	r := command.Run(t, a.options, "bash", "-ec", script)
	t.Log(r)
	return r
}

// sh runs a script that must succeed, and returns its trimmed stdout.
func (a *apiServer) sh(t *testing.T, script string) string {
	t.Helper()
	return strings.TrimSpace(command.Run(t, a.options, "bash", "-ec", script).Exits(t, command.ExitOK).Stdout)
}

// await repeats a script until it succeeds.
func (a *apiServer) await(t *testing.T, script string) {
	t.Helper()
	a.sh(t, "for i in $(seq 120); do ("+script+") && exit; sleep 1; done; exit 1")
}
