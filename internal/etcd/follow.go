package etcd

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/network"
)

// This file decides which URLs of a cluster are used, and so get credentials: the typed endpoints, which are those of
// [Options], and behind them the discovered endpoints, which are client URLs of the other voters.

const (
	// followTimeout limits each step of [Client.Follow], which must not delay the work in an outage.
	followTimeout = 2 * time.Second
	// quickConnectTimeout is how long a backup waits for a TCP connection to another member while a typed endpoint
	// serves. Members often advertise addresses of a network that drops our packets.
	quickConnectTimeout = 300 * time.Millisecond
)

// A KnownMember is a member as the configuration has it.
type KnownMember struct{ PeerURL, ClientURL string }

// Follow adds the other voters that respond with the expected cluster id and member id, and drops the typed endpoints
// of members that were removed. If no typed endpoint serves, it finds the members in [Options.Memory]. No other call of
// the client may run at the same time.
func (c *Client) Follow(ctx context.Context) {
	follower{Client: c}.follow(ctx)
}

// FollowToMonitor is like [Client.Follow], but keeps a member that has responded earlier, so that its failure is seen.
// health is the last result of [Client.Health]. FollowToMonitor reports whether the endpoints have changed.
func (c *Client) FollowToMonitor(ctx context.Context, health []MemberHealth) bool {
	before := c.endpoints
	f := follower{Client: c, keepsFailed: true}
	for _, h := range health {
		if AnswerOf(h.Err) != AnswerQuorum {
			f.failed = append(f.failed, c.find(h.Endpoint))
		}
	}
	f.follow(ctx)
	return !slices.Equal(before, c.endpoints)
}

// Adopt takes over what another client has found; all is its result of [Client.Status]. Adopt adds the discovered
// endpoints that have responded, and drops the unresponsive ones, unless no other is left.
func (c *Client) Adopt(all []MemberStatus) {
	endpoints := c.Responsive(all).activeTyped()
	for _, s := range all {
		if s.IsDiscovered && s.Err == nil {
			endpoints = c.appendDiscovered(endpoints, s.Endpoint, identity{s.ClusterID, s.MemberID})
		}
	}
	c.setEndpoints(endpoints)
}

// HasDropped reports whether Follow has dropped a typed endpoint. Follow takes it back if another cluster answers
// there, as when a machine returns that a restore has given up.
func (c *Client) HasDropped() bool { return len(c.activeTyped()) < len(c.typed) }

// activeTyped returns the typed endpoints that were not dropped.
func (c *Client) activeTyped() []*endpoint {
	return slices.DeleteFunc(slices.Clone(c.endpoints), (*endpoint).isDiscovered)
}

// A follower updates the endpoints of a client.
type follower struct {
	*Client
	keepsFailed bool        // see FollowToMonitor
	failed      []*endpoint // have just failed, and are not waited for again
}

// follow reads the member list from a typed endpoint, or else from a remembered member.
func (f follower) follow(ctx context.Context) {
	remembered := f.recall()
	list, err := f.readList(ctx, f.typed)
	switch {
	case err == nil && !f.keepsFailed:
		f.apply(ctx, list, remembered, quickConnectTimeout)
		return
	case errors.Is(err, ErrAuth), errors.Is(err, ErrProxy): // the endpoint serves, but hides the members
		return
	case err != nil:
		if list, err = f.askOthers(ctx, remembered, nil); err != nil {
			list, remembered, err = f.askStoredMembers(ctx, remembered)
		}
		if err != nil {
			return
		}
	}
	f.apply(ctx, list, remembered, followTimeout)
}

// askOthers uses the members beside the typed endpoints and the kept ones, and returns their current member list.
func (f follower) askOthers(ctx context.Context, others otherMembers, kept []*endpoint) (Membership, error) {
	discovered := f.connect(ctx, others, followTimeout)
	f.setEndpoints(slices.Concat(f.activeTyped(), kept, discovered))
	return f.readList(ctx, discovered)
}

// askStoredMembers is askOthers for the members of the newest backup that were not asked yet. Another machine can have
// taken that backup after the remembered members were replaced.
func (f follower) askStoredMembers(ctx context.Context, remembered otherMembers) (Membership, otherMembers, error) {
	stored := f.readStoredMembers(ctx, remembered)
	stored.Members = slices.DeleteFunc(stored.Members, func(m otherMember) bool {
		wasAsked := slices.ContainsFunc(remembered.Members, func(r otherMember) bool { return r.ID == m.ID })
		return wasAsked || slices.ContainsFunc(m.URLs, func(u string) bool { return f.find(u) != nil })
	})

	isTyped := func(e *endpoint) bool { return !e.isDiscovered() }
	list, err := f.askOthers(ctx, stored, slices.DeleteFunc(slices.Clone(f.endpoints), isTyped))
	return list, stored, err
}

// readList returns the first current member list that one of the endpoints returns.
func (f follower) readList(ctx context.Context, endpoints []*endpoint) (list Membership, err error) {
	endpoints = slices.DeleteFunc(slices.Clone(endpoints), func(e *endpoint) bool { return slices.Contains(f.failed, e) })
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	var once sync.Once
	errs := make([]error, len(endpoints))
	f.with(endpoints...).eachEndpoint(func(i int, e *endpoint) {
		id, members, err := f.with(e).CurrentMembers(ctx)
		if errs[i] = err; err == nil {
			once.Do(func() { list = Membership{Endpoint: e.name, ClusterID: id, Members: members} })
			cancel()
		}
	})
	if list.Endpoint == "" {
		return list, errors.Join(append(errs, ErrNotServing)...)
	}
	return list, nil
}

// apply sets the endpoints for the current member list, and remembers the other members.
func (f follower) apply(ctx context.Context, list Membership, remembered otherMembers, connectTimeout time.Duration) {
	others := f.selectOthers(list, remembered)
	isUnlisted := func(e *endpoint) bool { return len(listedAt(list, e)) == 0 }
	if len(others.Members) == 0 && !slices.ContainsFunc(f.typed, isUnlisted) {
		f.setEndpoints(f.typed)
		f.remember(otherMembers{})
		return
	}

	responses := f.readTypedStatus(ctx)
	for _, s := range responses {
		// If the typed endpoints lead to two clusters, the list may be that of a reinstalled member which runs alone.
		if s.ClusterID != list.ClusterID && slices.Contains(f.options.Endpoints, list.Endpoint) {
			f.setEndpoints(f.typed)
			return
		}
		others.Members = slices.DeleteFunc(others.Members, func(m otherMember) bool { return m.ID == s.MemberID })
	}
	discovered := f.connect(ctx, others, connectTimeout)
	if ctx.Err() != nil {
		f.setEndpoints(slices.Concat(f.activeTyped(), discovered))
		return
	}

	areOthersReached := len(discovered) > 0 && len(discovered) == len(others.Members)
	isRemoved := func(e *endpoint) bool {
		responds := slices.ContainsFunc(responses, func(s MemberStatus) bool { return s.Endpoint == e.name })
		return !responds && isUnlisted(e) && f.wasMember(e, list, others, areOthersReached)
	}
	var kept []*endpoint
	for _, e := range f.typed {
		if !isRemoved(e) {
			kept = append(kept, e)
		} else if !slices.Contains(others.Typed, e.name) {
			others.Typed = append(others.Typed, e.name)
		}
	}
	slices.Sort(others.Typed)
	f.setEndpoints(slices.Concat(kept, discovered))
	f.remember(others)
}

// readTypedStatus returns the status of the typed endpoints that respond.
func (c *Client) readTypedStatus(ctx context.Context) []MemberStatus {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	all := make([]MemberStatus, len(c.typed))
	c.with(c.typed...).eachEndpoint(func(i int, e *endpoint) { all[i] = c.status(ctx, e) })
	return slices.DeleteFunc(all, func(s MemberStatus) bool { return s.Err != nil })
}

// wasMember reports whether a typed endpoint that is neither listed nor responds has belonged to a removed member. It
// can also be a mistake, or another address of a member that is down.
func (c *Client) wasMember(e *endpoint, list Membership, others otherMembers, areOthersReached bool) bool {
	known, isRecorded := c.options.Members, slices.Contains(others.Typed, e.name)
	if len(known) == 0 { // without a record, only a successor shows it
		isListed := func(typed *endpoint) bool { return len(listedAt(list, typed)) > 0 }
		return isRecorded || areOthersReached && (c.HasDropped() || slices.ContainsFunc(c.typed, isListed))
	}

	isListed := func(k KnownMember) bool {
		return slices.ContainsFunc(list.Members, func(m Member) bool { return slices.Contains(m.PeerURLs, k.PeerURL) })
	}
	isRemoved := func(k KnownMember) bool { return k.ClientURL == e.name && !isListed(k) }
	return slices.ContainsFunc(known, isRemoved) && (isRecorded || c.HasDropped() || slices.ContainsFunc(known, isListed))
}

// selectOthers returns the voters that no typed endpoint names, each with its URLs that may be used.
func (c *Client) selectOthers(list Membership, remembered otherMembers) otherMembers {
	// A loopback URL means this machine only if the members run here. Behind a tunnel or a proxy, they do not.
	runsHere := remembered.ClusterID == list.ClusterID && slices.ContainsFunc(remembered.urls(), network.IsLoopbackURL)
	others := otherMembers{ClusterID: list.ClusterID}
	var named []uint64
	for _, e := range c.typed {
		ids := listedAt(list, e)
		if len(ids) > 0 || remembered.ClusterID == list.ClusterID && slices.Contains(remembered.Typed, e.name) {
			others.Typed = append(others.Typed, e.name)
		}
		runsHere = runsHere || len(ids) > 0 && network.IsLoopbackURL(e.url())
		if len(ids) == 1 { // every member may advertise localhost
			named = append(named, ids[0])
		}
	}
	isUnusable := func(listed string) bool {
		u, err := url.Parse(listed)
		isTyped := slices.ContainsFunc(c.typed, func(e *endpoint) bool { return e.isAt(listed) })
		return err != nil || isTyped || !c.keepsTLS(u) || c.options.WithholdsPassword(listed) || u.Hostname() == "" ||
			net.ParseIP(u.Hostname()).IsUnspecified() || network.IsLoopbackURL(listed) && !runsHere
	}

	for _, m := range list.Members {
		other := otherMember{ID: m.ID, URLs: slices.DeleteFunc(slices.Clone(m.ClientURLs), isUnusable)}
		if m.IsLearner || len(other.URLs) == 0 || slices.Contains(named, m.ID) {
			continue
		}
		isKnown := func(k KnownMember) bool { return slices.Contains(m.PeerURLs, k.PeerURL) }
		if known := c.options.Members; len(known) > 0 && !slices.ContainsFunc(known, isKnown) {
			other.Monitored = other.URLs[0] // the configuration is meant to cover every member
		}
		for _, earlier := range remembered.Members { // by URL, because a restore or a replacement changes the id
			if slices.Contains(other.URLs, earlier.Monitored) {
				other.Monitored = earlier.Monitored
			}
		}
		others.Members = append(others.Members, other)
	}
	return others
}

// listedAt returns the ids of the members that advertise the URL of an endpoint.
func listedAt(list Membership, e *endpoint) (ids []uint64) {
	for _, m := range list.Members {
		if slices.ContainsFunc(m.ClientURLs, e.isAt) {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// connect probes the members, notes in others where they have responded, and returns their endpoints.
func (f follower) connect(ctx context.Context, others otherMembers, connectTimeout time.Duration) (all []*endpoint) {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	var urls []string
	for _, m := range others.Members {
		if isSettled := f.keepsFailed && m.Monitored != "" && len(m.URLs) == 1; !isSettled {
			urls = append(urls, m.URLs...)
		}
	}
	ids := f.probe(ctx, others.ClusterID, urls, connectTimeout)

	for i := range others.Members {
		m := &others.Members[i]
		at := slices.IndexFunc(m.URLs, func(u string) bool { return ids[u] != 0 && ids[u] == m.ID })
		if at >= 0 {
			m.Monitored = m.URLs[at]
		}
		if at >= 0 || f.keepsFailed && m.Monitored != "" {
			all = f.appendDiscovered(all, m.Monitored, identity{others.ClusterID, m.ID})
		}
	}
	return all
}

// appendDiscovered appends the endpoint of a member, unless the list has its URL, or the member would get no
// password. It reuses an open connection.
func (c *Client) appendDiscovered(all []*endpoint, name string, expected identity) []*endpoint {
	if slices.ContainsFunc(all, func(e *endpoint) bool { return e.name == name }) || c.options.WithholdsPassword(name) {
		return all
	}
	if e := c.find(name); e != nil && e.expected == expected {
		return append(all, e)
	}
	e, err := newEndpoint(name, expected, c.options)
	if err != nil {
		return all
	}
	return append(all, e)
}

// setEndpoints replaces the endpoints, and closes the discovered ones that are no longer among them.
func (c *Client) setEndpoints(all []*endpoint) {
	if len(all) == 0 {
		all = c.typed
	}
	if slices.Equal(all, c.endpoints) {
		return
	}
	for _, e := range c.endpoints {
		if e.isDiscovered() && !slices.Contains(all, e) {
			_ = e.conn.Close() // it has no request
		}
	}
	c.endpoints, c.first = all, 0
}

func (e *endpoint) isDiscovered() bool { return e.expected != identity{} }

// url returns the URL of the endpoint with its scheme and port.
func (e *endpoint) url() string {
	if e.secure {
		return "https://" + e.host
	}
	return "http://" + e.host
}

// isAt reports whether a listed URL is that of the endpoint. By default, etcd advertises localhost, and clients connect
// to 127.0.0.1.
func (e *endpoint) isAt(listed string) bool {
	numeric := func(u string) string { return strings.Replace(u, "//localhost:", "//127.0.0.1:", 1) }
	u, err := parseEndpoint(listed, e.secure)
	return err == nil && numeric(u.Scheme+"://"+u.Host) == numeric(e.url())
}
