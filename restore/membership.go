package restore

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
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
	quorum map[string]voter
}

// findMembers loads the cluster's own list of members, from the newest backup or a member's disk, and asks the members
// on it that are not configured: after a replacement, the cluster may serve without any configured member.
func (r *restoration) findMembers(ctx context.Context, history *storedHistory, o *observation) {
	if r.Elsewhere != nil || r.Sandbox { // the old cluster is elsewhere, and may still serve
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
	if m := r.newestOwnManifest(ctx, history, o, after); m != nil {
		take(memberList{from: "backup " + m.ID, time: m.Time, members: votersOf(*m)})
	}
	if o.last == nil {
		return
	}
	var unknown []ListedMember
	for _, l := range o.last.members {
		if r.configuredAs(ctx, l) == nil {
			unknown = append(unknown, l)
		}
	}
	o.last.quorum = r.askListed(ctx, unknown, o)
}

func votersOf(m catalog.Manifest) (voters []ListedMember) {
	for _, one := range m.Members {
		if !one.Learner && one.ID != cluster.HexID(0) { // earlier programs have listed a gRPC proxy
			voters = append(voters, ListedMember{Name: one.Name, PeerURLs: one.PeerURLs, ClientURLs: one.ClientURLs})
		}
	}
	return voters
}

// configuredAs returns the configured member that a listed one is, or nil. The name alone does not decide: a new
// machine often gets the name of the one that it replaces.
func (r *restoration) configuredAs(ctx context.Context, l ListedMember) *Placed {
	for i, m := range r.Members {
		if slices.Contains(l.PeerURLs, m.PeerURL) {
			return &r.Members[i]
		}
	}
	for i, m := range r.Members {
		if m.Name == l.Name && !slices.ContainsFunc(l.PeerURLs, func(u string) bool {
			return leadsElsewhere(ctx, u, m.PeerURL)
		}) {
			return &r.Members[i]
		}
	}
	return nil
}

// leadsElsewhere reports whether two URLs are proven to lead to different places.
func leadsElsewhere(ctx context.Context, a, b string) bool {
	ua, errA := url.Parse(a)
	ub, errB := url.Parse(b)
	if errA != nil || errB != nil {
		return false
	}
	if ua.Port() != ub.Port() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ipsA, errA := net.DefaultResolver.LookupHost(ctx, ua.Hostname())
	ipsB, errB := net.DefaultResolver.LookupHost(ctx, ub.Hostname())
	return errA == nil && errB == nil && !slices.ContainsFunc(ipsA, func(ip string) bool {
		return slices.Contains(ipsB, ip)
	})
}

// askListed asks members that the configuration does not name. Their hosts cannot be inspected.
func (r *restoration) askListed(ctx context.Context, members []ListedMember, o *observation) map[string]voter {
	answers := map[string]voter{}
	var urls []string
	for _, m := range members {
		v := voter{name: m.Name, quorum: QuorumUnknown, why: "the configuration does not name it",
			fenced: slices.Contains(r.answers.Fenced, m.Name)}
		if v.fenced {
			v.quorum = QuorumNo
		}
		answers[m.Name] = v
		for _, u := range m.ClientURLs {
			// else another etcd may have that port on this machine
			if !loopback.URL(u) || loopback.URL(r.Members[0].ClientURL) {
				urls = append(urls, u)
			}
		}
	}
	if len(urls) == 0 {
		return answers
	}
	c, err := r.Connect(urls)
	if err != nil {
		return answers
	}
	defer func() { _ = c.Close() }() // only reads
	for _, h := range c.Health(ctx) {
		i := slices.IndexFunc(members, func(m ListedMember) bool { return slices.Contains(m.ClientURLs, h.Endpoint) })
		v := answers[members[i].Name]
		switch answer := cluster.AnswerOf(h.Err); {
		case answer == cluster.AnswerQuorum:
			v.quorum = QuorumYes
			o.healthy = append(o.healthy, h.Endpoint)
			o.unnamed = append(o.unnamed, v.name)
		case v.quorum == QuorumUnknown:
			v.why = fmt.Sprintf("the configuration does not name it, and it does not answer: %v", h.Err)
		}
		answers[v.name] = v
	}
	return answers
}

// checkFenced returns an error for a --fenced that names no member of the old or the configured cluster.
func (r *restoration) checkFenced(o *observation) error {
	var names []string
	for _, m := range r.Members {
		names = append(names, m.Name)
	}
	if o.last != nil {
		for _, m := range o.last.members {
			if !slices.Contains(names, m.Name) {
				names = append(names, m.Name)
			}
		}
	}
	for _, name := range r.answers.Fenced {
		if !slices.Contains(names, name) && !r.Sandbox { // a drill fences the members of its backup
			return fmt.Errorf("--fenced %s: %w of cluster %s: it has %s", name, ErrNoSuchMember, r.Cluster,
				strings.Join(names, ", "))
		}
	}
	return nil
}

// A voterList is a cluster that may still serve, by one of the lists of its members.
type voterList struct {
	whose  string
	voters []voter
}

// listVoters returns the clusters that may still serve: the one in the newest list of members, and the one at the
// configured addresses.
func (r *restoration) listVoters(ctx context.Context, o *observation) (lists []voterList) {
	configured := r.configuredVoters(o)
	if o.last != nil {
		l := voterList{whose: "the old cluster's"}
		for _, m := range o.last.members {
			if at := r.configuredAs(ctx, m); at != nil {
				l.voters = append(l.voters, r.voterOf(*at, o))
			} else {
				l.voters = append(l.voters, o.last.quorum[m.Name])
			}
		}
		lists = append(lists, l)
		// Members that the old cluster does not list were never part of it, but what runs in their places would be
		// stopped.
		for i := range configured {
			configured[i].fenced = configured[i].fenced || !configured[i].reached
			if configured[i].fenced {
				configured[i].quorum = QuorumNo
			}
		}
	}
	return append(lists, voterList{whose: "the old cluster's", voters: configured})
}

// undoneCluster returns the cluster that a rollback undoes.
func (r *restoration) undoneCluster(o *observation, src *databaseSource) []voterList {
	if src == nil || len(src.undone) == 0 {
		return nil
	}
	l := voterList{whose: "the undone cluster's"}
	for _, m := range r.Members {
		if slices.Contains(src.undone, m.Name) {
			l.voters = append(l.voters, r.voterOf(m, o))
		}
	}
	return []voterList{l}
}
