package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// putObject stores an object in JSON, whose uid is its name. metadata and fields begin with a comma, or are empty.
func (s *site) putObject(key, metadata, fields string) {
	s.t.Helper()
	name := key[strings.LastIndex(key, "/")+1:]
	etcdtest.Put(s.t, s.Client(s.t), "/registry/"+key,
		fmt.Sprintf(`{"apiVersion":"v1","kind":"Any","metadata":{"name":%q,"uid":%[1]q%s}%s}`, name, metadata, fields))
}

func (s *site) deleteObject(key string) {
	s.t.Helper()
	if _, err := s.Client(s.t).Delete(s.t.Context(), "/registry/"+key); err != nil {
		s.t.Fatal(err)
	}
}

func TestKubeReads(t *testing.T) {
	t.Parallel()
	s := newKubernetesSite(t)
	const web = `,"labels":{"app":"web"}`
	s.putObject("apiextensions.k8s.io/customresourcedefinitions/widgets.example.com", "",
		`,"spec":{"group":"example.com","names":{"kind":"Widget","plural":"widgets","shortNames":["wg"]}}`)
	s.putObject("example.com/widgets/shop/w1", web, `,"spec":{"size":9007199254740993},"status":1`)
	s.putObject("secrets/shop/db", `,"annotations":{"applied":"{\"stringData\":\"hunter2\"}"}`, `,"data":{"p":"hunter2"}`)
	etcdtest.Put(t, s.Client(t), "/registry/secrets/shop/sealed", "k8s:enc:kms:v2:vault:x")
	etcdtest.Put(t, s.Client(t), "/registry/leases/shop/l", agentstest.KubernetesLease("shop", "l", "me", 15, time.Now()))
	first := s.backup()
	s.putObject("example.com/widgets/shop/w1", web, `,"spec":{"size":9007199254740993},"status":2`)
	s.putObject("secrets/shop/db", "", `,"data":{"p":"hunter3"}`)
	s.deleteObject("example.com/widgets/shop/w1")
	for _, test := range []struct {
		line       string
		code       int
		has, lacks string
	}{
		{"get dcs lease/l -n shop -o yaml", 0, "kind: Lease|  holderIdentity: me|resourceVersion: ", "List"},
		{"get dcs wg -A -l app=web", 0, "shop       w1", "db"},
		{"get dcs Widget.v1.example.com w1 -n shop --clean", 0, "size: 9007199254740993", "uid|status"},
		{"get dcs secrets -n shop -o json", 3, "secret/sealed -n shop is skipped|KMS|hidden", "hunter"},
		{"get dcs secret/db -n shop -o yaml --show-secrets", 0, "p: hunter2", "hidden"},
		{"get dcs secret/db -n other", 10, "no secret/db in namespace other", "hunter"},
		{"get dcs gadgets", 2, "unknown kind", "NAME"},
		{"diff dcs secret/db -n shop", 0, "+  p: (changed", "hunter"},
		{"diff dcs widgets -A", 0, "+++ /dev/null|-status: 1", "secret"},
		{"log dcs", 0, "changed   secret/db -n shop|deleted   widgets.example.com/w1", "lease|status  |changed   w"},
		{"log dcs --all -l app=web --since " + first.ID, 0, "status    widgets|deleted   widgets", "secret|created"},
	} {
		r := s.run(strings.Fields("kube "+test.line)...).Exits(t, test.code, strings.Split(test.has, "|")...)
		for text := range strings.SplitSeq(test.lacks, "|") {
			if strings.Contains(r.Stdout, text) {
				t.Errorf("%q is in %s", text, r)
			}
		}
	}
}

// recorder is an API server that keeps what is created. The lab has a real one.
type recorder struct {
	sync.Mutex
	objects map[string]string // by path
	created []string
	rejects string // the name of an object
}

func (a *recorder) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.Lock()
	defer a.Unlock()
	w.Header().Set("Content-Type", "application/json")
	path := r.URL.Path
	if r.Method == http.MethodPost {
		var o struct{ Metadata struct{ Name string } }
		body, _ := io.ReadAll(r.Body)
		if _ = json.Unmarshal(body, &o); o.Metadata.Name == a.rejects {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		path, a.created = path+"/"+o.Metadata.Name, append(a.created, o.Metadata.Name)
		a.objects[path] = strings.Replace(string(body), `"metadata":{`, `"metadata":{"uid":"new-`+o.Metadata.Name+`",`, 1)
	}
	if r.Method == http.MethodPatch && a.objects[path] != "" {
		var o, patch map[string]any
		_, _ = json.Unmarshal([]byte(a.objects[path]), &o), json.NewDecoder(r.Body).Decode(&patch)
		text, _ := json.Marshal(merge(o, patch))
		a.objects[path] = string(text)
	}
	if a.objects[path] == "" {
		w.WriteHeader(http.StatusNotFound)
	}
	_, _ = io.WriteString(w, a.objects[path])
}

// merge applies a JSON merge patch.
func merge(o, patch map[string]any) map[string]any {
	if o == nil {
		o = map[string]any{}
	}
	for name, value := range patch {
		own, _ := o[name].(map[string]any)
		if inner, isObject := value.(map[string]any); isObject {
			value = merge(own, inner)
		}
		if o[name] = value; value == nil {
			delete(o, name)
		}
	}
	return o
}

// serve serves the API, and returns the flags with which kube undelete writes to it.
func (a *recorder) serve(s *site) []string {
	server := httptest.NewServer(a)
	s.t.Cleanup(server.Close)
	return []string{"--yes", "--timeout", "0s", "--kubeconfig",
		s.file("kubeconfig", "{current-context: c, contexts: [{name: c, context: {cluster: c}}], "+
			"clusters: [{name: c, cluster: {server: '"+server.URL+"'}}]}")}
}

// Undelete refuses another cluster, starts no workload without its Secret, and continues with owners first.
func TestKubeUndelete(t *testing.T) {
	t.Parallel()
	s := newKubernetesSite(t)
	const owned = `,"ownerReferences":[{"apiVersion":"v1","kind":"Deployment","uid":"web","controller":%t}]`
	s.putObject("namespaces/shop", "", "")
	s.putObject("deployments/shop/web", "", "")
	first := s.backup()
	s.putObject("secrets/shop/db", "", "")
	s.putObject("configmaps/shop/conf", fmt.Sprintf(owned, false), "")
	s.putObject("replicasets/shop/web-1", fmt.Sprintf(owned, true), "")
	s.putObject("jobs/shop/done", "", `,"status":{"conditions":[{"type":"Complete","status":"True"}]}`)
	s.putObject("pods/shop/once", "", `,"spec":{"restartPolicy":"Never"}`)
	s.putObject("namespaces/shop", `,"deletionTimestamp":"2026-01-01T00:00:00Z"`, "")
	s.deleteObject("secrets/shop/db")
	s.deleteObject("configmaps/shop/conf")
	s.deleteObject("deployments/shop/web")
	s.deleteObject("namespaces/shop")

	const system = "/api/v1/namespaces/kube-system"
	api := &recorder{objects: map[string]string{system: `{"metadata":{"uid":"other"}}`}, rejects: "db"}
	undelete := append([]string{"kube", "undelete", "dcs", "ns/shop"}, api.serve(s)...)
	locked := func(f func()) { api.Lock(); defer api.Unlock(); f() }
	s.run(undelete...).Exits(t, command.ExitRefused, "another uid", "--other-cluster")
	locked(func() { api.objects[system] = object("") })
	s.run(slices.Concat(undelete[:3], []string{"deploy/web", "-n", "shop", "--dry-run"}, undelete[4:])...).
		Exits(t, command.ExitOK, "create  configmap/conf") // which the deletion of the namespace had reached first
	s.run(undelete...).Exits(t, command.ExitPartly, "deployment/web: it waits for secret/db")
	locked(func() { api.rejects = "" })
	s.run(undelete...).Exits(t, command.ExitOK, "namespace/shop is back")
	locked(func() {
		conf := api.objects["/api/v1/namespaces/shop/configmaps/conf"]
		if !slices.Equal(api.created, []string{"shop", "db", "web", "conf"}) || !strings.Contains(conf, "new-web") {
			t.Errorf("%q were created, and the ConfigMap is %s", api.created, conf)
		}
	})
	etcdtest.Compact(t, s.Client(t), etcdtest.Revision(t, s.Client(t)))
	s.run(undelete...).Exits(t, command.ExitRefused, "is in no backup", "--at "+first.ID)

	for range 2 {
		s.putObject("secrets/default/twice", "", "")
		s.deleteObject("secrets/default/twice")
	}
	s.backup()
	s.putObject("secrets/default/other", "", "")
	etcdtest.Compact(t, s.Client(t), etcdtest.Revision(t, s.Client(t)))
	undelete[3] = "secret/twice"
	s.run(undelete...).Exits(t, command.ExitOK, "are in no backup", "deleted before", "but see the warnings")

	etcdtest.Put(t, s.Client(t), "/registry/secrets/default/sealed", "k8s:enc:aescbc:v1:k2:x")
	s.deleteObject("secrets/default/other")
	undelete[3] = "secret/other"
	s.run(undelete...).Exits(t, command.ExitPartly, "secret/sealed", "--encryption-config")
	locked(func() { // the garbage collector has not reached it yet
		api.objects["/api/v1/namespaces/default/secrets/sealed"] = `{"metadata":{"ownerReferences":[{"uid":"other"}]}}`
	})
	s.run(undelete...).Exits(t, command.ExitPartly, "secret/sealed", "--encryption-config")
}
