package machine

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A file that cannot be read must not hide a control plane, whose keys would then not be compared.
func TestStoppedControlPlaneWithUnreadableFile(t *testing.T) {
	dir := t.TempDir()
	manifests := filepath.Join(dir, "manifests")
	if h := ReadStoppedControlPlane(manifests); h != nil {
		t.Errorf("an empty directory has the control plane %+v", h)
	}

	if err := os.Symlink("unmounted", filepath.Join(dir, "controller-manager.conf")); err != nil {
		t.Fatal(err)
	}
	h := ReadStoppedControlPlane(manifests)
	if h == nil || !h.LacksManifest || h.CA != nil {
		t.Errorf("the control plane is %+v, want one with an unknown CA", h)
	}
}

// An API server does not start without a file that it names, whichever flag that is.
func TestSharesEveryNamedFile(t *testing.T) {
	const manifest = `
kind: Pod
spec:
  containers:
  - volumeMounts: [{name: config, mountPath: /in}]
    command:
    - /in/kube-apiserver
    - --client-ca-file=/in/ca.crt
    - --authentication-token-webhook-config-file=/in/authn.yaml
    - --authorization-webhook-config-file
    - /in/authz.yaml
    - --egress-selector-config-file=/in/egress.yaml
    - --tracing-config-file=/in/tracing.yaml
    - --kubelet-certificate-authority=/in/kubelets.pem
    - --storage-compression-config=/in/compression.yaml
    - --tls-sni-cert-key=/in/public.crt,/in/public.key:a.example,b.example
    - --flag-of-a-later-version=/in/later
    - --tls-cert-file=/in/apiserver.crt
    - --tls-private-key-file=/in/apiserver.key
    - --kubelet-client-certificate=/in/apiserver-kubelet-client.crt
    - --proxy-client-key-file=/in/front-proxy-client.key
    - --etcd-cafile=/in/etcd-ca.pem
    - --etcd-certfile=/in/node-1.pem
    - --audit-log-path=/in/audit.log
    - --flag-with-a-directory=/in
    - --oidc-ca-file=/of/the/image.pem
    - --etcd-prefix=/registry
  volumes: [{name: config, hostPath: {path: DIR}}]
`
	dir := t.TempDir()
	for name, text := range map[string]string{"pod.yaml": strings.Replace(manifest, "DIR", dir, 1), "ca.key": "key"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	got := strings.ReplaceAll(strings.Join(ReadControlPlane(dir).Shared, " "), dir+"/", "")
	const want = "ca.crt ca.key authn.yaml authz.yaml egress.yaml tracing.yaml kubelets.pem compression.yaml " +
		"public.crt public.key later"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
