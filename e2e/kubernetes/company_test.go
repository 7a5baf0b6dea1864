package kubernetes

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"log"
	"net/http"
	"os"
	"path"
	"testing"
	"time"
)

// This file has what a company's cluster has: a domain of its own, a private registry, and logins by OIDC.

const (
	companyDomain = "shop.example"
	companyURL    = "http://etcd-1.etcd.db.svc." + companyDomain + ":2379"
	registry      = "127.0.0.1:5000"
	privateImage  = registry + "/requorum:private"
	issuerAddress = "10.77.0.11:8443"
	issuer        = "https://" + issuerAddress
	pki           = "/etc/kubernetes/pki/"
)

// companySettings continue the ClusterConfiguration.
const companySettings = `networking: {dnsDomain: ` + companyDomain + `}
apiServer:
  extraArgs:
    - {name: oidc-issuer-url, value: "` + issuer + `"}
    - {name: oidc-client-id, value: lab}
    - {name: oidc-ca-file, value: ` + pki + `ca.crt}
    - {name: oidc-username-prefix, value: "-"}
    - {name: feature-gates, value: MutatingAdmissionPolicy=true}
    - {name: runtime-config, value: admissionregistration.k8s.io/v1beta1=true}
`

// oidcLogin is the kubeconfig of the user on-call, who must first get a token.
const oidcLogin = `current-context: lab
contexts: [{name: lab, context: {cluster: lab, user: on-call, namespace: db}}]
clusters: [{name: lab, cluster: {server: "https://10.77.0.11:6443", certificate-authority: ` + pki + `ca.crt}}]
users:
  - name: on-call
    user:
      auth-provider:
        name: oidc
        config:
          idp-issuer-url: ` + issuer + `
          idp-certificate-authority: ` + pki + `ca.crt
          client-id: lab
          refresh-token: first
`

// newCompany returns such a cluster with an etcd. Its kubelet gives a private image only to pods with the Secret
// "registry", also when the node has pulled the image before.
func newCompany(t *testing.T) *podsLab {
	t.Helper()
	l := newMachines(t, 1)
	l.cp[0].write(t, "company.yaml", companySettings)
	l.cp[0].sh(t, `cat company.yaml >>kubeadm.yaml
		sed -i 's/^featureGates: {/&KubeletEnsureSecretPulledImages: true, /' kubeadm.yaml`)
	l.create(t)
	return l.addPods(t, toolVariable+"=company setsid "+shared+`/tool >company.log 2>&1 &
		kubectl create secret docker-registry registry --docker-server `+registry+` \
			--docker-username lab --docker-password dummy
		kubectl create -f `+shared+"/testdata/identity.yaml", "etcd-plain.yaml", companyURL)
}

// serveRegistry serves privateImage to those who have the password.
func serveRegistry() {
	const oci = "application/vnd.oci.image."
	type blob struct {
		mediaType string
		data      []byte
	}
	blobs := map[string]blob{} // by digest or tag
	add := func(b blob) (descriptor string) {
		digest := fmt.Sprintf("sha256:%x", sha256.Sum256(b.data))
		blobs[digest] = b
		return fmt.Sprintf(`{"mediaType": %q, "digest": %q, "size": %d}`, b.mediaType, digest, len(b.data))
	}
	// The line break gives it another id than the image that the nodes have.
	config := add(blob{oci + "config.v1+json", append(must(os.ReadFile("/mnt/image/requorum.json")), '\n')})
	layer := add(blob{oci + "layer.v1.tar", must(os.ReadFile("/mnt/image/layer.tar"))})
	blobs["private"] = blob{oci + "manifest.v1+json",
		fmt.Appendf(nil, `{"schemaVersion": 2, "config": %s, "layers": [%s]}`, config, layer)}
	add(blobs["private"])

	log.Fatal(http.ListenAndServe(registry, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b, exists := blobs[path.Base(r.URL.Path)]
		switch _, password, _ := r.BasicAuth(); {
		case password != "dummy":
			w.Header().Set("WWW-Authenticate", `Basic realm="lab"`)
			w.WriteHeader(http.StatusUnauthorized)
		case !exists:
			http.NotFound(w, r)
		default:
			w.Header().Set("Content-Type", b.mediaType)
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b.data))
		}
	})))
}

// serveIssuer is an OIDC provider that gives out tokens of the user on-call. It has the key of the lab's API server.
func serveIssuer() {
	const certFile, keyFile = pki + "apiserver.crt", pki + "apiserver.key"
	key := must(tls.LoadX509KeyPair(certFile, keyFile)).PrivateKey.(*rsa.PrivateKey)
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"iss": %q, "aud": "lab", "sub": "on-call", "exp": %d}`, issuer,
		time.Now().Add(24*time.Hour).Unix())
	token := encode([]byte(`{"alg": "RS256"}`)) + "." + encode(claims)
	sum := sha256.Sum256([]byte(token))
	token += "." + encode(must(rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:])))

	mux := http.NewServeMux()
	answer := func(pattern, format, value string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, format, value)
		})
	}
	answer("/.well-known/openid-configuration",
		`{"issuer": "%s", "jwks_uri": "%[1]s/keys", "token_endpoint": "%[1]s/token"}`, issuer)
	answer("/keys", `{"keys": [{"kty": "RSA", "e": "AQAB", "n": %q}]}`, encode(key.N.Bytes()))
	answer("/token", `{"access_token": "unused", "refresh_token": "second", "id_token": %q}`, token)
	log.Fatal(http.ListenAndServeTLS(issuerAddress, certFile, keyFile, mux))
}
