package diagnosis

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/network"
)

// An ObservedMember is the state of the member behind one endpoint.
type ObservedMember struct {
	Name     string `json:"name"` // or the endpoint
	Endpoint string `json:"endpoint"`
	Healthy  bool   `json:"healthy"` // it answered a linearizable read
	Leader   bool   `json:"leader"`
	Learner  bool   `json:"learner"`
	Version  string `json:"version"`
	Revision int64  `json:"revision"`
	DBBytes  int64  `json:"db_bytes"`
	Error    string `json:"error,omitempty"`

	// Proves is what the result of a linearizable read proves. A member that could not be asked may serve other
	// clients.
	Proves etcd.Answer `json:"proves"`

	// The following are zero when the member did not answer.
	Answered   bool   `json:"answered"`
	ID         string `json:"member_id,omitempty"` // 16 hexadecimal digits
	InUseBytes int64  `json:"db_in_use_bytes,omitempty"`
	QuotaBytes int64  `json:"db_quota_bytes,omitempty"` // 0 before etcd 3.6: unknown
	Lag        uint64 `json:"lag"`                      // raft entries, see etcd.MemberStatus

	SkewSeconds *float64  `json:"clock_skew_seconds,omitempty"` // see etcd.Peek; nil: unknown
	Certificate time.Time `json:"certificate_expires,omitzero"`

	Err             error     `json:"-"` // why it is not healthy
	ClusterID       string    `json:"-"`
	PeerCertificate time.Time `json:"-"`

	fsync time.Duration
}

// An Alarm that is raised in the cluster.
type Alarm struct {
	Type   string `json:"type"`
	Member string `json:"member,omitempty"` // label; "" if the alarm belongs to no particular member
}

// A Survey is what a cluster has shown at one time: its members and, if the caller has asked that deep, their hosts and
// the agents. [Ask] begins every survey. It is not updated: after a question or a change, the caller takes a new one.
type Survey struct {
	Time    time.Time        `json:"time"`
	Members []ObservedMember `json:"members"` // one for each endpoint, in their order

	Voters  int `json:"voters"`  // voting members by the member list, or by the endpoints if that is unknown
	Healthy int `json:"healthy"` // of these
	Unasked int `json:"unasked"` // of these, those without an endpoint: their state is unknown

	Leader     string   `json:"leader"`      // its label, or its id if it has no endpoint; "" if no leader is known
	LeaderID   string   `json:"leader_id"`   // 16 hexadecimal digits
	ClusterIDs []string `json:"cluster_ids"` // each 16 hexadecimal digits; more than one: the endpoints are mixed
	Revision   int64    `json:"revision"`    // the highest of all members; 0 if no member answered
	RaftTerm   uint64   `json:"raft_term"`
	Alarms     []Alarm  `json:"alarms,omitempty"`

	ClientCertificate time.Time `json:"client_certificate_expires,omitzero"`

	Statuses   []etcd.MemberStatus `json:"-"` // one for each endpoint, in their order
	Difference etcd.Difference     `json:"-"` // between the members, if the caller has compared them
	Listed     []etcd.Member       `json:"-"` // the member list; nil if it was not read
	Joining    []etcd.Member       `json:"-"` // the voters without an endpoint that were added, and have never started
	IsProxied  bool                `json:"-"` // the endpoints hide the members
	IsCut      bool                `json:"-"` // the context has ended the wait for silent members

	// Hosts has what the configured members have shown on their hosts, with their disks and the agents. Its zero value
	// means that the hosts were not asked.
	Hosts Facts `json:"-"`

	health   []etcd.MemberHealth // one for each endpoint, in their order
	withheld map[uint64]string   // see [etcd.Client.WithheldURLs]
}

// Serving returns whether the cluster has a quorum, as far as the members' answers prove it. During an
// election, it has no quorum.
func (o Survey) Serving() decide.Quorum {
	tally := decide.Tally{
		Voters:    o.Voters,
		Out:       len(o.proving(etcd.AnswerNoLeader)) + len(o.proving(etcd.AnswerNothingListens)),
		AnyServes: o.Healthy > 0 || len(o.proving(etcd.AnswerQuorum)) > 0,
	}
	return tally.Quorum()
}

// Electing reports whether members run without a leader, and no other member is known to have one. They may elect a
// leader at any moment.
func (o Survey) Electing() bool {
	return o.Serving() != decide.QuorumYes && len(o.proving(etcd.AnswerNoLeader)) > 0
}

// Distinct returns the members that were asked. A member with several endpoints is recognized by its id, and returned
// once. Wrong endpoints are left out.
func (o Survey) Distinct() (members []ObservedMember) {
	for _, m := range o.Members {
		isRepeated := m.ID != "" && slices.ContainsFunc(members, func(v ObservedMember) bool { return v.ID == m.ID })
		if !isRepeated && !o.IsWrongEndpoint(m) {
			members = append(members, m)
		}
	}
	return members
}

// Voting returns those of [Survey.Distinct] that vote.
func (o Survey) Voting() []ObservedMember {
	return slices.DeleteFunc(o.Distinct(), func(m ObservedMember) bool { return m.Learner })
}

// proving returns the voting members with this answer.
func (o Survey) proving(answer etcd.Answer) []ObservedMember {
	return slices.DeleteFunc(o.Voting(), func(m ObservedMember) bool { return m.Proves != answer })
}

// Margin returns how many more voting members can fail before the cluster stops. The number is negative if it has
// stopped. If members could not be asked, known is false, and the number is a minimum.
func (o Survey) Margin() (margin int, known bool) {
	margin = o.Healthy - history.Majority(o.Voters)
	serving := o.Serving()
	if serving == decide.QuorumYes {
		margin = max(margin, 0)
	}
	isAnyHidden := slices.ContainsFunc(o.Voting(), ObservedMember.IsHidden)
	return margin, o.Unasked == 0 && serving != decide.QuorumUnknown && !isAnyHidden
}

// IsHidden reports whether the state of a member is unknown because of requorum's own settings: a certificate, a host
// name or a password.
func (m ObservedMember) IsHidden() bool {
	_, unresolved := errors.AsType[*net.DNSError](m.Err)
	return !m.Healthy && (unresolved || errors.Is(m.Err, etcd.ErrTLS) || m.Proves == etcd.AnswerQuorum)
}

// Recall sets the number of voters to that of an earlier survey if no member reported it this time, because there
// can be more voters than endpoints.
func (o *Survey) Recall(voters int) {
	if more := voters - o.Voters; !o.Answered() && more > 0 {
		o.Voters, o.Unasked = voters, o.Unasked+more
	}
}

// Rename sets the names of members that did not report theirs. names has the configured ones by endpoint.
func (o Survey) Rename(names map[string]string) {
	for i, m := range o.Members {
		if name := names[m.Endpoint]; name != "" && m.Name == m.Endpoint {
			o.Members[i].Name = name
		}
	}
}

// Answered reports whether any member returned its status.
func (o Survey) Answered() bool {
	return slices.ContainsFunc(o.Members, func(m ObservedMember) bool { return m.Answered })
}

// Unaskable returns how many voters no endpoint can reach, because they advertise only loopback URLs that a member
// which has answered advertises, too. So they are on other machines.
func (o Survey) Unaskable() (n int) {
	var taken []string
	for _, l := range o.Listed {
		if o.hasAnswerOf(l) {
			taken = append(taken, l.ClientURLs...)
		}
	}
	isOwn := func(u string) bool { return !network.IsLoopbackURL(u) || !slices.Contains(taken, u) }
	for _, l := range o.Listed {
		if !l.IsLearner && !o.hasAnswerOf(l) && len(l.ClientURLs) > 0 && !slices.ContainsFunc(l.ClientURLs, isOwn) {
			n++
		}
	}
	return min(n, o.Unasked)
}

// WithheldURLs returns the URLs of the voters that were not asked, because the password would go there unencrypted.
func (o Survey) WithheldURLs() (urls []string) {
	for _, l := range o.Listed {
		if url := o.withheld[l.ID]; url != "" && !l.IsLearner && !o.hasAnswerOf(l) {
			urls = append(urls, url)
		}
	}
	slices.Sort(urls)
	return urls
}

// IsWrongEndpoint reports whether no member can be down behind an endpoint that does not answer, because all members of
// the cluster have answered at other ones. A configured member that the cluster lacks is missing instead.
func (o Survey) IsWrongEndpoint(m ObservedMember) bool {
	if m.Answered || m.Healthy || o.lacks(m) {
		return false
	}

	isMissing := func(listed etcd.Member) bool { return !o.hasAnswerOf(listed) }
	return o.isListKnown() && !slices.ContainsFunc(o.Listed, isMissing)
}

// isListKnown reports whether the member list is that of one cluster that serves.
func (o Survey) isListKnown() bool {
	return o.Healthy > 0 && len(o.ClusterIDs) == 1 && len(o.Listed) > 0
}

func (o Survey) hasAnswerOf(listed etcd.Member) bool {
	return slices.ContainsFunc(o.Members, func(m ObservedMember) bool {
		return m.Answered && m.ID == etcd.HexID(listed.ID)
	})
}

// lacks reports whether the member list of a cluster that serves proves that a configured member is not in it.
func (o Survey) lacks(m ObservedMember) bool {
	return !m.Answered && m.Name != m.Endpoint && o.isUnlisted(m.Name)
}

// isUnlisted reports whether the member list of a cluster that serves proves that it has no member with this name.
func (o Survey) isUnlisted(name string) bool {
	mayBe := func(listed etcd.Member) bool { return listed.Name == name || listed.Name == "" }
	return o.isListKnown() && !slices.ContainsFunc(o.Listed, mayBe)
}

// ServingEndpoints returns the endpoints that have answered as only a member with a quorum does.
func (o Survey) ServingEndpoints() []string { return etcd.ServingEndpoints(o.health) }

// MemberAt returns the member at an endpoint, or the zero value if the endpoint was not asked.
func (o Survey) MemberAt(endpoint string) ObservedMember {
	if i := slices.IndexFunc(o.Members, func(m ObservedMember) bool { return m.Endpoint == endpoint }); i >= 0 {
		return o.Members[i]
	}
	return ObservedMember{}
}
