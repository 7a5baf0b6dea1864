package statefulset

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/restore/hostapi"
)

// A template is how one pod of the set runs etcd.
type template struct {
	view
	pod       string
	spec      kubeapi.Object // of the pod, with its own claims
	container kubeapi.Object // of etcd
	env       map[string]string
	settings  etcd.Settings
	complete  bool // nothing else can give etcd settings
}

func (v view) template(pod string) template {
	t := template{view: v, pod: pod, spec: v.object.Part("spec", "template", "spec").Clone(),
		env: map[string]string{"HOSTNAME": pod, "hostname": pod}}
	volumes := map[string]any{}
	for _, volume := range t.spec.Parts("volumes") {
		volumes[volume.Text("name")] = map[string]any(volume)
	}
	for _, claim := range v.object.Parts("spec", "volumeClaimTemplates") {
		volumes[claim.Name()] = map[string]any(kubeapi.Object{"name": claim.Name()}.
			Set(claim.Name()+"-"+pod, "persistentVolumeClaim", "claimName"))
	}
	var list []any
	for _, name := range slices.Sorted(maps.Keys(volumes)) {
		list = append(list, volumes[name])
	}
	t.spec["volumes"] = list
	similarity := func(c kubeapi.Object) int {
		return slices.Index([]bool{c.Text("name") == "etcd", strings.Contains(c.Text("image"), "etcd"), true}, true)
	}
	t.container = slices.MinFunc(t.spec.Parts("containers"), func(a, b kubeapi.Object) int {
		return cmp.Compare(similarity(a), similarity(b))
	})
	t.readSettings()
	return t
}

// variable matches $(NAME) of Kubernetes, and ${NAME} and $NAME of a shell.
var variable = regexp.MustCompile(`\$(\(\w+\)|\{\w+\}|\w+)`)

// expand replaces the variables that are known.
func (t template) expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(found string) string {
		return cmp.Or(t.env[strings.Trim(found, "$(){}")], found)
	})
}

func (t *template) readSettings() {
	fields := map[string]string{"metadata.name": t.pod, "metadata.namespace": t.Namespace, "status.podIP": "0.0.0.0"}
	var env []string
	for _, e := range t.container.Parts("env") {
		name := e.Text("name")
		t.env[name] = cmp.Or(t.expand(e.Text("value")), fields[e.Text("valueFrom", "fieldRef", "fieldPath")])
		if t.env[name] != "" {
			env = append(env, name+"="+t.env[name])
		}
	}
	words := append(t.container.Texts("command"), t.container.Texts("args")...)
	switch {
	case len(words) > 0 && path.Base(words[0]) == "etcd":
		words, t.complete = words[1:], t.container["envFrom"] == nil
	case len(words) == 0 || !strings.HasPrefix(words[0], "-"):
		words = findFlags(strings.Join(words, " "))
	}
	words = append(words, t.Flags...)
	for i := range words {
		words[i] = t.expand(words[i])
	}
	t.settings, _ = etcd.ParseFlags(words, env) // what can be read is enough
	maps.DeleteFunc(t.settings, func(_, value string) bool {
		t.complete = t.complete && !etcd.IsUnexpanded(value)
		return etcd.IsUnexpanded(value)
	})
}

// etcdLine matches a line of a script that starts etcd with flags.
var etcdLine = regexp.MustCompile(`(?m)^[^#\n]*\betcd +(-.*)$`)

// findFlags returns the flags of the last etcd in a script.
func findFlags(script string) []string {
	lines := etcdLine.FindAllStringSubmatch(strings.NewReplacer("\\\n", " ", `"`, "", "'", "").Replace(script), -1)
	if lines == nil {
		return nil
	}
	return strings.Fields(lines[len(lines)-1][1])
}

// member returns the member without its host.
func (t template) member() (hostapi.Member, error) {
	set := t.settings
	m := hostapi.Member{Name: cmp.Or(set["name"], t.pod), DataDir: set["data-dir"], WALDir: set["wal-dir"],
		PeerURL: t.ownURL(set.List("initial-advertise-peer-urls")), ClientURL: t.ownURL(set.List("advertise-client-urls"))}
	peer, _ := url.Parse(m.PeerURL)
	if m.PeerURL == "" || !path.IsAbs(m.DataDir) {
		return m, fmt.Errorf("its template does not show etcd's data dir, or a peer URL that begins with the pod's name: " +
			"give them as statefulset.flags, or with init --etcd-flag, or as etcd.flags of the Helm chart, such as " +
			"--data-dir=/data and --initial-advertise-peer-urls=http://$(HOSTNAME).etcd:2380")
	}
	if m.ClientURL == "" { // it advertises a Service, or its address
		other, err := url.Parse(append(set.List("listen-client-urls"), "http://localhost:2379")[0])
		if err != nil {
			return m, err
		}
		m.ClientURL = other.Scheme + "://" + net.JoinHostPort(peer.Hostname(), other.Port())
	}
	for _, dir := range []*string{&m.DataDir, &m.WALDir} {
		if *dir == "" {
			continue
		}
		if volume, _ := t.volumeOf(*dir); volume["persistentVolumeClaim"] == nil {
			return m, fmt.Errorf("%s is on no persistent volume, so restored data would end with the pod", *dir)
		}
		*dir = path.Clean(*dir)
	}
	return m, nil
}

// ownURL returns the first URL that leads to this pod alone, or "".
func (t template) ownURL(urls []string) string {
	for _, raw := range urls {
		if u, err := url.Parse(raw); err == nil && strings.HasPrefix(u.Hostname()+".", t.pod+".") {
			return raw
		}
	}
	return ""
}

// volumeOf returns the volume that has a file of etcd's container, or nil, and the path of the file in it.
func (t template) volumeOf(file string) (volume kubeapi.Object, inside string) {
	var best kubeapi.Object
	for _, mount := range t.container.Parts("volumeMounts") {
		if at := mount.Text("mountPath"); disk.IsInside(file, path.Clean(at)) && len(at) > len(best.Text("mountPath")) {
			best = mount
		}
	}
	rest := strings.TrimPrefix(path.Clean(file), path.Clean(best.Text("mountPath")))
	return findNamed(t.spec.Parts("volumes"), best.Text("name")), strings.Trim(path.Join(best.Text("subPath"), rest), "/")
}

// findNamed returns the item with a name, or nil.
func findNamed(items []kubeapi.Object, name string) kubeapi.Object {
	if i := slices.IndexFunc(items, func(o kubeapi.Object) bool { return o.Text("name") == name }); i >= 0 {
		return items[i]
	}
	return nil
}

// problems returns what a person must know before the pods are stopped.
func (t template) problems() (all []hostapi.Problem) {
	add := func(warn bool, detail string) {
		all = append(all, hostapi.Problem{Check: "statefulset", Detail: detail, Warn: warn})
	}
	if slices.Contains([]string{"yes", "true", "1"}, strings.ToLower(t.env["ETCD_DISASTER_RECOVERY"])) {
		add(false, "with ETCD_DISASTER_RECOVERY, its start script would replace the restored data: switch that off")
	}
	if t.pod == t.pods()[0] && t.object.Text("spec", retention, "whenScaled") == "Delete" { // once is enough
		add(true, "whenScaled is Delete; it is set to Retain meanwhile")
	}
	if t.container.Field("lifecycle", "preStop") != nil {
		all = append(all, hostapi.Problem{Check: kube.HookCheck, Warn: true,
			Detail: "it may remove the member from the old cluster, which a rollback does not undo"})
	}
	return all
}
