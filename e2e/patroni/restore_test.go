package patroni

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/restore/hostapi"
)

// configure writes requorum.yaml.
func (l *lab) configure() {
	l.t.Helper()
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("clusters:\n  dcs:\n    endpoints: [%s]\n    stores: [main]", strings.Join(l.etcd.Endpoints(), ", "))
	line("    schedules: {}")
	if c := l.etcd.Certs; c != nil {
		line("    tls: {ca: %s, cert: %s, key: %s}", c.CA, c.Client.Cert, c.Client.Key)
	}
	if l.etcd.RootPassword != "" {
		line("    username: root\n    password: %s", l.etcd.RootPassword)
	}
	if !l.hasNoAgent {
		line("    agents:\n      - patroni:\n          scope: main\n          namespace: %s\n          deadline: 6m",
			l.namespace)
	}
	if !l.discover && !l.hasNoAgent {
		var urls []string
		for _, n := range l.nodes {
			if !n.removed {
				urls = append(urls, n.restURL())
			}
		}
		line("          rest: [%s]", strings.Join(urls, ", "))
	}
	if c := l.restCerts; c != nil {
		line("          tls: {ca: %s, cert: %s, key: %s}", c.CA, c.Client.Cert, c.Client.Key)
		line("          username: operator\n          password: rest-secret")
	}
	line("    members:")
	for _, m := range l.etcd.Members {
		c := l.withBarriers(m.Commands(l.t))
		line("      - {name: %s, host: %s, peer_url: %q, client_url: %q, data_dir: %s,", m.Name,
			cmp.Or(l.hosts[m.Name], l.sshURL, hostapi.HostLocal), m.PeerURL, m.ClientURL, m.DataDir)
		line("         service: {start: %s, stop: %s, status: %s, inhibit: %s, allow: %s}}",
			c.Start, c.Stop, c.Status, c.Inhibit, c.Allow)
	}
	if l.sshURL != "" {
		line("ssh: {config: %s, identity_files: [%s], known_hosts: [%s]}", os.DevNull, l.sshFile("user"),
			l.sshFile("known_hosts"))
	}
	line("stores:\n  main: {file: {path: %s}}\nspool_dir: %s\nallow_tmpfs_spool: true", filepath.Join(l.dir, "store"),
		filepath.Join(l.dir, "spool"))
	if err := os.WriteFile(filepath.Join(l.dir, "requorum.yaml"), []byte(b.String()), 0o600); err != nil {
		l.t.Fatal(err)
	}
}

// requorum runs the program to its end.
func (l *lab) requorum(args ...string) command.Result {
	l.t.Helper()
	return l.begin(args...).Wait(l.t)
}

// begin starts the program.
func (l *lab) begin(args ...string) *command.Command {
	l.t.Helper()
	l.configure()
	line := append([]string{l.program}, args...)
	startsEtcd := slices.Contains(args, "repair") || slices.Contains(args, "restore") || slices.Contains(args, "rollback")
	if startsEtcd && l.program == program { // a released program can take a check for a running etcd
		l.begun = l.startMonitored(line...)
	} else {
		l.begun = command.Start(l.t, command.Options{Dir: l.dir}, line...)
	}
	return l.begun
}

// backup takes one, which must succeed.
func (l *lab) backup() {
	l.t.Helper()
	l.requorum("backup", "dcs").Exits(l.t, command.ExitOK)
}

// restored is the output of restore -o json.
type restored struct {
	Run           string
	OK            bool
	Resumed       bool
	ClusterID     string `json:"cluster_id"`
	GhostsRemoved []struct {
		Prefix string
		Count  int
	} `json:"ghosts_removed"`
	Started time.Time
	Waiting struct {
		Gate float64 `json:"gate_seconds"`
	}
	Stages []struct {
		Name    string
		Seconds float64
	}
	Healthy float64 `json:"healthy_seconds"`
	RTO     float64 `json:"rto_seconds"`
	// Writable is 0 if the report does not have it.
	Writable float64 `json:"writable_seconds"`
	Agents   []agents.Verdict
	Notes    []string
}

func reported(t *testing.T, r command.Result) (rep restored) {
	t.Helper()
	r.Decode(t, &rep)
	return rep
}

// verdict returns the restore's verdict on the scope, and logs the times.
func (r restored) verdict(t *testing.T) agents.Verdict {
	t.Helper()
	for _, v := range r.Agents {
		if v.Name == "patroni /service/main" {
			record(t, func(o *outcome) { o.verdict, o.seconds, o.writable = v.Verdict, r.RTO, r.Writable })
			t.Logf("etcd proven after %.1f s, writes after %.1f s, agents after %.1f s: %s", r.Healthy,
				r.Writable, r.RTO,
				v.Verdict)
			for _, c := range v.Checks {
				t.Logf("  %5v %6.1f s  %s: %s", c.OK, c.Seconds, c.Name, c.Detail)
			}
			t.Logf("seconds from etcd healthy: leader %.1f, all members %.1f, all streaming %.1f, proven %.1f",
				seconds(v, "leader registered anew"), seconds(v, "members registered anew"),
				seconds(v, "replicas stream"), seconds(v, "nothing below the baseline"))
			return v
		}
	}
	t.Fatalf("no verdict on the scope: %+v", r.Agents)
	return agents.Verdict{}
}

// seconds is when a check turned true, since etcd was healthy.
func seconds(v agents.Verdict, check string) float64 {
	for _, c := range v.Checks {
		if c.Name == check {
			return c.Seconds
		}
	}
	return 0
}

// restore restores without a question, which must succeed with the verdict.
func (l *lab) restore(verdict string, flags ...string) restored {
	l.t.Helper()
	return l.restoring(flags...)(verdict)
}

// restoring begins a restore and returns a function that waits for its end. An empty verdict accepts any that is OK.
func (l *lab) restoring(flags ...string) func(verdict string) restored {
	l.t.Helper()
	begun := l.begin(slices.Concat([]string{"-o", "json", "restore", "dcs", "--yes"}, flags)...)
	return func(verdict string) restored {
		l.t.Helper()
		result := begun.Wait(l.t)
		if result.Code != command.ExitOK {
			l.t.Fatalf("restore:\n%s", result)
		}
		r := reported(l.t, result)
		if v := r.verdict(l.t); v.Verdict != verdict && verdict != "" || !v.OK {
			l.t.Errorf("verdict %s, want %s", v.Verdict, verdict)
		}
		// No one asks the nodes of a scope that is not configured, so it is unknown when all primaries accept writes.
		asked := !slices.ContainsFunc(r.Agents, func(v agents.Verdict) bool { return v.Verdict == agents.Unknown })
		if !r.Resumed && l.upstream == nil && asked && (r.Writable < r.Healthy || r.Writable > r.RTO) {
			l.t.Errorf("writes after %.1f s, etcd after %.1f s, agents after %.1f s", r.Writable, r.Healthy, r.RTO)
		}
		return r
	}
}

// steps returns what the restore did until etcd was healthy, and when that was.
func (r restored) steps() (text string, healthy time.Time) {
	var parts []string
	for _, s := range r.Stages {
		if s.Name == "agents" {
			break
		}
		parts = append(parts, fmt.Sprintf("%s %.1f s", s.Name, s.Seconds))
	}
	return strings.Join(parts, ", "), r.Started.Add(time.Duration((r.Healthy + r.Waiting.Gate) * float64(time.Second)))
}

// port is that of a URL.
func port(raw string) int {
	_, text, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(raw, "http://"), "https://"), ":")
	n, _ := strconv.Atoi(text) // no program listens on port 0
	return n
}

// unfinished reports whether an agent waits for another command.
func (r restored) unfinished() bool {
	return slices.ContainsFunc(r.Agents, func(v agents.Verdict) bool { return v.Unfinished != "" })
}
