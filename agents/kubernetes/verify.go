package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

const (
	// readTimeout limits one read of the cluster, so that a member that hangs does not use up the whole deadline.
	readTimeout = 15 * time.Second
	// patience limits how long Verify waits for unreadable objects, or for a further etcd, when everything else is
	// proven. It is unknown whether these objects have holders, and that etcd may need a repair of its own.
	patience = time.Minute
)

// Verify polls until the control plane works again:
//
//   - RECONNECTED: every API server of the backup has registered anew and renewed its registration. Every lease that
//     was being renewed in the backup has been renewed again, of the nodes at least the configured share. Deleted
//     leases do not count, but controller manager and scheduler must create theirs again. A released lease is not
//     renewed. Every further etcd of the API servers serves.
//   - UNKNOWN: some Lease objects cannot be read, or a further etcd cannot be asked, and everything else is proven.
//   - NOT BACK: something is missing at the deadline of ctx. The checks name it.
//
// Without a restore (a Revision of 0), the first read of the cluster gives the expected API servers and holders, and at
// the deadline, a lease that is not due yet counts as renewed. An API server is always expected then, and so are the
// controller manager and the scheduler if they have a lease.
func (a *Agent) Verify(ctx context.Context, base agents.Baseline, done agents.Restored) (agents.Verdict, error) {
	p := &proof{Agent: a, done: done, began: time.Now(), first: map[string]float64{}}
	switch {
	case len(base.Data) > 0:
		p.want = &expected{}
		if err := json.Unmarshal(base.Data, p.want); err != nil {
			return agents.Verdict{}, fmt.Errorf("read what the gate remembered of %s: %w", a.leases, err)
		}
	case done.Backup != nil:
		e := a.read(done.Backup.Keys).expected()
		p.want = &e
	}
	tick := time.NewTicker(a.poll)
	defer tick.Stop()
	for {
		p.readState(ctx)
		v, settled := p.verdict(false)
		if done.Tell != nil {
			done.Tell(v)
		}
		if settled {
			return v, nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		if err := ctx.Err(); errors.Is(err, context.DeadlineExceeded) {
			v, _ := p.verdict(true)
			return v, nil
		} else if err != nil {
			return agents.Verdict{}, err
		}
	}
}

// proof is the state of one Verify.
type proof struct {
	*Agent
	done    agents.Restored
	began   time.Time
	want    *expected          // nil until the first read, if there is no backup
	now     *state             // from the last successful read, or nil
	first   map[string]float64 // when a check became true, for as long as it stays so
	trouble error              // the error of the last read
	api     *float64           // see [agents.Verdict].APISeconds

	overrides []overrideState
}

// readState reads the cluster. If this fails, p.now stays. After a successful read, an error at the deadline is
// ignored, because it does not mean that etcd has a problem.
func (p *proof) readState(deadline context.Context) {
	ctx, cancel := context.WithTimeout(deadline, readTimeout)
	defer cancel()
	s := state{servers: map[string]*mvccpb.KeyValue{}, leases: map[string]lease{}}
	servers, err := p.done.Live.Get(ctx, p.servers)
	if err == nil {
		var leases []*mvccpb.KeyValue
		leases, err = p.done.Live.Get(ctx, p.leases)
		for _, k := range leases {
			l := p.lease(k)
			s.leases[l.name] = l
		}
	}
	if err == nil {
		err = p.askOverrides(ctx)
	}
	if err != nil {
		if p.now == nil || deadline.Err() == nil {
			p.trouble = fmt.Errorf("get %s and %s: %w", p.servers, p.leases, err)
		}
		return
	}
	for _, k := range servers {
		s.servers[strings.TrimPrefix(string(k.Key), p.servers)] = k
	}
	if p.want == nil {
		e := s.expected()
		p.want = &e
	}
	for _, name := range controllers { // however long they have been silent
		if _, known := p.want.Leases[name]; !known && p.done.Revision == 0 && s.leases[name].key != "" {
			l := s.leases[name]
			p.want.Leases[name] = knownLease{Mod: l.mod, Holder: l.Holder, Renewed: l.Renewed}
		}
	}
	isLeftOut := func(machine string) bool {
		return slices.Contains(p.done.LeftOut, machine) || slices.Contains(p.done.Fenced, machine)
	}
	maps.DeleteFunc(p.want.Servers, func(address string, _ int64) bool { return isLeftOut(address) })
	maps.DeleteFunc(p.want.Leases, func(name string, _ knownLease) bool { return isLeftOut(s.leases[name].machine) })
	p.now, p.trouble = &s, nil

	if p.api == nil && p.done.Revision > 0 && p.hasWorkingAPI() {
		p.api = new(max(0, time.Since(p.done.HealthyAt).Seconds()))
	}
}

// hasWorkingAPI reports whether an API server has worked since the restore. A server registers only when it is ready.
// Where none registers, a renewed lease shows that one serves.
func (p *proof) hasWorkingAPI() bool {
	if slices.ContainsFunc(p.overrides, overrideState.isDown) {
		return false
	}
	if len(p.want.Servers) == 0 && p.anyRenewed() {
		return true
	}

	for _, registration := range p.now.servers {
		if _, isAnew := p.done.Anew(registration); isAnew {
			return true
		}
	}
	return false
}

// verdict returns the verdict on the last state. settled reports that no later state can change it.
func (p *proof) verdict(last bool) (v agents.Verdict, settled bool) {
	v = agents.Verdict{Verdict: agents.Reconnected, OK: true, APISeconds: p.api}
	if p.now == nil {
		v.Verdict, v.OK = agents.NotBack, false
		v.Checks = []agents.Check{{Name: "etcd answers", Detail: p.trouble.Error()}}
		return v, false
	}
	leases, nodes, unread := p.sortLeases(last)
	servers, renewing := p.checkServers(last)
	v.Checks = slices.Concat(servers, leases.check("leases renewed", 1),
		nodes.check("node heartbeats renewed", p.nodes))
	for i := range v.Checks {
		c := &v.Checks[i]
		if last { // a final verdict needs all of its details
			c.Short = ""
		}
		v.OK = v.OK && c.OK
		if c.OK {
			if _, since := p.first[c.Name]; !since {
				p.first[c.Name] = time.Since(p.done.HealthyAt).Seconds()
			}
			c.Seconds = p.first[c.Name]
		} else {
			delete(p.first, c.Name)
		}
	}
	switch {
	case !v.OK:
		v.Verdict = agents.NotBack
	case unread.count > 0:
		v.Verdict = agents.Unknown
	case len(v.Checks) == 0:
		v.Verdict = agents.Unknown
		v.Checks = []agents.Check{{Name: "registrations",
			Detail: fmt.Sprintf("check Kubernetes yourself: the backup shows no API server in %s, and no active lease in %s",
				p.servers, p.leases)}}
	}
	mayImprove := unread.written < unread.count || slices.ContainsFunc(p.overrides, overrideState.isDown)
	settled = v.OK && (!mayImprove || time.Since(p.began) >= patience)
	if !v.OK && p.done.Revision == 0 && p.serves(renewing, leases, nodes) {
		v.Degraded = describeDegraded(v.Checks)
	}
	p.addOverrides(&v)
	if unread.count > 0 {
		v.Checks = append(v.Checks, unread.check())
	}
	if p.trouble != nil && !v.OK {
		v.Checks = append(v.Checks, agents.Check{Name: "etcd answers", Detail: p.trouble.Error()})
	}
	return v, settled
}

// serves reports whether the control plane works, although some of its machines or nodes may not: an API server, the
// controllers and, if there are any, a node. renewing is the number of API servers that renew their registrations.
func (p *proof) serves(renewing int, leases, nodes holders) bool {
	hasAPI := renewing > 0 || len(p.want.Servers) == 0 && p.anyRenewed()
	lacksController := slices.ContainsFunc(controllers, func(name string) bool {
		return slices.Contains(leases.awaited, path.Base(name))
	})
	hasNode := len(nodes.back) > 0 || len(nodes.not) == 0
	return hasAPI && !lacksController && hasNode && !slices.ContainsFunc(p.overrides, overrideState.isDown)
}

// describeDegraded returns [agents.Verdict].Degraded.
func describeDegraded(checks []agents.Check) string {
	parts := []string{"Kubernetes serves, but not on all machines"}
	for _, c := range checks {
		if !c.OK {
			parts = append(parts, strings.TrimSuffix(c.Name, " anew")+": "+c.Detail)
		}
	}
	return strings.Join(parts, "; ")
}

// isBrief reports whether a check has ended before an API server had to renew its registration. The registration itself
// shows a recent renewal then, because it expires after this time.
func (p *proof) isBrief(last bool) bool {
	const ttl = 15 * time.Second
	return last && p.done.Revision == 0 && len(p.now.servers) > 0 && time.Since(p.began) < ttl
}

// checkServers checks that as many API servers are registered as before, and names the missing ones. It also returns
// how many renew their registrations.
func (p *proof) checkServers(last bool) (_ []agents.Check, renewing int) {
	want := len(p.want.Servers)
	// API servers with --endpoint-reconciler-type=none never register, and renew only their identity.
	hasIdentity := slices.ContainsFunc(p.now.sorted(), func(l lease) bool {
		was, expected := p.want.Leases[l.name]
		return l.identity() && expected && p.isWritten(was, l)
	})
	if want == 0 && (p.done.Revision > 0 || len(p.now.leases) == 0 || hasIdentity) {
		return nil, 0
	}
	want = max(1, want)
	var back, not, unrenewed []string
	for _, address := range slices.Sorted(maps.Keys(p.now.servers)) {
		k := p.now.servers[address]
		was := p.want.Servers[address]
		switch why, anew := p.done.Anew(k); {
		case !anew:
			not = append(not, fmt.Sprintf("%s (%s)", address, why))
		case k.ModRevision <= max(was, k.CreateRevision) && !p.isBrief(last):
			not = append(not, fmt.Sprintf("%s (registered, and not yet seen renewing that)", address))
			unrenewed = append(unrenewed, address)
		default:
			back = append(back, address)
		}
	}
	for _, address := range slices.Sorted(maps.Keys(p.want.Servers)) {
		if p.now.servers[address] == nil {
			not = append(not, address+" (absent)")
		}
	}
	c := agents.Check{Name: "API servers registered anew", OK: len(back) >= want}
	c.Detail = describeCount(len(back), want, back, not)
	if !c.OK && len(unrenewed) == len(not) && len(not) > 0 {
		c.Short = "the next registration of the API server at " + firstNames(unrenewed) + ", which is due every 10 s"
	}
	return []agents.Check{c}, len(back)
}

// sortLeases sorts the expected leases by their state after the restore.
func (p *proof) sortLeases(last bool) (leases, nodes holders, unread unreadableLeases) {
	newest, someone, replacements := p.now.newest(), p.anyRenewed() || p.isBrief(last), p.newIdentities()
	for _, name := range slices.Sorted(maps.Keys(p.want.Leases)) {
		was := p.want.Leases[name]
		now, there := p.now.leases[name]
		of := &leases
		if (lease{name: name}).node() {
			of = &nodes
		}
		switch {
		case !there && p.done.Revision > 0 && slices.Contains(controllers, name): // see [Agent.FreeLeases]
			of.await(name, "nobody has created it again")
		case !there:
			of.gone = append(of.gone, name)
		case now.err != nil || was.Unread != "":
			unread.add(name, now, p.isWritten(was, now))
		case p.renewed(was, now):
			of.back = append(of.back, now.label())
		case last && p.done.Revision == 0 && someone && now.isHeld() &&
			now.Renewed.Add(time.Duration(now.Seconds)*time.Second).After(newest):
			of.back = append(of.back, now.label()+" (not due yet)")
		case now.identity() && len(replacements) > 0:
			of.back = append(of.back, replacements[0].label()+" (instead of "+name+")")
			replacements = replacements[1:]
		case now.Holder == "":
			of.await(name, "released, nobody holds it")
		default:
			of.await(name, "last held by "+was.Holder)
		}
	}
	return leases, nodes, unread
}

// newIdentities returns the identity leases of API servers on hosts that the backup does not know: hosts are replaced,
// and the lease of the old one is never renewed.
func (p *proof) newIdentities() (found []lease) {
	if p.done.Revision == 0 {
		return nil
	}
	for _, l := range p.now.sorted() {
		if _, listed := p.want.Leases[l.name]; !listed && l.identity() && l.isHeld() && p.isWritten(knownLease{}, l) {
			found = append(found, l)
		}
	}
	return found
}

// isWritten reports whether a lease was written after the cluster opened, or after the first read.
func (p *proof) isWritten(was knownLease, now lease) bool {
	return now.mod > max(p.done.Revision, was.Mod)
}

// renewed reports whether the lease has a holder that has renewed it. A write that changes neither the holder nor the
// time, such as that of a label, is not a renewal.
func (p *proof) renewed(was knownLease, now lease) bool {
	// clocks may be set back
	return p.isWritten(was, now) && now.isHeld() && (now.Holder != was.Holder || !now.Renewed.Equal(was.Renewed))
}

func (p *proof) anyRenewed() bool {
	for name, was := range p.want.Leases {
		if now, there := p.now.leases[name]; there && was.Unread == "" && p.renewed(was, now) {
			return true
		}
	}
	return false
}

// label names a lease and its holder.
func (l lease) label() string {
	if l.node() {
		return l.Holder
	}
	return l.name + " by " + l.Holder
}

// holders are the leases of one kind, by their state after the restore.
type holders struct {
	back, not, gone []string
	awaited         []string // the bare names of not
}

// await adds a lease that is not renewed.
func (h *holders) await(name, why string) {
	h.not = append(h.not, fmt.Sprintf("%s (%s)", name, why))
	h.awaited = append(h.awaited, path.Base(name))
}

// check returns the check of these leases, or nil if no lease was expected.
func (h holders) check(name string, share float64) []agents.Check {
	want := len(h.back) + len(h.not)
	if want+len(h.gone) == 0 {
		return nil
	}
	enough := int(math.Ceil(share*float64(want) - 1e-9))
	c := agents.Check{Name: name, OK: len(h.back) >= enough, Detail: describeCount(len(h.back), want, h.back, h.not)}
	if !c.OK {
		c.Short = "the renewal of the Lease of " + firstNames(h.awaited)
	}
	if enough < want {
		c.Detail += fmt.Sprintf("; %d are enough", enough)
	}
	if len(h.gone) > 0 {
		c.Detail += "; deleted since: " + firstNames(h.gone)
	}
	return []agents.Check{c}
}

// unreadableLeases are leases that cannot be read.
type unreadableLeases struct {
	count, written int
	why, silent    []string
}

func (u *unreadableLeases) add(name string, now lease, written bool) {
	u.count++
	if now.err != nil && !slices.Contains(u.why, now.err.Error()) {
		u.why = append(u.why, now.err.Error())
	}
	if written {
		u.written++
	} else {
		u.silent = append(u.silent, name)
	}
}

func (u unreadableLeases) check() agents.Check {
	c := agents.Check{Name: "leases that cannot be read",
		Detail: fmt.Sprintf("%d of %d written since; by whom, and whether the others had a holder, is unknown",
			u.written, u.count)}
	if len(u.why) > 0 {
		c.Detail += ": " + firstNames(u.why)
	}
	if len(u.silent) > 0 {
		c.Detail += "; not written: " + firstNames(u.silent)
	}
	return c
}

// describeCount returns how many of how many are back, and which are not.
func describeCount(n, want int, back, not []string) string {
	text := fmt.Sprintf("%d of %d", n, want)
	if len(back) > 0 {
		text += ": " + firstNames(back)
	}
	if len(not) > 0 {
		text += "; not: " + firstNames(not)
	}
	return text
}

// firstNames writes the first few of names.
func firstNames(names []string) string {
	const few = 10
	if len(names) <= few {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:few], ", "), len(names)-few)
}
