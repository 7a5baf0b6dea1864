package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// A fleet asks the hosts and the running members. It changes nothing.
type fleet struct {
	*call

	listed int // the number of voters in the cluster's own list, once that was read
	// leaderlessAt is when inspectFirst saw a member without a leader. It is zero once probeMembers has used it.
	leaderlessAt time.Time
	// handed is the result of takeHandover. It is nil once probeMembers has returned it.
	handed *observation
	// endpoints are asked together with the client URLs of the members. Only a survey has any.
	endpoints []string
}

// An observation is what the hosts and the running members report before anything is changed.
type observation struct {
	states   map[string]hostapi.State // by member; without those that could not be inspected
	errs     map[string]error
	here     diagnosis.Survey // the last answers to this machine
	statuses []etcd.MemberStatus
	healthy  []string // client URLs of members that serve with a quorum
	// hidden are the members that serve but could not be asked from here, by reason.
	hidden map[string][]string
	// unnamed are the members that serve and are not configured.
	unnamed []string
	// outside are the client URLs that [observation.keepCluster] has left out.
	outside []string
	// pids are the processes that each member was seen with: a member that crashes repeatedly has many.
	pids map[string][]int
	// last is the newest list of the cluster's members in backups and on disks, or nil.
	last *memberList
	// backedUp are, with --fenced, the voters of the newest backup. The empty etcd of a new machine has a newer list.
	backedUp []hostapi.ListedMember
	// keyless has the results of [observation.hasKeylessDisk], by member.
	keyless map[string]bool
	// hasSalvagedProbe means that a comparison has rebuilt a damaged database from its raft log.
	hasSalvagedProbe bool
	// logs are the result of [diskReader.survivors] if a diagnosis has read them, or nil.
	logs []history.Disk
	// disks and unreadable are the result of [diskReader.present], once it was called.
	disks      []history.Disk
	unreadable []error
}

const (
	// minElectionWait is how long members that run without a leader may be electing one. If the servers have a longer
	// election timeout, twice that timeout counts.
	minElectionWait = 15 * time.Second
	electionPoll    = 500 * time.Millisecond
)

// probeMembers inspects every host and asks every configured member. A member that runs but does not answer from here
// is asked on its own host.
func (fl *fleet) probeMembers(ctx context.Context, run string, deep bool) (*observation, error) {
	if h := fl.handed; h != nil {
		fl.handed = nil
		return h, nil
	}

	o := &observation{pids: map[string][]int{}}
	var err error
	if o.states, o.errs, err = fl.inspectFirst(ctx, run, deep); err != nil {
		return nil, err
	}

	defer fl.announce("waiting for the members of %s to answer", fl.Cluster)()
	begun := time.Now()
	if begun.Sub(fl.leaderlessAt) < minElectionWait { // an earlier sight may be of another election
		begun = fl.leaderlessAt
	}
	fl.leaderlessAt = time.Time{}
	for {
		if err := fl.askQuorum(ctx, fl.Members, run, o); err != nil {
			return nil, err
		}
		if len(o.healthy) > 0 || !fl.configuredVoters(o).MayElect() || time.Since(begun) > fl.electionWait(o) {
			return o, nil
		}
		if err := timeout.Sleep(ctx, electionPoll); err != nil {
			return nil, err
		}
	}
}

// inspectFirst inspects hosts that may not have been reached yet. If that takes a while, it asks the members meanwhile.
// So the waits for silent hosts, for silent members and for an election run together.
func (fl *fleet) inspectFirst(ctx context.Context, run string, deep bool,
) (map[string]hostapi.State, map[string]error, error) {
	var asking sync.WaitGroup
	defer asking.Wait()
	meanwhile, stop := context.WithCancel(ctx)
	defer stop()
	asking.Go(func() {
		if timeout.Sleep(meanwhile, time.Second) == nil {
			fl.noteLeaderless(meanwhile)
		}
	})
	return fl.inspectHosts(ctx, run, deep, false)
}

// noteLeaderless sets leaderlessAt. It ignores errors, because probeMembers asks again.
func (fl *fleet) noteLeaderless(ctx context.Context) {
	c, err := fl.Connect(clientURLs(fl.Members))
	if err != nil {
		return
	}
	defer func() { _ = c.Close() }() // only reads
	here := diagnosis.Ask(etcd.WithoutElectionWait(ctx), c, time.Now())
	noneServes := len(here.ServingEndpoints()) == 0 && !here.IsCut
	hasLostLeader := func(m diagnosis.ObservedMember) bool { // it names a lost one for up to two election timeouts
		return m.Answer() == diagnosis.NoLeader || m.Answered && noneServes
	}
	if slices.ContainsFunc(here.Members, hasLostLeader) {
		fl.leaderlessAt = cmp.Or(fl.leaderlessAt, here.Time)
	}
}

// electionWait is [observation.maxElectionWait], but only one round of the election if the quorum is unknown because
// hosts are silent. A longer wait could not prove that it is lost.
func (fl *fleet) electionWait(o *observation) time.Duration {
	if timeout := o.electionTimeout(); timeout > 0 && len(o.errs) >= history.Majority(fl.size()) {
		return 2 * timeout
	}
	return o.maxElectionWait()
}

// maxElectionWait is how long members that run without a leader may be electing one.
func (o *observation) maxElectionWait() time.Duration {
	return max(minElectionWait, 2*o.electionTimeout())
}

// electionTimeout returns the longest election timeout of the members, or 0 if that of no member is known.
func (o *observation) electionTimeout() (longest time.Duration) {
	for _, s := range o.states {
		if f := s.Flags; f != nil && (f.Complete || f.ElectionTimeout > 0) {
			longest = max(longest, f.ElectionTimeout, time.Second)
		}
	}
	return longest
}

// hostDelay returns how long members have to answer from here before they are asked on their hosts, too. It is short if
// every etcd that runs waits to join. The answer of any other one can lead to the last writes.
func (o *observation) hostDelay() time.Duration {
	const usual, short = 2 * time.Second, 100 * time.Millisecond
	delay := usual
	for _, s := range o.states {
		if s.WaitsToJoin {
			delay = short
		} else if len(s.Running) > 0 {
			return usual
		}
	}
	return delay
}

// errAskedOnHost is the error of a member that did not answer from here before its host did.
var errAskedOnHost = errors.New("no answer so far, and its own host was asked instead")

// askQuorum asks members whether they have a quorum. If one has formed between their answers, it asks them again.
func (fl *fleet) askQuorum(ctx context.Context, members []hostapi.Placed, run string, o *observation) error {
	err := fl.askQuorumOnce(ctx, members, run, o)
	if err == nil && len(o.healthy) > 0 && slices.ContainsFunc(o.statuses, o.mayPrecedeQuorum) {
		return fl.askQuorumOnce(ctx, members, run, o)
	}
	return err
}

// mayPrecedeQuorum reports whether the answer of a member may be from before its cluster began to serve.
func (o *observation) mayPrecedeQuorum(s etcd.MemberStatus) bool {
	wasUnreachable := errors.Is(s.Err, etcd.ErrUnreachable) && !errors.Is(s.Err, etcd.ErrTLS)
	return errors.Is(s.Err, etcd.ErrNoLeader) || (wasUnreachable && slices.Contains(o.healthy, s.Endpoint))
}

// askQuorumOnce asks from here first, and then asks those that run and do not answer on their hosts. An etcd that has
// found no quorum since its start accepts connections and does not respond. It is not waited for once its host has
// proven that.
func (fl *fleet) askQuorumOnce(ctx context.Context, members []hostapi.Placed, run string, o *observation) error {
	// An earlier client would repeat its last error until it dials again.
	c, err := fl.Connect(slices.Concat(fl.endpoints, clientURLs(members)))
	if err != nil {
		return fmt.Errorf("connect to cluster %s: %w", fl.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads

	o.healthy, o.hidden = nil, map[string][]string{}
	running := slices.DeleteFunc(fl.targets(), func(m hostapi.Placed) bool {
		s, inspected := o.states[m.Name]
		return !inspected || s.Stopped() && len(o.pids[m.Name]) == 0
	})
	fromHere, stopHere := context.WithCancelCause(ctx)
	defer stopHere(nil)
	onHosts, stopHosts := context.WithCancel(ctx)
	defer stopHosts()
	var answers map[string]hostapi.State
	var hosts sync.WaitGroup
	answered := make(chan struct{})
	hosts.Go(func() {
		select {
		case <-answered:
		case <-time.After(o.hostDelay()):
			if answers = askHosts(onHosts, running, run); fl.haveNoQuorum(o.states, answers) {
				stopHere(errAskedOnHost)
			}
		}
	})
	o.here = diagnosis.Ask(etcd.WithoutElectionWait(fromHere), c, time.Now())
	close(answered)
	own := o.here.At(clientURLs(members))
	if len(own.ServingEndpoints()) > 0 {
		stopHosts()
		lacksLeader := func(m diagnosis.ObservedMember) bool { return m.Answered && m.Answer() == diagnosis.NoLeader }
		if slices.ContainsFunc(own.Voting(), lacksLeader) { // it may be about to hear of the election
			o.here = diagnosis.Ask(ctx, c, time.Now())
			own = o.here.At(clientURLs(members))
		}
	}
	hosts.Wait()
	o.statuses, o.healthy = own.Statuses, own.ServingEndpoints()
	o.addRejected(fl.targets())
	if len(o.healthy) > 0 {
		return context.Cause(ctx)
	}
	silent := slices.DeleteFunc(running, func(m hostapi.Placed) bool { return o.answered(m.ClientURL) })
	if answers == nil {
		answers = askHosts(ctx, silent, run)
	}
	for _, m := range silent {
		if s, ok := answers[m.Name]; ok {
			o.addHostAnswer(m, s)
		}
	}
	return context.Cause(ctx)
}

// askHosts asks members on their own hosts, and returns the answers by name. Hosts that do not answer are missing.
func askHosts(ctx context.Context, members []hostapi.Placed, run string) map[string]hostapi.State {
	answers, _, _ := inspectMembers(ctx, members, hostapi.InspectRequest{Run: run, Ask: true}) // no answer is unknown
	return answers
}

// haveNoQuorum reports whether the hosts prove of every configured member that it has no quorum.
func (fl *fleet) haveNoQuorum(states, answers map[string]hostapi.State) bool {
	return !slices.ContainsFunc(fl.Members, func(m hostapi.Placed) bool {
		if s, asked := answers[m.Name]; asked {
			return !s.Stopped() && !s.AwaitsRestart() && (s.Answer == nil || s.Answer.Quorum != decide.QuorumNo)
		}
		s, inspected := states[m.Name]
		return !inspected || !s.Stopped()
	})
}

// addRejected adds why members that serve rejected the request.
func (o *observation) addRejected(members []hostapi.Placed) {
	for _, m := range members {
		if err := o.errorAt(m.ClientURL); errors.Is(err, etcd.ErrAuth) && slices.Contains(o.healthy, m.ClientURL) {
			why := describeCause(err)
			o.hidden[why] = append(o.hidden[why], m.Name)
		}
	}
}

// addHostAnswer adds what the host of a member found that does not answer from here.
func (o *observation) addHostAnswer(m hostapi.Placed, s hostapi.State) {
	now := o.states[m.Name]
	now.Active, now.StatusOutput, now.Exits, now.Running, now.Ports, now.Answer = s.Active, s.StatusOutput, s.Exits,
		s.Running, s.Ports, s.Answer
	now.WaitsToJoin, now.LastEnd = s.WaitsToJoin, printableEnd(s.LastEnd)
	if now.LastWrite.IsZero() { // its first start may have been since
		now.Exists, now.LastWrite = s.Exists, s.LastWrite
	}
	o.states[m.Name] = now
	for _, p := range s.Running {
		if !slices.Contains(o.pids[m.Name], p.PID) {
			o.pids[m.Name] = append(o.pids[m.Name], p.PID)
		}
	}
	if s.Answer != nil && s.Answer.Quorum == decide.QuorumYes {
		o.healthy = append(o.healthy, m.ClientURL)
		why := describeCause(o.errorAt(m.ClientURL))
		o.hidden[why] = append(o.hidden[why], m.Name)
	}
}

// printableEnd returns an end that a host has reported, with words that do not act on a terminal. end can be nil.
func printableEnd(end *etcd.Termination) *etcd.Termination {
	if end != nil {
		end.Line = etcd.PrintableLine(end.Line)
	}
	return end
}

// answered reports whether a member answered from here, with or without a leader.
func (o *observation) answered(clientURL string) bool {
	return slices.ContainsFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Endpoint == clientURL && (s.Err == nil || etcd.AnswerOf(s.Err) == etcd.AnswerNoLeader)
	})
}

// servedRevision returns the highest revision of the members that serve, or 0 if none has reported one.
func (o *observation) servedRevision() (served int64) {
	for _, s := range o.statuses {
		if s.Err == nil && slices.Contains(o.healthy, s.Endpoint) {
			served = max(served, s.Revision)
		}
	}
	return served
}

// errorAt returns why a member did not answer from here.
func (o *observation) errorAt(clientURL string) error {
	for _, s := range o.statuses {
		if s.Endpoint == clientURL {
			return s.Err
		}
	}
	return nil
}

// describeCause returns why a member did not answer, without its address, so that members with the same cause are
// reported together.
func describeCause(err error) string {
	if e, ok := errors.AsType[*etcd.Error](err); ok {
		if e.Advice != "" {
			return e.What + " (" + e.Advice + ")"
		}
		return e.What
	}
	return fmt.Sprint(err)
}

// keepsCrashing reports whether the etcd of a member ends each time that its service starts it.
func (o *observation) keepsCrashing(name string) bool {
	s := o.states[name]
	isBoundToFail := s.AwaitsRestart() && s.LastEnd.IsStartOnBadData()
	return isBoundToFail || max(s.Exits, len(o.pids[name])) >= hostapi.EndsAgain
}

// leaderless reports whether a member that answered knows no leader.
func (o *observation) leaderless(clientURL string) bool {
	return slices.ContainsFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Endpoint == clientURL && (s.Err != nil || s.Leader == 0)
	})
}

// inspectHosts inspects all members of the run. See [inspectMembers].
func (fl *fleet) inspectHosts(ctx context.Context, run string, deep, verify bool) (map[string]hostapi.State,
	map[string]error, error) {
	return inspectMembers(ctx, fl.targets(), hostapi.InspectRequest{Run: run, Deep: deep, Verify: verify})
}

// inspectMembers inspects the members at the same time, each with req. The error is that of the context; those of the
// hosts are in the second map.
func inspectMembers(ctx context.Context, members []hostapi.Placed,
	req hostapi.InspectRequest) (map[string]hostapi.State, map[string]error,
	error) {
	states := make([]hostapi.State, len(members))
	errs := make([]error, len(members))
	_ = each(ctx, members, func(ctx context.Context, i int, m hostapi.Placed) error {
		req := req
		req.Member = m.Member
		states[i], errs[i] = m.On.Inspect(ctx, req)
		if errs[i] == nil {
			errs[i] = checkJournal(states[i])
		}
		return nil
	})
	if err := context.Cause(ctx); err != nil {
		return nil, nil, err
	}
	found, failed := map[string]hostapi.State{}, map[string]error{}
	for i, m := range members {
		if errs[i] != nil {
			failed[m.Name] = errs[i]
		} else {
			found[m.Name] = states[i]
		}
	}
	return found, failed, nil
}

// clusterAt returns the cluster id that a member has reported, or "".
func (o *observation) clusterAt(clientURL string) string {
	for _, s := range o.statuses {
		if s.Endpoint == clientURL && s.Err == nil {
			return etcd.HexID(s.ClusterID)
		}
	}
	return ""
}

// keepCluster leaves out the members that serve another cluster than the one with this id.
func (o *observation) keepCluster(id string) {
	for _, url := range o.healthy {
		if own := o.clusterAt(url); own != "" && own != id {
			o.outside = append(o.outside, url)
		}
	}
	isOutside := func(url string) bool { return slices.Contains(o.outside, url) }
	o.healthy = slices.DeleteFunc(o.healthy, isOutside)
	o.statuses = slices.DeleteFunc(o.statuses, func(s etcd.MemberStatus) bool { return isOutside(s.Endpoint) })
}

// servesAs reports whether a member of the cluster with this id serves.
func (o *observation) servesAs(clusterID string) bool {
	return slices.ContainsFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Err == nil && etcd.HexID(s.ClusterID) == clusterID && slices.Contains(o.healthy, s.Endpoint)
	})
}

// servesOther reports whether members serve, and all that report a cluster id report another one.
func (o *observation) servesOther(clusterID string) bool {
	return !o.servesAs(clusterID) && slices.ContainsFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Err == nil && slices.Contains(o.healthy, s.Endpoint)
	})
}

// servesIn reports whether the run's new cluster serves.
func (p *Plan) servesIn(o *observation) bool {
	return p.Prepared != nil && o.servesAs(p.Prepared.ClusterID)
}
