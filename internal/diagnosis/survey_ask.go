package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcd"
)

// This file asks the members of a cluster from this machine, for every command that judges it.

// Ask asks every endpoint of c once. A cluster that is down gives a survey, too. If ctx ends, the survey has the
// answers so far.
func Ask(ctx context.Context, c *etcd.Client, now time.Time) Survey {
	return Survey{Time: now}.askAgain(ctx, c)
}

// askAgain is [Ask], but keeps the results of the endpoints that were unresponsive, instead of waiting for them again.
func (o Survey) askAgain(ctx context.Context, c *etcd.Client) Survey {
	asked := c.Responsive(o.Statuses)
	var health []etcd.MemberHealth
	var reading sync.WaitGroup
	reading.Go(func() { health = asked.Health(ctx) }) // at the same time, because members can hang
	statuses, _ := asked.Status(ctx)                  // it fails only if ctx ends
	reading.Wait()
	for at, endpoint := range c.Endpoints() {
		isKept := func(s etcd.MemberStatus) bool { return s.Endpoint == endpoint && s.IsUnresponsive() }
		if i := slices.IndexFunc(o.Statuses, isKept); i >= 0 {
			statuses, health = slices.Insert(statuses, at, o.Statuses[i]), slices.Insert(health, at, o.health[i])
		}
	}

	var list []etcd.Member
	var err error
	answered := slices.DeleteFunc(slices.Clone(statuses), func(s etcd.MemberStatus) bool { return s.Err != nil })
	if len(answered) > 0 {
		list, err = c.Only(answered).Members(ctx) // after an error, the endpoints are counted
	}
	o = gather(statuses, health, list, o.Time)
	o.IsProxied, o.IsCut = errors.Is(err, etcd.ErrProxy), ctx.Err() != nil
	o.withheld = c.WithheldURLs(list)
	return o
}

// At returns the part of a result of [Ask] that some of its endpoints have shown.
func (o Survey) At(endpoints []string) Survey {
	var statuses []etcd.MemberStatus
	var health []etcd.MemberHealth
	var list []etcd.Member
	isProxied := false
	for i, s := range o.Statuses {
		if !slices.Contains(endpoints, s.Endpoint) {
			continue
		}
		statuses, health = append(statuses, s), append(health, o.health[i])
		if s.Err == nil {
			list, isProxied = o.Listed, o.IsProxied
		}
	}
	part := gather(statuses, health, list, o.Time)
	part.IsProxied, part.IsCut, part.withheld = isProxied, o.IsCut, o.withheld
	return part
}

// Complete adds the details to the answers at the endpoints of c. Unless every member is healthy, c then follows the
// member list, and is asked again if that changes its endpoints; see [etcd.Client.FollowToMonitor].
func (o Survey) Complete(ctx context.Context, c *etcd.Client, details Details) Survey {
	isWhole := o.Healthy == o.Voters && o.Healthy == len(o.Members) && len(o.ClusterIDs) == 1 && !c.HasDropped()
	if !isWhole && !o.IsCut && c.FollowToMonitor(ctx, o.health) {
		responsive, now := c.Responsive(o.Statuses), o.Time
		var reading sync.WaitGroup
		reading.Go(func() { details = ReadDetails(ctx, responsive, now) })
		o = o.askAgain(ctx, c)
		reading.Wait()
	}

	o.ClientCertificate = details.Client
	for _, p := range details.Peeks {
		i := slices.IndexFunc(o.Members, func(m ObservedMember) bool { return m.Endpoint == p.Endpoint })
		if i < 0 {
			continue
		}
		m := &o.Members[i]
		m.Certificate, m.PeerCertificate, m.fsync = p.Certificate, p.PeerCertificate, p.Fsync
		if p.SkewKnown {
			m.SkewSeconds = new(p.Skew.Seconds())
		}
	}
	return o
}

// Observe is [Ask] and [Survey.Complete]. The only error is that of ctx.
func Observe(ctx context.Context, c *etcd.Client, details Details, now time.Time) (Survey, error) {
	return Ask(ctx, c, now).Complete(ctx, c, details), context.Cause(ctx)
}

// Details are clocks and certificates, which change slowly.
type Details struct {
	At     time.Time
	Peeks  []etcd.Peek
	Client time.Time // when our own certificate expires
}

// ReadDetails reads the clocks and certificates of all members. It opens a connection to each.
func ReadDetails(ctx context.Context, c *etcd.Client, now time.Time) Details {
	own, _ := c.ClientCertificate() // if it cannot be read, every connection returns the error
	return Details{At: now, Peeks: c.Peek(ctx), Client: own}
}

// gather returns the survey that the members' answers show. statuses and health are in the order of the endpoints.
func gather(statuses []etcd.MemberStatus, health []etcd.MemberHealth, list []etcd.Member, now time.Time) Survey {
	o := Survey{Time: now, Members: []ObservedMember{}, ClusterIDs: []string{}, Statuses: statuses, Listed: list,
		health: health}
	for i, s := range statuses {
		o.Members = append(o.Members, newMember(s, health[i], list))
		if s.Err == nil {
			o.addStatus(s)
		}
	}
	o.count(list)
	o.Leader = o.label(o.LeaderID)
	for _, s := range statuses {
		o.addAlarms(s.Alarms)
	}
	return o
}

// newMember returns the member at one endpoint. If it did not report its name, the member list may have it.
func newMember(s etcd.MemberStatus, health etcd.MemberHealth, list []etcd.Member) ObservedMember {
	m := ObservedMember{
		Name: s.Label(), Endpoint: s.Endpoint, Healthy: health.OK, Leader: s.IsLeader(), Learner: s.IsLearner,
		Version: s.Version, Revision: s.Revision, DBBytes: s.DBSize, Answered: s.Err == nil,
		InUseBytes: s.DBSizeInUse, QuotaBytes: s.DBSizeQuota, Lag: s.Lag, Err: cmp.Or(s.Err, health.Err),
		Proves: proves(s, health),
	}
	if m.Answered {
		m.ID, m.ClusterID = etcd.HexID(s.MemberID), etcd.HexID(s.ClusterID)
	} else if i := slices.IndexFunc(list, func(l etcd.Member) bool {
		return slices.Contains(l.ClientURLs, s.Endpoint)
	}); i >= 0 {
		m.Name = cmp.Or(list[i].Name, m.Name)
	}
	if s.IsLearner {
		m.Err = nil // a learner rejects most requests
	}
	if m.Err != nil {
		m.Error = m.Err.Error()
	}
	return m
}

// addStatus adds what a member that answered reports of the cluster.
func (o *Survey) addStatus(s etcd.MemberStatus) {
	if id := etcd.HexID(s.ClusterID); !slices.Contains(o.ClusterIDs, id) {
		o.ClusterIDs = append(o.ClusterIDs, id)
	}
	o.Revision = max(o.Revision, s.Revision)
	if s.RaftTerm >= o.RaftTerm && s.Leader != 0 {
		o.LeaderID = etcd.HexID(s.Leader)
	}
	o.RaftTerm = max(o.RaftTerm, s.RaftTerm)
}

// addAlarms adds the alarms that a member knows, each once.
func (o *Survey) addAlarms(alarms []etcd.Alarm) {
	for _, a := range alarms {
		alarm := Alarm{Type: a.Type}
		if a.MemberID != 0 {
			alarm.Member = o.label(etcd.HexID(a.MemberID))
		}
		if !slices.Contains(o.Alarms, alarm) {
			o.Alarms = append(o.Alarms, alarm)
		}
	}
}

// proves returns what a member's answers prove about the quorum. Without a quorum, a read only times out, but the
// status has no leader.
func proves(s etcd.MemberStatus, h etcd.MemberHealth) etcd.Answer {
	answer := etcd.AnswerOf(h.Err)
	if answer == etcd.AnswerUnknown && (s.Err == nil && s.Leader == 0 || errors.Is(s.Err, etcd.ErrNoLeader)) {
		return etcd.AnswerNoLeader
	}
	return answer
}

// count counts the voting members. A member can have several endpoints, or none.
func (o *Survey) count(list []etcd.Member) {
	healthy, answered := map[string]bool{}, map[string]bool{}
	silent := 0
	for _, m := range o.Members {
		switch {
		case m.Learner:
		case !m.Answered && m.Healthy: // it answered a moment later, so its id is unknown
			healthy[m.Endpoint], answered[m.Endpoint] = true, true
		case !m.Answered:
			silent++
		default:
			answered[m.ID] = true
			if m.Healthy {
				healthy[m.ID] = true
			}
		}
	}
	o.Healthy = len(healthy)
	o.Voters = len(answered) + silent
	voters := 0
	for _, m := range list {
		if !m.IsLearner {
			voters++
		}
	}
	if voters > 0 {
		o.Voters = voters
		withoutEndpoint := max(0, voters-len(answered)-silent)
		joining := slices.DeleteFunc(slices.Clone(list), func(m etcd.Member) bool {
			return !isJoining(m) || answered[etcd.HexID(m.ID)]
		})
		o.Joining = joining[:min(len(joining), withoutEndpoint)]
		o.Unasked = withoutEndpoint - len(o.Joining)
	}
	o.Healthy = min(o.Healthy, o.Voters)
}

// isJoining reports whether a voter was added and has never started. It has no client URL that could be asked.
func isJoining(m etcd.Member) bool {
	return !m.IsLearner && m.Name == "" && len(m.PeerURLs) > 0
}

// label returns the name of the member with an id, or the id.
func (o Survey) label(id string) string {
	for _, m := range o.Members {
		if m.ID == id && id != "" {
			return m.Name
		}
	}
	return id
}
