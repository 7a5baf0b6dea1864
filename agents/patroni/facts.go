package patroni

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

// Facts describe one scope in a backup.
type Facts struct {
	Scope            string        `json:"scope"` // its directory: /service/main
	SystemIdentifier string        `json:"system_identifier,omitempty"`
	Leader           string        `json:"leader,omitempty"`
	Timeline         int64         `json:"timeline,omitempty"` // the newest that the keys know of
	Members          []MemberFacts `json:"members"`
	Paused           bool          `json:"paused"`
	SynchronousMode  string        `json:"synchronous_mode"` // off, on, quorum, or unknown without config
	Sync             *SyncFacts    `json:"sync,omitempty"`
	FailoverKey      bool          `json:"failover_key"` // a manual failover or switchover was pending
	StandbyCluster   bool          `json:"standby_cluster"`
	CitusGroup       *int          `json:"citus_group,omitempty"`
	TimelineBegan    string        `json:"timeline_began,omitempty"` // the LSN at which Timeline has begun
}

// MemberFacts are the last status that a member registered.
type MemberFacts struct {
	Name     string `json:"name"`
	State    string `json:"state,omitempty"`
	Role     string `json:"role,omitempty"`
	Timeline int64  `json:"timeline,omitempty"`
	LSN      string `json:"lsn,omitempty"`
	Version  string `json:"version,omitempty"` // of Patroni
	REST     string `json:"rest,omitempty"`    // without credentials
}

// SyncFacts are the nodes that the key sync named.
type SyncFacts struct {
	Leader   string   `json:"leader,omitempty"`
	Standbys []string `json:"standbys"`
}

func (s *scope) facts() Facts {
	f := Facts{
		Scope:            s.name(),
		SystemIdentifier: s.systemID(),
		Leader:           string(s.value("leader")),
		Timeline:         s.timeline(),
		Members:          []MemberFacts{},
		Paused:           s.config.isPaused(),
		SynchronousMode:  "unknown",
		FailoverKey:      s.keys["failover"] != nil,
		StandbyCluster:   s.config.isStandby(),
	}
	if began := endOf(s.history(), f.Timeline-1); began > 0 {
		f.TimelineBegan = formatLSN(began)
	}
	if s.config != nil {
		f.SynchronousMode = s.config.synchronousMode()
	}
	if state, ok := parseSync(s.value("sync")); ok {
		f.Sync = &SyncFacts{Leader: state.Leader, Standbys: state.standbys()}
	}
	if s.citus != "" {
		group, err := strconv.Atoi(strings.TrimPrefix(s.name(), s.citus))
		if err == nil {
			f.CitusGroup = &group
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.members)) {
		m, _ := parseMember(s.members[name].Value)
		one := MemberFacts{Name: name, State: m.State, Role: m.Role, Timeline: m.Timeline, Version: m.Version,
			REST: withoutUser(m.APIURL)}
		if m.XlogLocation > 0 {
			one.LSN = formatLSN(uint64(m.XlogLocation))
		}
		f.Members = append(f.Members, one)
	}
	return f
}

// recallMembers adds the names and addresses of the members that a recent backup has. It reports whether the scope may
// be in use.
func (s *scope) recallMembers(where agents.Known) bool {
	if where.Recent == nil {
		return false
	}
	observed, complete := where.Recent()
	for _, data := range observed {
		var f Facts
		if json.Unmarshal(data, &f) != nil || s.hasNodes() {
			continue
		}
		for _, m := range f.Members {
			value, _ := json.Marshal(member{APIURL: m.REST, Version: m.Version}) // strings always marshal
			s.members[m.Name] = &mvccpb.KeyValue{Value: value}
		}
	}
	return s.isInUse() || !complete && s.systemID() != ""
}

func (s syncState) standbys() []string {
	names := []string{}
	for _, n := range strings.Split(s.SyncStandby, ",") {
		if n = strings.TrimSpace(n); n != "" {
			names = append(names, n)
		}
	}
	return names
}

func withoutUser(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	u.User = nil
	return u.String()
}
