package cluster

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/sys/loopback"
)

// followTimeout limits each of the two questions of [Client.Follow], which must not delay the work in an outage.
const followTimeout = 2 * time.Second

// A KnownMember is a member as the configuration has it.
type KnownMember struct{ PeerURL, ClientURL string }

// MemberIDs asks URLs at the same time, and returns by URL the ids of those that answer as members of a cluster.
func (c *Client) MemberIDs(ctx context.Context, clusterID uint64, urls []string) map[string]uint64 {
	ids, _ := c.identify(ctx, clusterID, urls)
	return ids
}

// identify is MemberIDs, and also reports whether a URL answers as a member of another cluster.
func (c *Client) identify(ctx context.Context, clusterID uint64, urls []string) (ids map[string]uint64, isMixed bool) {
	ids = map[string]uint64{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, name := range slices.Compact(slices.Sorted(slices.Values(urls))) {
		if !c.mayUse(name) {
			continue
		}
		all.Go(func() {
			e, err := newEndpoint(name, c.options)
			if err != nil {
				return
			}
			defer e.conn.Close()
			s := c.status(ctx, e)
			mu.Lock()
			defer mu.Unlock()
			if s.Err == nil && s.ClusterID == clusterID {
				ids[name] = s.MemberID
			} else if s.Err == nil {
				isMixed = true
			}
		})
	}
	all.Wait()
	return ids, isMixed
}

// mayUse reports whether a URL from the member list is as safe as the endpoints, and means the same place from here.
func (c *Client) mayUse(listed string) bool {
	u, err := url.Parse(listed)
	if err != nil || u.Scheme != "https" && (u.Scheme != "http" || c.endpoints[0].secure) {
		return slices.Contains(c.options.Endpoints, listed)
	}
	return !loopback.URL(listed) || slices.ContainsFunc(c.options.Endpoints, loopback.URL)
}

// Follow replaces the endpoints of members that were removed by those of members that were added, and reports whether
// it has changed any. Without a quorum, or if another cluster answers, the endpoints stay. No other call of the client
// may run at the same time.
func (c *Client) Follow(ctx context.Context) bool {
	clusterID, listed := c.firstCurrentMembers(ctx)
	f := follower{configured: c.options.Endpoints, known: c.options.Members, listed: listed}
	if !c.hasFollowed && !f.isRelated() {
		return false
	}
	for _, m := range listed {
		m.ClientURLs = slices.DeleteFunc(slices.Clone(m.ClientURLs), func(u string) bool { return !c.mayUse(u) })
		if f.isNew(m) {
			f.added = append(f.added, m)
		}
	}
	names := f.configured
	if f.mayDiffer() {
		urls := slices.Clone(f.configured)
		for _, m := range f.added {
			urls = append(urls, m.ClientURLs...)
		}
		ctx, cancel := context.WithTimeout(ctx, followTimeout)
		defer cancel()
		// With two clusters, the list may be that of a reinstalled member which runs alone.
		if ids, isMixed := c.identify(ctx, clusterID, urls); !isMixed {
			names = f.endpoints(ids)
		}
	}
	return len(listed) > 0 && context.Cause(ctx) == nil && c.setEndpoints(names)
}

// HasDropped reports whether Follow has dropped a configured endpoint. Follow takes it back if another cluster answers
// there, as when a machine returns that a restore has given up.
func (c *Client) HasDropped() bool {
	isDropped := func(name string) bool { return !slices.Contains(c.Endpoints(), name) }
	return slices.ContainsFunc(c.options.Endpoints, isDropped)
}

// firstCurrentMembers is like CurrentMembers, but asks all endpoints at once. The list is empty without an answer.
func (c *Client) firstCurrentMembers(ctx context.Context) (clusterID uint64, members []Member) {
	ctx, cancel := context.WithTimeout(ctx, followTimeout)
	defer cancel()
	var once sync.Once
	c.eachEndpoint(func(_ int, e *endpoint) {
		one := &Client{options: c.options, endpoints: []*endpoint{e}}
		if id, listed, err := one.CurrentMembers(ctx); err == nil {
			once.Do(func() { clusterID, members = id, listed })
			cancel()
		}
	})
	return clusterID, members
}

// setEndpoints keeps the connections of the endpoints that stay, and reports whether anything has changed.
func (c *Client) setEndpoints(names []string) bool {
	var all []*endpoint
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			continue
		}
		e, err := c.endpoint(name)
		if err != nil {
			e, err = newEndpoint(name, c.options)
		}
		if err == nil {
			all = append(all, e)
		}
	}
	if len(all) == 0 || slices.Equal(all, c.endpoints) {
		return false
	}
	for _, e := range c.endpoints {
		if !slices.Contains(all, e) {
			_ = e.conn.Close() // it has no request
		}
	}
	c.endpoints, c.first, c.hasFollowed = all, 0, true
	return true
}

// A follower compares the configured endpoints with the cluster's own list.
type follower struct {
	configured []string
	known      []KnownMember // can be empty
	listed     []Member
	added      []Member
}

func (f follower) isListed(endpoint string) bool {
	return slices.ContainsFunc(f.listed, func(m Member) bool { return slices.Contains(m.ClientURLs, endpoint) })
}

func (f follower) hasPeer(k KnownMember) bool {
	return slices.ContainsFunc(f.listed, func(m Member) bool { return slices.Contains(m.PeerURLs, k.PeerURL) })
}

// isRelated reports whether the list is that of the configured cluster.
func (f follower) isRelated() bool {
	if len(f.known) > 0 {
		return slices.ContainsFunc(f.known, f.hasPeer)
	}
	return slices.ContainsFunc(f.configured, f.isListed)
}

// isNew reports whether a member is a voter that the configuration does not name in any way.
func (f follower) isNew(m Member) bool {
	isKnown := func(k KnownMember) bool { return slices.Contains(m.PeerURLs, k.PeerURL) }
	isEndpoint := func(u string) bool { return slices.Contains(f.configured, u) }
	return !m.IsLearner && len(m.ClientURLs) > 0 && !slices.ContainsFunc(f.known, isKnown) &&
		!slices.ContainsFunc(m.ClientURLs, isEndpoint)
}

// mayBeGone reports whether an endpoint can be that of a removed member.
func (f follower) mayBeGone(endpoint string) bool {
	if len(f.known) == 0 { // then only a successor shows that it was a member
		return !f.isListed(endpoint) && len(f.added) > 0
	}
	isRemoved := func(k KnownMember) bool { return k.ClientURL == endpoint && !f.hasPeer(k) }
	return !f.isListed(endpoint) && slices.ContainsFunc(f.known, isRemoved)
}

// mayDiffer reports whether the members must be asked who they are. Endpoints alone may name only some on purpose.
func (f follower) mayDiffer() bool {
	return slices.ContainsFunc(f.configured, f.mayBeGone) || len(f.known) > 0 && len(f.added) > 0
}

// endpoints returns the endpoints for the list. ids are those of the URLs that have answered.
func (f follower) endpoints(ids map[string]uint64) []string {
	names := slices.DeleteFunc(slices.Clone(f.configured), func(e string) bool { return f.mayBeGone(e) && ids[e] == 0 })
	if len(f.known) == 0 && len(names) == len(f.configured) {
		return names
	}
	for _, m := range f.added {
		answers := func(u string) bool { return ids[u] == m.ID }
		at := slices.IndexFunc(m.ClientURLs, answers)
		switch {
		case slices.ContainsFunc(names, answers): // under another name
		case at < 0 && len(f.known) == 0: // it may be the silent endpoint, under another name
			return f.configured
		default:
			names = append(names, m.ClientURLs[max(at, 0)])
		}
	}
	return names
}
