package etcd

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

// Names of operations in error messages.
const (
	opStatus   = "status"
	opMembers  = "member list"
	opSnapshot = "snapshot"
	opHashKV   = "hash"
)

// A member that lags gets a few more requests, because a busy but healthy member needs a moment to apply committed
// entries.
const (
	lagRetries = 6
	lagWait    = 10 * time.Millisecond // doubled for each retry
)

// Member is an entry of the cluster's member list.
type Member struct {
	ID         uint64
	Name       string // "" for a member that was added but never started
	PeerURLs   []string
	ClientURLs []string
	IsLearner  bool
}

// Alarm is an active alarm.
type Alarm struct {
	MemberID uint64 // 0 if the alarm belongs to no particular member
	Type     string // NOSPACE or CORRUPT
}

// MemberStatus is the status of the member at one endpoint.
type MemberStatus struct {
	Endpoint string // as configured
	Err      error  // why the request failed; then only Endpoint, IsDiscovered, Name and IsLearner can be set

	IsDiscovered bool // the endpoint is from the member list, and not typed

	Name             string // from the member list; "" if unknown
	MemberID         uint64
	ClusterID        uint64
	Version          string // of the server
	StorageVersion   string // of the database; "" before 3.6
	Revision         int64
	RaftTerm         uint64
	RaftIndex        uint64 // last committed entry that this member knows
	RaftAppliedIndex uint64
	Leader           uint64 // 0 if the member knows no leader
	IsLearner        bool
	DBSize           int64   // in bytes, like the next two
	DBSizeInUse      int64   // without free pages
	DBSizeQuota      int64   // 0 before 3.6
	Downgrade        string  // target version of a downgrade in progress; "" before 3.6
	Alarms           []Alarm // all alarms of the cluster that this member knows

	// Lag is the number of raft entries that this member has not applied, of those that any member had committed at the
	// beginning of Status. A busy but healthy member applies them within a fraction of a second, and has 0.
	Lag uint64
}

// KnowsNoSpace reports whether the member knows a NOSPACE alarm, about any member.
func (s MemberStatus) KnowsNoSpace() bool {
	return slices.ContainsFunc(s.Alarms, func(a Alarm) bool { return a.Type == AlarmNoSpace })
}

// IsUnresponsive reports whether the request has failed without any response, so that a further one would wait again. A
// closed port and a rejected certificate are responses.
func (s MemberStatus) IsUnresponsive() bool {
	return errors.Is(s.Err, ErrUnreachable) && !errors.Is(s.Err, ErrTLS) && AnswerOf(s.Err) == AnswerUnknown
}

// IsLeader reports whether the member regards itself as the leader.
func (s MemberStatus) IsLeader() bool { return s.Leader != 0 && s.Leader == s.MemberID }

// Label returns the name of the member, or its endpoint if the name is unknown.
func (s MemberStatus) Label() string {
	if s.Name != "" {
		return s.Name
	}
	return s.Endpoint
}

// Status reads the status of all endpoints at the same time and returns the results in the order of the endpoints. Err
// is set for members that do not respond. The returned error is that of ctx.
//
// Status also works without a quorum, except with authentication: etcd checks passwords only if it has a quorum.
func (c *Client) Status(ctx context.Context) ([]MemberStatus, error) {
	out := make([]MemberStatus, len(c.endpoints))
	lists := make([][]Member, len(c.endpoints))
	c.eachEndpoint(func(i int, e *endpoint) {
		out[i] = c.status(ctx, e)
		if out[i].Err == nil {
			// only for the names, so errors do not matter; learners always return one
			lists[i], _ = c.memberList(ctx, e)
		}
	})
	committed := map[uint64]uint64{} // by cluster
	for _, s := range out {
		committed[s.ClusterID] = max(committed[s.ClusterID], s.RaftIndex)
	}
	c.eachEndpoint(func(i int, e *endpoint) {
		for try := 0; out[i].Err == nil; try++ {
			last := committed[out[i].ClusterID]
			out[i].Lag = last - min(last, out[i].RaftAppliedIndex)
			if out[i].Lag == 0 || try == lagRetries {
				return
			}
			if timeout.Sleep(ctx, lagWait<<try) != nil {
				return
			}
			if again := c.status(ctx, e); again.Err == nil {
				out[i] = again
			}
		}
	})
	names := map[uint64]string{}
	for _, list := range lists {
		for _, m := range list {
			if m.Name != "" {
				names[m.ID] = m.Name
			}
		}
	}
	for i := range out {
		out[i].Name = names[out[i].MemberID]
	}
	return out, context.Cause(ctx)
}

// eachEndpoint calls f for all endpoints at the same time and waits for the calls.
func (c *Client) eachEndpoint(f func(int, *endpoint)) {
	var wg sync.WaitGroup
	for i, e := range c.endpoints {
		wg.Go(func() { f(i, e) })
	}
	wg.Wait()
}

func (c *Client) status(ctx context.Context, e *endpoint) MemberStatus {
	out := MemberStatus{Endpoint: e.name, IsDiscovered: e.isDiscovered()}
	var answer *pb.StatusResponse
	out.Err = c.call(ctx, e, opStatus, c.options.DialTimeout, func(ctx context.Context) (err error) {
		answer, err = pb.NewMaintenanceClient(e.conn).Status(ctx, &pb.StatusRequest{})
		return err
	})
	if out.Err != nil {
		out.IsLearner = errors.Is(out.Err, errLearner)
		return out
	}
	h := answer.GetHeader()
	out.MemberID, out.ClusterID, out.Revision = h.GetMemberId(), h.GetClusterId(), h.GetRevision()
	out.Version, out.StorageVersion = answer.Version, answer.StorageVersion
	out.RaftTerm, out.RaftIndex, out.RaftAppliedIndex = answer.RaftTerm, answer.RaftIndex, answer.RaftAppliedIndex
	out.Leader, out.IsLearner = answer.Leader, answer.IsLearner
	out.DBSize, out.DBSizeInUse, out.DBSizeQuota = answer.DbSize, answer.DbSizeInUse, answer.DbSizeQuota
	if d := answer.DowngradeInfo; d.GetEnabled() {
		out.Downgrade = d.TargetVersion
	}
	out.Alarms = parseAlarms(answer.Errors)
	return out
}

var (
	alarmMember = regexp.MustCompile(`memberID:\s*(\d+)`)
	alarmType   = regexp.MustCompile(`alarm:\s*([A-Z]+)`)
)

// parseAlarms reads the alarms from the response of Status, which contains them in the text format of protobuf. The
// Alarm call is no alternative: it needs a quorum, and learners reject it.
func parseAlarms(texts []string) []Alarm {
	var out []Alarm
	for _, text := range texts {
		kind := alarmType.FindStringSubmatch(text)
		if kind == nil {
			continue // another problem, such as "no leader", for which Status has a field
		}
		a := Alarm{Type: kind[1]}
		if m := alarmMember.FindStringSubmatch(text); m != nil {
			a.MemberID, _ = strconv.ParseUint(m[1], 10, 64) // fails only for numbers that are too large
		}
		if !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	return out
}

// Members returns the member list of one reachable member. It works without a quorum, so the list can be out of date.
func (c *Client) Members(ctx context.Context) ([]Member, error) {
	var out []Member
	err := c.callAny(ctx, opMembers, func(ctx context.Context, e *endpoint) (err error) {
		out, err = listMembers(ctx, e)
		return err
	})
	return out, err
}

func (c *Client) memberList(ctx context.Context, e *endpoint) (out []Member, err error) {
	err = c.call(ctx, e, opMembers, c.options.DialTimeout, func(ctx context.Context) (err error) {
		out, err = listMembers(ctx, e)
		return err
	})
	return out, err
}

func listMembers(ctx context.Context, e *endpoint) ([]Member, error) {
	answer, err := pb.NewClusterClient(e.conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: false})
	if err != nil {
		return nil, err
	}
	return convertMembers(answer.Members), refuseProxy(e, answer.Members)
}

// ErrProxy means that an endpoint is etcd's gRPC proxy, which lists proxies in the place of the members.
var ErrProxy = errors.New("it is a gRPC proxy, which hides the members")

// refuseProxy returns [ErrProxy] for the member list of a proxy.
func refuseProxy(e *endpoint, members []*pb.Member) error {
	if len(convertMembers(members)) > 0 {
		return nil
	}
	return &Error{Op: opMembers, Endpoint: e.name, What: ErrProxy.Error(), Err: ErrProxy,
		Advice: "name the client URLs of the members themselves"}
}

// convertMembers leaves out proxies, which have no id.
func convertMembers(members []*pb.Member) (out []Member) {
	for _, m := range members {
		if m.ID == 0 {
			continue
		}
		out = append(out, Member{
			ID: m.ID, Name: message.SafeLine(m.Name), PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, IsLearner: m.IsLearner,
		})
	}
	return out
}
