package hostapi

import (
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/setting"
)

// A Member is one place where a restore builds a member.
type Member struct {
	Name      string  `json:"name"`
	Host      string  `json:"host"` // as configured: HostLocal, ssh://… or pod://…
	PeerURL   string  `json:"peer_url"`
	ClientURL string  `json:"client_url"`
	DataDir   string  `json:"data_dir"`
	WALDir    string  `json:"wal_dir,omitempty"` // empty: member/wal in the data dir
	Service   Service `json:"service"`
}

// A Service is how a member's etcd is started and stopped: a systemd unit, a static pod, a container of Docker, or
// commands of one's own. Exactly one of Systemd, StaticPod, Docker and Start is set.
//
// A systemd unit is started and stopped through systemctl. Starts are forbidden by a drop-in below /etc/systemd/system,
// which also works after a reboot and for every caller: the unit then fails its assertion.
//
// A static pod is started by the kubelet, which watches the directory of its manifest. The manifest is moved into the
// member's state directory until the exchange is done; those of kube-apiserver, kube-controller-manager and
// kube-scheduler in the same directory go with it, and come back by [ActResume], once etcd is proven.
//
// A container is started and stopped through docker. Starts are forbidden by a file in the data dir, at which etcd
// ends, so that it also binds a restart policy and a container that Compose creates anew.
//
// Commands are run by /bin/sh -c, each in a session of its own, without a terminal, and without requorum's standard
// streams.
//
//   - Start brings etcd up and returns; etcd must continue in the background. It may be called while etcd runs, and may
//     wait until etcd is ready: requorum starts all members at once.
//   - Stop returns once the process is gone. It may be called while etcd does not run.
//   - Status exits with 0 if the process exists, and with anything else if not. If Stop and Status are both empty,
//     requorum finds the etcd that has the member's data dir, and sends it SIGTERM. That needs Linux.
//   - Inhibit, if given, makes every start fail, a reboot's too, until Allow is run. Without it a marker file is
//     in the member's state directory ([State].Marker) meanwhile; requorum never starts a member while the marker is
//     there, and a start command or unit can test for it.
type Service struct {
	Systemd   string `json:"systemd,omitempty"`    // the unit, with or without .service
	StaticPod string `json:"static_pod,omitempty"` // path of the manifest in the directory that the kubelet watches
	Docker    string `json:"docker,omitempty"`     // the name of the container

	Start   string `json:"start,omitempty"`
	Stop    string `json:"stop,omitempty"`
	Status  string `json:"status,omitempty"`
	Inhibit string `json:"inhibit,omitempty"`
	Allow   string `json:"allow,omitempty"`
	// Timeout bounds each command; 0 means [DefaultCommandTimeout].
	Timeout time.Duration `json:"timeout,omitempty"`
	// Pod is set by the host of a member in a StatefulSet, which has none of the other fields, for one request.
	Pod *kube.MemberPod `json:"pod,omitempty"`
}

// IsStartOnly reports whether the service is a start command alone, as init writes it for an etcd without a unit.
func (s Service) IsStartOnly() bool { return s.Start != "" && s.Stop == "" }

// DefaultCommandTimeout bounds a service command that has no timeout of its own.
const DefaultCommandTimeout = 90 * time.Second

// CheckMembers reports what is wrong with the members of one cluster. key is that of their list in the section; the
// keys below it are those of the configuration, such as data_dir.
func CheckMembers(s setting.Section, key string, members []Member) {
	at := setting.Item(key)
	for _, c := range []struct {
		name, what string
		get        func(Member) string
	}{
		{"name", "the name", func(m Member) string { return m.Name }},
		{"peer_url", "the peer URL", func(m Member) string { return m.PeerURL }},
		{"client_url", "the client URL", func(m Member) string { return m.ClientURL }},
	} {
		var values []string
		for _, m := range members {
			values = append(values, c.get(m))
		}
		s.Distinct(values, func(i int) string { return at(i) + "." + c.name }, c.what)
	}
	for i, m := range members {
		m.check(s, at(i))
		if !m.ServiceProperties().HasPodTemplate {
			m.Service.check(s, at(i)+".service")
		}
		for j, other := range members[:i] {
			if m.Host == other.Host {
				checkDirs(s, at(i), at(j), m, other)
			}
		}
	}
}

// checkDirs reports directories of two members on one host that are the same or one inside the other.
func checkDirs(s setting.Section, key, otherKey string, m, other Member) {
	type named struct{ name, dir string }
	dirs := func(m Member) []named { return []named{{".data_dir", m.DataDir}, {".wal_dir", m.WALDir}} }
	for _, a := range dirs(m) {
		for _, b := range dirs(other) {
			if a.dir != "" && b.dir != "" && (disk.IsInside(a.dir, b.dir) || disk.IsInside(b.dir, a.dir)) {
				s.Add(key+a.name, setting.Quote(a.dir)+" and "+otherKey+b.name+
					" on the same host are the same or one inside the other", "give each member its own")
				break
			}
		}
	}
}

func (m Member) check(s setting.Section, key string) {
	if strings.ContainsFunc(m.Name, func(r rune) bool {
		return !unicode.IsPrint(r) || strings.ContainsRune(",=/", r)
	}) {
		s.Add(key+".name", setting.Quote(m.Name)+" is no member's name",
			"give etcd a --name without commas, slashes, equals signs and control characters, and write it here")
	}
	if m.PeerURL != "" && m.PeerURL == m.ClientURL {
		s.Add(key+".client_url", "it is the same as peer_url",
			"peers and clients have ports of their own, by habit 2380 and 2379")
	}
	if m.WALDir != "" && m.DataDir != "" && disk.IsInside(m.DataDir, m.WALDir) {
		s.Add(key+".wal_dir", "data_dir is inside it", "name the directory that etcd has as --wal-dir")
	}
}

func (v Service) check(s setting.Section, key string) {
	hasCommands := v.Start != "" || v.Stop != "" || v.Status != ""
	kinds := 0
	for _, set := range []bool{v.Systemd != "", v.StaticPod != "", v.Docker != "", hasCommands} {
		if set {
			kinds++
		}
	}
	inhibits := v.Inhibit != "" || v.Allow != ""
	isEmpty := !slices.ContainsFunc(
		[]string{"systemd", "static_pod", "docker", "start", "stop", "status", "inhibit", "allow"},
		func(name string) bool { return s.Written(key + "." + name) }) // else an error was reported there
	switch {
	case kinds > 1:
		s.Add(key, "more than one way to start and stop etcd",
			"write one of systemd, static_pod, docker or start")
	case kinds == 0 && s.Written(key) && isEmpty:
		s.Add(key, "no way to start and stop etcd", "write systemd, static_pod, docker or start")
	case kinds == 0 && inhibits:
		s.Warn(key, "inhibit and allow, but no way to start and stop etcd: it cannot be restored",
			"write start as well")
	case hasCommands:
		if v.Start == "" && !s.Written(key+".start") {
			s.Add(key+".start", "the key is missing", "write the command that starts etcd in the background")
		}
		if hasStop, hasStatus := s.Written(key+".stop"), s.Written(key+".status"); hasStop != hasStatus {
			missing := ".stop"
			if hasStop {
				missing = ".status"
			}
			s.Add(key+missing, "the key is missing", "stop and status go together; status exits with 0 while etcd runs")
		}
	}
	if kinds == 1 && !hasCommands && inhibits {
		s.Add(key, "inhibit and allow belong to a start command",
			"remove them: units, static pods and containers are inhibited in their own way")
	}
	s.In(key).Both("inhibit", "allow")
	if strings.Trim(v.Systemd, unitLetters) != "" || strings.HasPrefix(v.Systemd, "-") {
		s.Add(key+".systemd", setting.Quote(v.Systemd)+" is no name of a unit",
			"write it as systemctl takes it, such as etcd or etcd@main.service")
	} else if slices.Contains(otherUnits, path.Ext(v.Systemd)) {
		s.Add(key+".systemd", setting.Quote(v.Systemd)+" is no service", "name the unit that runs etcd itself")
	}
	if v.Docker != "" && !docker.NamePattern.MatchString(v.Docker) {
		s.Add(key+".docker", setting.Quote(v.Docker)+" is no name of a container", "write it as docker ps shows it")
	}
	if strings.HasPrefix(path.Base(v.StaticPod), ".") && v.StaticPod != "" {
		s.Add(key+".static_pod", setting.Quote(v.StaticPod)+" is hidden, so the kubelet does not run it",
			"name the manifest in the directory that the kubelet watches, such as /etc/kubernetes/manifests/etcd.yaml")
	}
}

// unitLetters are what systemd allows in the names of units.
const unitLetters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.@\\"

// otherUnits are the kinds of units that are no services.
var otherUnits = []string{".socket", ".target", ".timer", ".path", ".mount", ".slice", ".scope"}

// Placed is a member together with its host.
type Placed struct {
	Member
	On Host
}

// Is reports whether a member of the cluster is the configured one.
func (m Member) Is(c etcd.Member) bool {
	return c.Name == m.Name || slices.Contains(c.PeerURLs, m.PeerURL)
}
