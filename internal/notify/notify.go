// Package notify reports problems and recoveries to people by webhooks, chat and e-mail. It also calls heartbeat URLs,
// so that another system can raise an alarm if the calls stop.
//
// The caller reports to a [Notifier] when problems begin and end. The notifier combines the problems of a short time
// into one message for each receiver. It repeats a problem only if the words change, and at long intervals. If a
// receiver does not accept a message, the notifier repeats it a few times, and later sends the current state: after a
// long outage, a receiver gets one correct message instead of many old ones. A new critical problem is sent at once.
//
// URLs of webhooks and passwords are secrets: they are in no error and no log line of this package.
package notify

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// An Alert is a problem that people should know. Cluster and Name identify it.
type Alert struct {
	Cluster string `json:"cluster"` // "" for the service itself
	message.Finding
	Since time.Time `json:"since"`

	// Happens marks a problem that happens again with each report, such as a run that fails. These reports are counted,
	// and changed words alone are not sent.
	Happens bool `json:"-"`

	// Drifts marks a problem whose words change while it stays the same, as with a revision. They are not sent again.
	Drifts bool `json:"-"`

	// Urgent sorts the problem before others of its severity.
	Urgent bool `json:"-"`

	// Receivers marks the problem that receivers accept no messages. It is not sent to these receivers.
	Receivers bool `json:"-"`
}

// A Receiver accepts messages. Calls of one receiver never overlap.
type Receiver interface {
	// Send delivers one message. It ends soon after ctx does. An error is [*Error] or that of ctx, and contains no
	// secrets.
	Send(ctx context.Context, m Message) error
	// Kind is webhook, slack, email or heartbeat.
	Kind() string
}

// An Error is the reason why a message was not accepted, without the secrets of the receiver.
type Error struct {
	What      string
	Permanent bool          // the same message would be refused again
	Wait      time.Duration // that the receiver asked for before the next attempt
}

func (e *Error) Error() string { return e.What }

// A Target is a receiver with the selection of its messages. Each Receiver has one target.
type Target struct {
	Name     string // for logs: the key in the configuration
	Receiver Receiver
	Severity message.Severity // the lowest to send; "" is warning
	Clusters []string         // nil: all, and the service itself
}

func (t Target) wants(p Alert) bool {
	return p.Severity.Rank() >= max(t.Severity.Rank(), 1) && t.covers(p.Cluster)
}

func (t Target) wantsNews(n News) bool {
	return t.Severity.Rank() <= message.Warning.Rank() && t.covers(n.Cluster)
}

func (t Target) covers(cluster string) bool {
	return t.Clusters == nil || cluster == "" || slices.Contains(t.Clusters, cluster)
}

// A Heartbeat is a URL to call after each success for a cluster.
type Heartbeat struct {
	Name     string // for logs
	Cluster  string
	Receiver Receiver
}

// An Audience is the set of receivers, with the times between messages.
type Audience struct {
	Targets    []Target
	Heartbeats []Heartbeat

	Wait   time.Duration // in which problems are combined into one message; 0: each has its own
	Repeat time.Duration // after which open problems are sent again; 0: never
}

// Options configure a [Notifier].
type Options struct {
	Audience
	Host string // of this replica, for messages

	// Confirm is called before problems of a cluster are sent, and returns when they are up to date. Calls may overlap.
	// It can be nil.
	Confirm func(ctx context.Context, cluster string)
	// ConfirmRecovery is the same before recoveries are sent.
	ConfirmRecovery func(ctx context.Context, cluster string)

	// Sent is called after each message and heartbeat: ok is false if it was not accepted in the last attempt. Calls
	// may overlap. It can be nil.
	Sent func(kind string, ok bool)

	// Failing is called with all receivers that accept no messages, whenever this set changes. Calls never overlap.
	// They can use the notifier's methods except Replace. It can be nil.
	Failing func([]Failure)
	Log     *slog.Logger
}

// A Failure is a receiver that has accepted no message since an attempt failed.
type Failure struct {
	Name  string    // of the receiver in the configuration
	What  string    // why it did not accept the first message
	Since time.Time // when that message was given up
}

// How often a message is tried, the waits between, and the pause after the last attempt, which doubles up to longPause.
const (
	attempts    = 5
	firstWait   = 2 * time.Second
	longestWait = time.Minute
	sendTimeout = 30 * time.Second
	shortPause  = time.Minute
	longPause   = 30 * time.Minute
	confirmWait = 5 * time.Second // a cluster that needs longer has hardly recovered
	calmWait    = time.Minute     // replaces it if no problem waits, because members that hang take long to observe
	finalWait   = 5 * time.Second // for the last message when Run ends
)

type key struct {
	cluster string
	name    message.Code
}

// A Notifier records open problems and reports them to the audience. It is safe for concurrent use. Its methods never
// wait for a receiver.
type Notifier struct {
	host    string
	sent    func(kind string, ok bool)
	failing func([]Failure)
	log     *slog.Logger

	confirm, confirmRecovery func(ctx context.Context, cluster string)

	reports sync.Mutex // locked while failing is called, so that the last call has the last state; locked before mu

	mu         sync.Mutex
	failures   map[Receiver]Failure
	open       map[key]*openProblem
	paused     map[string]bool           // by cluster
	pending    map[string][]message.Code // by cluster
	wait       time.Duration             // of the audience, and so on
	repeat     time.Duration
	senders    []*sender
	heartbeats []*heartbeatCaller
	replaced   chan struct{} // closed when the audience is replaced
}

type openProblem struct {
	Alert
	times int // it happened
}

// News is a single good event, such as a drill or a restore. It is sent once to the receivers of warnings.
type News struct {
	Cluster string    `json:"cluster"`
	Name    string    `json:"name"` // of a closed set
	What    string    `json:"what"`
	Time    time.Time `json:"time"`
}

// maxNews is how many news are kept for a receiver that accepts no messages. The oldest are dropped.
const maxNews = 20

// New returns a notifier. Nothing is sent before Run.
func New(o Options) *Notifier {
	n := &Notifier{host: o.Host, sent: o.Sent, failing: o.Failing, log: o.Log, confirm: o.Confirm,
		failures: map[Receiver]Failure{}, open: map[key]*openProblem{}, paused: map[string]bool{},
		pending: map[string][]message.Code{}, confirmRecovery: o.ConfirmRecovery, replaced: make(chan struct{})}
	if n.log == nil {
		n.log = slog.New(slog.DiscardHandler)
	}
	if n.sent == nil {
		n.sent = func(string, bool) {}
	}
	if n.failing == nil {
		n.failing = func([]Failure) {}
	}
	n.Replace(o.Audience)
	return n
}

// Replace replaces the audience, also during Run. A target or heartbeat with a known Receiver continues and gets
// nothing twice. A new target gets all open problems. A removed one gets a last message if there is something new.
func (n *Notifier) Replace(a Audience) {
	n.replace(a)
	n.updateFailures(func() bool { // receivers that are gone fail no more
		before := len(n.failures)
		maps.DeleteFunc(n.failures, func(r Receiver, _ Failure) bool { return !n.has(r) })
		return len(n.failures) < before
	})
}

func (n *Notifier) replace(a Audience) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.wait, n.repeat = a.Wait, a.Repeat
	var senders []*sender
	for _, t := range a.Targets {
		i := slices.IndexFunc(n.senders, func(old *sender) bool { return old.Receiver == t.Receiver })
		if i < 0 {
			senders = append(senders,
				&sender{n: n, Target: t, known: map[key]sentProblem{}, changed: make(chan struct{}, 1)})
		} else {
			senders = append(senders, n.senders[i])
		}
	}
	var heartbeats []*heartbeatCaller
	for _, h := range a.Heartbeats {
		i := slices.IndexFunc(n.heartbeats, func(old *heartbeatCaller) bool { return old.Receiver == h.Receiver })
		if i < 0 {
			heartbeats = append(heartbeats, &heartbeatCaller{n: n, Heartbeat: h, due: make(chan struct{}, 1)})
		} else {
			heartbeats = append(heartbeats, n.heartbeats[i])
		}
	}
	n.senders, n.heartbeats = senders, heartbeats
	for _, t := range senders { // about the open problems and the new intervals
		signal(t.changed)
	}
	close(n.replaced)
	n.replaced = make(chan struct{})
}

// Problem reports a new problem, or new words or another severity of an open one.
func (n *Notifier) Problem(p Alert) {
	n.change(func() {
		k := key{p.Cluster, p.Name}
		s := n.open[k]
		if s == nil || s.times == forgotten {
			s = &openProblem{}
			n.open[k] = s
		}
		s.Alert = p
		if p.Happens || s.times == 0 {
			s.times++
		}
	})
}

// Pause holds back the problems, recoveries and news of a cluster until [Notifier.Resume].
func (n *Notifier) Pause(cluster string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused[cluster] = true
}

// Resume ends a pause, if there is one. Receivers then get what differs from their last message.
func (n *Notifier) Resume(cluster string) {
	n.mu.Lock()
	wasPaused := n.paused[cluster]
	n.mu.Unlock()
	if wasPaused {
		n.change(func() { delete(n.paused, cluster) })
	}
}

// SetPending names the problems that a cluster shows, but not for long enough to be reported. The recovery of an
// earlier problem with such a name waits.
func (n *Notifier) SetPending(cluster string, names []message.Code) {
	n.mu.Lock()
	isSame := slices.Equal(n.pending[cluster], names)
	n.mu.Unlock()
	if !isSame {
		n.change(func() { n.pending[cluster] = names })
	}
}

// News reports a single event.
func (n *Notifier) News(news News) {
	n.change(func() {
		for _, t := range n.senders {
			if t.wantsNews(news) {
				t.news = append(t.news, news)
				t.news = t.news[max(0, len(t.news)-maxNews):]
			}
		}
	})
}

// Over reports a recovery. Only receivers that know the problem get a message.
func (n *Notifier) Over(cluster string, name message.Code) {
	n.change(func() { delete(n.open, key{cluster, name}) })
}

// Drop removes a problem without a recovery message, because no recovery was observed.
func (n *Notifier) Drop(cluster string, name message.Code) {
	n.drop(func(k key) bool { return k == key{cluster, name} })
}

// Forget drops all problems of a cluster, because this replica does not report them any more.
func (n *Notifier) Forget(cluster string) {
	n.drop(func(k key) bool { return k.cluster == cluster })
}

func (n *Notifier) drop(which func(key) bool) {
	n.change(func() {
		for k, s := range n.open {
			if which(k) {
				s.times = forgotten
			}
		}
	})
}

// forgotten is the number of times that marks a dropped problem.
const forgotten = -1

func (n *Notifier) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	for _, t := range n.senders {
		signal(t.changed)
	}
}

// signal sends a signal that remains until it is received.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Beat reports a successful backup of the cluster.
func (n *Notifier) Beat(cluster string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.heartbeats {
		if b.Cluster == cluster {
			signal(b.due)
		}
	}
}

// Run delivers messages until ctx ends. Then it tries for a few seconds to send what is still new.
func (n *Notifier) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	running := map[runner]context.CancelFunc{}
	for {
		n.mu.Lock()
		wanted := map[runner]bool{}
		for _, t := range n.senders {
			wanted[t] = true
		}
		for _, b := range n.heartbeats {
			wanted[b] = true
		}
		replaced := n.replaced
		n.mu.Unlock()
		for r, leave := range running {
			if !wanted[r] {
				leave()
				delete(running, r)
			}
		}
		for r := range wanted {
			if running[r] == nil {
				own, leave := context.WithCancel(ctx)
				running[r] = leave
				wg.Go(func() {
					defer leave()
					r.run(own)
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-replaced:
		}
	}
}

func (n *Notifier) patience() (wait, repeat time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wait, n.repeat
}

// A runner sends messages to one receiver until ctx ends.
type runner interface{ run(ctx context.Context) }

// A heartbeatCaller calls one heartbeat whenever it is due.
type heartbeatCaller struct {
	n *Notifier
	Heartbeat
	due chan struct{}
}

func (b *heartbeatCaller) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.due:
		}
		pause := func(d time.Duration) bool { return timeout.Sleep(ctx, d) == nil }
		b.n.deliver(ctx, b.Name, b.Receiver, Message{Time: time.Now()}, pause)
	}
}

// has reports whether the audience has a receiver. The caller holds the mutex.
func (n *Notifier) has(r Receiver) bool {
	return slices.ContainsFunc(n.senders, func(t *sender) bool { return t.Receiver == r }) ||
		slices.ContainsFunc(n.heartbeats, func(b *heartbeatCaller) bool { return b.Receiver == r })
}

// updateFailures calls change with the mutex locked. If that returns true, it reports the failing receivers.
func (n *Notifier) updateFailures(change func() bool) {
	n.reports.Lock()
	defer n.reports.Unlock()
	n.mu.Lock()
	changed := change()
	now := slices.SortedFunc(maps.Values(n.failures), func(a, b Failure) int { return cmp.Compare(a.Name, b.Name) })
	n.mu.Unlock()
	if changed {
		n.failing(now)
	}
}

// recordResult records that a receiver accepted a message, or with err, why it did not.
func (n *Notifier) recordResult(name string, r Receiver, err error) {
	n.sent(r.Kind(), err == nil)
	n.updateFailures(func() bool {
		_, failing := n.failures[r]
		switch {
		case failing == (err != nil) || !n.has(r):
			return false
		case err == nil:
			delete(n.failures, r)
		default:
			n.failures[r] = Failure{Name: name, What: err.Error(), Since: time.Now()}
		}
		return true
	})
}

// deliver tries a few times to send a message, and reports whether it was accepted. pause waits between attempts, and
// returns false to give up.
func (n *Notifier) deliver(
	ctx context.Context, name string, r Receiver, m Message, pause func(time.Duration) bool,
) bool {
	wait := firstWait
	for attempt := 1; ; attempt++ {
		_, err := send(ctx, r, m)
		if err == nil {
			n.recordResult(name, r, nil)
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		e, known := errors.AsType[*Error](err)
		if attempt == attempts || known && e.Permanent {
			n.log.Error("a notification was not taken", "receiver", name, "attempts", attempt, "error", err)
			n.recordResult(name, r, err)
			return false
		}
		next := wait
		if known {
			next = min(max(next, e.Wait), longestWait)
		}
		if !pause(next) {
			return false
		}
		wait = min(2*wait, longestWait)
	}
}

// Test sends a message that is neither a problem nor a recovery, once. It returns the response of an HTTP receiver
// that has accepted the message, as one line without secrets.
func Test(ctx context.Context, r Receiver, host string, now time.Time) (response string, err error) {
	m := Message{ID: rand.Text(), Time: now.UTC(), Host: host, Problems: []Entry{}, Recovered: []Entry{},
		News: []News{{Name: "test", Time: now.UTC(), What: "this is a test message: no action is needed"}}}
	m.describe()
	return send(ctx, r, m)
}

// An exchanger is a [Receiver] that can also return its response.
type exchanger interface {
	exchange(ctx context.Context, m Message) (response string, err error)
}

func send(ctx context.Context, r Receiver, m Message) (response string, err error) {
	limited, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if e, ok := r.(exchanger); ok {
		response, err = e.exchange(limited, m)
	} else {
		err = r.Send(limited, m)
	}
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return "", &Error{What: "no answer within " + sendTimeout.String()}
	}
	return response, err
}
