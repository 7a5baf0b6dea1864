package restore

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/identity"
	"github.com/requorum/requorum/internal/sys/loopback"
	"github.com/requorum/requorum/storage/catalog"
)

// A ListedMember is a voting member as the cluster itself lists it.
type ListedMember struct {
	ID         string   `json:"id,omitempty"` // 16 hex digits; empty if unknown
	Name       string   `json:"name"`
	PeerURLs   []string `json:"peer_urls"`
	ClientURLs []string `json:"client_urls,omitempty"`
}

// A memberList is the cluster's own list of voting members, which may differ from the configuration.
type memberList struct {
	from    string // where it was found
	time    time.Time
	members []ListedMember
	// quorum is what each of the members answered that the configuration does not name, by name.
	quorum map[string]decide.Voter
}

// findMembers loads the cluster's own list of members, from the newest backup or a member's disk, and asks the members
// on it that are not configured: after a replacement, the cluster may serve without any configured member.
func (ga *gatherer) findMembers(ctx context.Context, history *storedHistory, o *observation) {
	if ga.Elsewhere != nil || ga.Sandbox { // the old cluster is elsewhere, and may still serve
		return
	}
	take := func(l memberList) {
		if len(l.members) > 0 && (o.last == nil || l.time.After(o.last.time)) {
			o.last = &l
		}
	}
	for _, name := range slices.Sorted(maps.Keys(o.states)) {
		s := o.states[name]
		take(memberList{from: "the data dir of " + name, time: s.LastWrite, members: s.Listed})
	}
	var after time.Time
	if o.last != nil {
		after = o.last.time
	}
	if m := ga.newestOwnManifest(ctx, history, o, after); m != nil {
		take(memberList{from: "backup " + m.ID, time: m.Time, members: votersOf(*m)})
	}
	if o.last == nil {
		return
	}
	ga.fleet.listed = len(o.last.members)
	var unknown []ListedMember
	for _, l := range o.last.members {
		if ga.fleet.configuredAs(ctx, l) == nil {
			unknown = append(unknown, l)
		}
	}
	o.last.quorum = ga.fleet.askListed(ctx, unknown, o)
}

func votersOf(m catalog.Manifest) (voters []ListedMember) {
	for _, one := range m.Members {
		if !one.Learner && one.ID != cluster.HexID(0) { // earlier programs have listed a gRPC proxy
			voters = append(voters, ListedMember{Name: one.Name, PeerURLs: one.PeerURLs, ClientURLs: one.ClientURLs})
		}
	}
	return voters
}

// configuredAs returns the configured member that a listed one is, or nil.
func (fl *fleet) configuredAs(ctx context.Context, l ListedMember) *Placed {
	var configured []identity.Member
	for _, m := range fl.Members {
		configured = append(configured, identity.Member{Name: m.Name, PeerURLs: []string{m.PeerURL}})
	}
	if i := identity.FindMember(ctx, configured, identity.Member{Name: l.Name, PeerURLs: l.PeerURLs}); i >= 0 {
		return &fl.Members[i]
	}
	return nil
}

// askListed asks members that the configuration does not name. Their hosts cannot be inspected.
func (fl *fleet) askListed(ctx context.Context, members []ListedMember, o *observation) map[string]decide.Voter {
	answers := map[string]decide.Voter{}
	var urls []string
	for _, m := range members {
		answers[m.Name] = decide.Voter{Name: m.Name, Quorum: decide.QuorumUnknown, Unconfigured: true,
			Why: "the configuration does not name it"}
		for _, u := range m.ClientURLs {
			// else another etcd may have that port on this machine
			if !loopback.URL(u) || loopback.URL(fl.Members[0].ClientURL) {
				urls = append(urls, u)
			}
		}
	}
	if len(urls) == 0 {
		return answers
	}
	c, err := fl.Connect(urls)
	if err != nil {
		return answers
	}
	defer func() { _ = c.Close() }() // only reads
	for _, h := range c.Health(ctx) {
		i := slices.IndexFunc(members, func(m ListedMember) bool { return slices.Contains(m.ClientURLs, h.Endpoint) })
		v := answers[members[i].Name]
		switch answer := cluster.AnswerOf(h.Err); {
		case answer == cluster.AnswerQuorum:
			v.Quorum = decide.QuorumYes
			o.healthy = append(o.healthy, h.Endpoint)
			o.unnamed = append(o.unnamed, v.Name)
		case v.Quorum == decide.QuorumUnknown:
			v.Why = fmt.Sprintf("the configuration does not name it, and it does not answer: %v", h.Err)
		}
		answers[v.Name] = v
	}
	return answers
}

// checkFenced returns an error for a --fenced that names no member of the old or the configured cluster.
func (fl *fleet) checkFenced(o *observation) error {
	var names []string
	for _, m := range fl.Members {
		names = append(names, m.Name)
	}
	if o.last != nil {
		for _, m := range o.last.members {
			if !slices.Contains(names, m.Name) {
				names = append(names, m.Name)
			}
		}
	}
	for _, name := range fl.answers.Fenced {
		if !slices.Contains(names, name) && !fl.Sandbox { // a drill fences the members of its backup
			return fmt.Errorf("--fenced %s: %w of cluster %s: it has %s", name, ErrNoSuchMember, fl.Cluster,
				strings.Join(names, ", "))
		}
	}
	return nil
}
