package files

import (
	"context"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
)

const (
	kubernetesCA, kubernetesKey = "/etc/kubernetes/ssl/ca.crt", "/etc/kubernetes/ssl/ca.key"
	etcdCA, etcdCert            = "/etc/ssl/etcd/ssl/ca.pem", "/etc/ssl/etcd/ssl/member.pem"
)

// An installedHost has files, and an API server if they include the CA of Kubernetes.
type installedHost struct {
	hostapi.Host
	files kube.FileSet
}

func (h installedHost) Inspect(_ context.Context, r hostapi.InspectRequest) (s hostapi.State, _ error) {
	s.File = &kube.File{Data: h.files[r.File], Missing: h.files[r.File] == nil}
	if ca := h.files[kubernetesCA]; ca != nil {
		s.ControlPlane = &kube.ControlPlaneHost{CA: kube.FileSet{kubernetesCA: ca}, Shared: []string{kubernetesCA,
			kubernetesKey}}
	}
	return s, nil
}

// newInstallation returns the files of one run of an installer.
func newInstallation(t *testing.T) kube.FileSet {
	kubernetes, etcd := etcdtest.NewCerts(t, t.TempDir()), etcdtest.NewCerts(t, t.TempDir())
	set := kube.FileSet{}
	for path, from := range map[string]string{kubernetesCA: kubernetes.CA, kubernetesKey: kubernetes.Client.Key,
		etcdCA: etcd.CA, etcdCert: etcd.Client.Cert} {
		data, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		set[path] = data
	}
	return set
}

func pick(set kube.FileSet, paths ...string) kube.FileSet {
	picked := kube.FileSet{}
	for _, path := range paths {
		picked[path] = set[path]
	}
	return picked
}

func TestFilesAfterANewInstallation(t *testing.T) {
	old, fresh := newInstallation(t), newInstallation(t)
	request := func(stored kube.FileSet, hosts ...kube.FileSet) Request {
		r := Request{Paths: slices.Collect(maps.Keys(stored)), Stored: stored, EtcdCA: etcdCA,
			Command: "WRITE FILES", Restore: "RESTORE"}
		for i, has := range hosts {
			name := fmt.Sprint("h", i+1)
			r.Members = append(r.Members, hostapi.Placed{Name: name, Host: name,
				On: installedHost{files: has}})
		}
		return r
	}
	expect := func(r Request, want ...string) *Plan {
		t.Helper()
		p, err := r.Plan(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, c := range p.Files {
			got = append(got, c.Member+c.Path)
		}
		if !slices.Equal(got, want) {
			t.Errorf("it writes %q, want %q", got, want)
		}
		return p
	}
	onlyEtcd := pick(fresh, etcdCA, etcdCert)

	r := request(pick(old, kubernetesCA, kubernetesKey, etcdCA), fresh, onlyEtcd)
	const order = "kubeadm reset --skip-phases=remove-etcd-member -f --cert-dir /etc/kubernetes/ssl; " +
		"2. WRITE FILES; 3. RESTORE; 4. run its installer"
	if _, err := r.Plan(t.Context()); err == nil || !strings.Contains(err.Error(), order) {
		t.Errorf("the CA of a running control plane: got %v, want a refusal with the steps %q", err, order)
	}
	r.OtherCA = true
	if p := expect(r, "h1"+kubernetesCA, "h1"+kubernetesKey); !strings.Contains(p.Text(), etcdCA+" is not written") {
		t.Errorf("the CA of etcd is not mentioned:\n%s", p.Text())
	} else if !strings.Contains(p.StartOver, order) {
		t.Errorf("after a new CA, the next steps are %q", p.StartOver)
	}

	expect(request(pick(old, etcdCA, etcdCert), onlyEtcd), "h1"+etcdCA, "h1"+etcdCert)
	expect(request(pick(old, etcdCA), nil), "h1"+etcdCA)

	r = request(pick(old, kubernetesKey), onlyEtcd)
	r.AreControlPlane = true
	if p := expect(r, "h1"+kubernetesKey); !slices.Equal(p.Uninstalled, []string{"h1"}) {
		t.Errorf("the machines that wait for their installer are %q", p.Uninstalled)
	}
}

// The CA of an API server is also protected if no manifest names it.
func TestOtherCAWithoutManifest(t *testing.T) {
	const path = "/etc/kubernetes/pki/ca.crt"
	old, fresh := newInstallation(t)[kubernetesCA], newInstallation(t)[kubernetesCA]
	for name, c := range map[string]struct {
		has       kube.FileSet
		isRefused bool
	}{
		"a new machine":             {},
		"the same CA":               {kube.FileSet{path: old}, false},
		"another CA":                {kube.FileSet{path: fresh}, true},
		"the manifest names a link": {kube.FileSet{path: fresh, kubernetesCA: fresh}, true},
	} {
		r := Request{Paths: []string{path}, Stored: kube.FileSet{path: old},
			Members: []hostapi.Placed{{On: installedHost{files: c.has}}}}
		_, err := r.Plan(t.Context())
		if (err != nil) != c.isRefused {
			t.Errorf("%s: %v", name, err)
		}
	}
}
