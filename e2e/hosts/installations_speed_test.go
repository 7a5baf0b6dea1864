package hosts

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// This file measures how long people and clients wait on an installation. Times are printed, and never asserted.

const (
	speedHeader = "| installation | measured | requorum | by hand | ratio | target |\n" +
		"| --- | --- | --- | --- | --- | --- |\n"
	quarterOfByHand = "0.25 × by hand"
	oneHostTimeout  = "15 s: the timeout of SSH, and 5 s"
	oneStoreTimeout = "20 s: the timeout of a store, and 5 s"
)

// A speedTrial is what is measured on an installation of three members.
type speedTrial struct {
	// hasPatroni selects the outages of a cluster with Patroni, instead of the repair of lost data dirs.
	hasPatroni bool
	cert, key  string // of a client of etcd, on the first machine

	byHand procedure
}

// A procedure is what a restore by hand must know of an installation.
type procedure struct {
	member      string // the name of a member without its number
	user        string // of etcd
	dataDir     string
	stop, start string // scripts
	flags       string // of etcdutl, besides those of the member
}

func withSystemctl(member, user, dataDir string) procedure {
	return procedure{member: member, user: user, dataDir: dataDir,
		stop: "systemctl stop etcd", start: "systemctl start etcd"}
}

// withStaticPods stops the whole control plane, as the documentation of Kubernetes advises.
var withStaticPods = procedure{
	member: "h", user: "root", dataDir: debianData,
	stop: `mkdir -p /root/away; mv /etc/kubernetes/manifests/* /root/away
		while pidof -q etcd kube-apiserver; do sleep 0.2; done`,
	start: "mv /root/away/* /etc/kubernetes/manifests; systemctl restart kubelet",
	flags: "--bump-revision 1000000000 --mark-compacted",
}

// A stopwatch measures one life. Without a trial, it measures nothing.
type stopwatch struct {
	*life
	trial    *speedTrial
	compared time.Duration // of requorum, for the comparison with a restore by hand
	rows     string
}

func (w *stopwatch) addRow(what string, took, byHand time.Duration, target string) {
	comparison := "|"
	if byHand > 0 {
		comparison = fmt.Sprintf("%.1f s | %.2f", byHand.Seconds(), took.Seconds()/byHand.Seconds())
	}
	row := fmt.Sprintf("| %s | %s | %.1f s | %s | %s |\n", w.installation.name, what, took.Seconds(), comparison, target)
	w.t.Log(row)
	w.rows += row
}

// timeRepair runs the repair of lost data dirs. With Patroni, it then times other outages, from which etcd returns.
func (w *stopwatch) timeRepair(repair func()) {
	switch {
	case w.trial == nil:
		repair()
	case w.trial.hasPatroni:
		repair()
		w.shell(allowLiveDrills+"; systemctl reload requorum", w.all[0])
		w.compared = w.timeCommand("restore", "dcs", "--at", "latest", "--replace-healthy", "dcs")
		w.addRow("live drill: time without etcd", w.timeCommand("drill", "dcs", "--live"), 0, "10 s: retry_timeout")
		w.timeSilentStore()
	default:
		w.compared = w.timeOutage(repair)
	}
}

// timeCommand returns for how long a command takes etcd away. Patroni must keep its primary and timeline.
func (w *stopwatch) timeCommand(args ...string) time.Duration {
	before := w.describeServer()
	took := w.timeOutage(func() { w.t.Log(w.requorum(append(args, "-v")...).Exits(w.t, command.ExitOK)) })
	if after := w.describeServer(); after != before {
		w.t.Errorf("the primary was %s, and after the %s it is %s", before, args[0], after)
	}
	return took
}

// timeSilentStore repairs a member that is only stopped, while no packet of the store arrives.
func (w *stopwatch) timeSilentStore() {
	_, port, _ := net.SplitHostPort(s3Address)
	rule := func(verb string) { ip(w.t, "-n", w.desk, "rule", verb, "ipproto", "tcp", "sport", port, "blackhole") }
	w.shell(stopEtcd, w.all[2])
	serves := w.newHealthProbe()
	until(w.t, "the other members to have a leader", func() bool { return serves(w.all[0]) })
	rule("add")
	took := w.timeOutage(func() {
		w.t.Log(w.requorum("repair", "dcs"))
		w.shell("pidof etcd", w.all[2])
	})
	rule("delete")
	w.addRow("a silent store, where a start is enough: until the member serves", took, 0, oneStoreTimeout)
}

// timeByHand measures for how long a restore by hand takes etcd away. The machines are of no use afterwards.
func (w *stopwatch) timeByHand(running layout) {
	if w.trial == nil {
		return
	}
	w.prepareByHand()

	what := "replacing an etcd that serves clients: stop and start"
	if !w.trial.hasPatroni {
		what = "all data dirs lost: until etcd serves"
		running.loseData()
	}
	w.addRow(what, w.compared, w.timeOutage(func() { w.restoreByHand(w.trial.byHand) }), quarterOfByHand)
}

const snapshotByHand = "/root/snapshot.db"

// prepareByHand gives each machine a snapshot and etcdutl. It ends the service, because the store must not learn of the
// cluster that follows.
func (l *life) prepareByHand() {
	l.requorum("export", "dcs", "-f", snapshotByHand).Exits(l.t, command.ExitOK)
	l.shell("systemctl kill --kill-who=main -s KILL requorum; systemctl stop requorum requorum-readiness.timer", l.all[0])
	for _, h := range l.all {
		h.file(l.t, snapshotByHand, l.all[0].read(l.t, snapshotByHand), 0o600)
		must(l.t, "cp", etcdtest.Binary(l.t, "etcdutl", etcdtest.Latest), h.disk("root", "/root"))
	}
}

// restoreByHand restores with etcd's own tools, on all hosts at once.
func (l *life) restoreByHand(p procedure) {
	var peers []string
	for n, h := range l.all {
		peers = append(peers, fmt.Sprintf("%s%d=https://%s:2380", p.member, n+1, h.addr))
	}
	restore := fmt.Sprintf(`rm -rf %[1]s
		/root/etcdutl snapshot restore %[2]s --data-dir %[1]s --initial-cluster %[3]s %[5]s \
			--name "${1%%=*}" --initial-advertise-peer-urls "${1#*=}"
		chown -R %[4]s: %[1]s`, p.dataDir, snapshotByHand, strings.Join(peers, ","), p.user, p.flags)

	for _, script := range []string{p.stop, restore, p.start} {
		var started []*command.Command
		for n, h := range l.all {
			started = append(started, command.Start(l.t, h.login(l.t), "bash", "-ec", script, "bash", peers[n]))
		}
		for _, c := range started {
			c.Wait(l.t).Exits(l.t, command.ExitOK)
		}
	}
}

// timeLastQuestion switches two machines off for good, and declines their repair at its last question.
func (w *stopwatch) timeLastQuestion() {
	if w.trial == nil || !w.trial.hasPatroni {
		return
	}
	w.all[1].cut(w.t)
	w.all[2].cut(w.t)
	var took time.Duration
	begun := time.Now()
	r := answerQuestions(w.t, w.all[0].login(w.t, s3Login...), func(name, _ string) string {
		if name == "" {
			return "yes"
		}
		took = time.Since(begun)
		return "no"
	}, "requorum", "repair", "dcs")
	if w.t.Log(r); took == 0 {
		w.t.Fatal("repair has not asked for the name of the cluster")
	}
	w.addRow("two machines off: until the last question", took, 0, oneHostTimeout)
}

// timeOutage returns the longest time in which not all members serve, from the call of act until they serve after it.
func (w *stopwatch) timeOutage(act func()) time.Duration {
	serves := w.newHealthProbe()
	acting, acted := context.WithCancel(w.t.Context())
	defer acted()
	outage := make(chan time.Duration, 1)
	go func() {
		longest, served := time.Duration(0), time.Now()
		for tick := time.Tick(200 * time.Millisecond); w.t.Context().Err() == nil; <-tick {
			isLast := acting.Err() != nil
			if slices.ContainsFunc(w.all, func(h *debian) bool { return !serves(h) }) {
				continue
			}
			if longest, served = max(longest, time.Since(served)), time.Now(); isLast {
				outage <- longest
				return
			}
		}
	}()
	act()
	acted()
	until(w.t, "all members to serve", func() bool { return len(outage) > 0 })
	return <-outage
}

// newHealthProbe returns a function that reports whether a member has a quorum for a new client.
func (w *stopwatch) newHealthProbe() func(*debian) bool {
	pair, err := tls.LoadX509KeyPair(w.all[0].disk("root", w.trial.cert), w.all[0].disk("root", w.trial.key))
	w.must(err)
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return w.dial(ctx, address) },
		TLSClientConfig:   &tls.Config{Certificates: []tls.Certificate{pair}, InsecureSkipVerify: true},
	}}
	return func(h *debian) bool {
		request, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "https://"+h.addr+":2379/health", nil)
		if err != nil {
			return false
		}
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		return response.StatusCode == http.StatusOK
	}
}
