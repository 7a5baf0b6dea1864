package service

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// ClusterState is one cluster in the answer to GET /api/v1/clusters, and on the page.
type ClusterState struct {
	Cluster string             `json:"cluster"`
	Role    Role               `json:"role"`
	Held    bool               `json:"held"`
	Next    map[Kind]time.Time `json:"next"`
	Alerts  int                `json:"alerts"`
	// Backups and the fields after it are null while they are unknown, and on a replica that does not do the work.
	Backups *int       `json:"backups"`
	Newest  string     `json:"newest,omitempty"`
	Time    *time.Time `json:"newest_time,omitempty"`
	// StoredUntil is, with capture, the last moment at which everything was known to be stored.
	StoredUntil *time.Time `json:"stored_until,omitempty"`

	Revision int64      `json:"newest_revision,omitempty"`
	Verified *time.Time `json:"newest_verified_at,omitempty"`
	Drilled  *Rehearsed `json:"newest_drill,omitempty"` // the last drill with a verdict about the newest backup
	Failed   int        `json:"failed"`                 // backups whose last verification failed
	// the newest that proved a restore, if drills are expected
	Drill  *DrillState  `json:"last_drill,omitempty"`
	Stores []StoreState `json:"stores,omitempty"`    // in the order of their names
	Listed *time.Time   `json:"listed_at,omitempty"` // when the stores were listed

	Readiness *diagnosis.Readiness `json:"readiness,omitempty"` // the last answer to whether a restore would work

	// Only the page uses the following fields.
	Quorum    decide.Quorum  `json:"-"`
	Encrypted bool           `json:"-"` // the newest backup
	Members   []MemberState  `json:"-"`
	Agents    []AgentState   `json:"-"`
	Past      Past           `json:"-"`
	Ranges    catalog.Ranges `json:"-"`
	Outages   []Outage       `json:"-"`
}

// Rehearsed is what a drill found about a backup.
type Rehearsed struct {
	ID   string    `json:"id"`
	Time time.Time `json:"time"`
	OK   bool      `json:"ok"`
}

// DrillState is a drill that proved a restore.
type DrillState struct {
	Time time.Time `json:"time"`
	RPO  float64   `json:"rpo_seconds"`
	RTO  float64   `json:"rto_seconds"`
}

// StoreState reports whether a store answered when it was last listed.
type StoreState struct {
	Name string `json:"name"`
	OK   bool   `json:"ok"`

	Protection string `json:"-"` // whether it refuses deletion; "" if it was not asked
}

func (s *service) states() []ClusterState {
	all := []ClusterState{}
	for _, cr := range s.sorted() {
		now := cr.current()
		c := ClusterState{Cluster: now.Cluster, Role: now.Role, Held: now.Held, Next: now.Next,
			Alerts: len(s.problems.list(now.Cluster))}
		cr.mu.Lock()
		c.Members, c.Outages = cr.seen.Members, slices.Clone(cr.outages)
		c.Quorum = cr.seen.Quorum
		live := cr.seen.Agents
		cr.mu.Unlock()
		if now.Stored != nil {
			c.stored(*now.Stored)
			c.Past = cr.past.of(now.Stored)
		}
		if until := now.StoredUntil(); !until.IsZero() {
			c.StoredUntil = &until
		}
		c.Agents = withStored(live, c.Agents)
		all = append(all, c)
	}
	return all
}

// stored sets the fields that come from listings.
func (c *ClusterState) stored(s Stored) {
	if s.Known() {
		isUndoRecord := func(b catalog.Snapshot) bool { return b.SavedFor != "" }
		c.Backups = new(len(slices.DeleteFunc(slices.Clone(s.Snaps), isUndoRecord)))
	}
	c.Listed, c.Agents = &s.At, s.Agents
	c.Ranges = history.JoinEarlyRanges(s.Changes.Ranges, history.EarlyLines(s.Lines))
	c.Readiness = s.Readiness
	for _, b := range s.Snaps {
		if b.Failed() {
			c.Failed++
		}
	}
	if newest, ok := catalog.Newest(s.Snaps); ok {
		c.Newest, c.Time, c.Revision, c.Encrypted = newest.ID, &newest.Time, newest.Revision, newest.Encrypted
		if !newest.VerifiedAt.IsZero() {
			c.Verified = &newest.VerifiedAt
		}
		if d := newest.Drilled; d.Known() {
			c.Drilled = &Rehearsed{d.ID, d.Time, !d.Failed}
		}
	}
	if s.Drill != nil {
		c.Drill = &DrillState{s.Drill.Time, s.Drill.RPO.Seconds(), s.Drill.RTO.Seconds()}
	}
	for _, name := range slices.Sorted(maps.Keys(s.StoreErr)) {
		c.Stores = append(c.Stores, StoreState{name, s.StoreErr[name] == nil, s.protection[name]})
	}
}

// readProtection finds out which stores refuse deletion.
func (s *Stored) readProtection(ctx context.Context) {
	s.protection = map[string]string{}
	if s.SnapsErr != nil {
		return
	}
	for _, v := range s.History.Changes().Trust.Views {
		p := v.ReadProtection(ctx, s.Snaps, s.begun)
		s.protection[v.Name] = p.Text
		if p.LacksLock {
			s.Unlocked = append(s.Unlocked, v.Name)
		}
	}
}

// rangeReads limits the manifests that one listing reads for the ranges. The next listing continues with older ones.
const rangeReads = 50

// readRanges finds the revisions that the listed backups contain. They are unknown if a store was not listed.
func (s *Stored) readRanges(ctx context.Context) {
	if s.SnapsErr == nil && len(s.Snaps) > 0 {
		s.Changes.Ranges, _ = s.Ranges(ctx, rangeReads) // the ranges show what is unknown
	}
}

// readAgents reads the agents of the newest backup, unless an earlier listing did.
func (s *Stored) readAgents(ctx context.Context, repo *repository.Repository, old *Stored) {
	newest, ok := catalog.Newest(s.Snaps)
	if !ok {
		return
	}
	s.newest = newest.ID
	if old != nil {
		s.MissingFiles, s.MissingKeys = old.MissingFiles, old.MissingKeys // in case the manifest cannot be read
		if old.newest == s.newest {
			s.Agents = old.Agents
			return
		}
	}
	m, err := s.Manifest(ctx, newest)
	if err != nil {
		s.newest = "" // the next listing tries again
		return
	}
	facts, err := repo.Facts(ctx, newest, m)
	if err != nil { // the backup may be encrypted, and serve may not have the key
		return
	}
	s.Agents = agentStates(facts)
}

// withStored returns the agents in the running cluster, and after them those that only the newest backup shows.
func withStored(live, stored []AgentState) []AgentState {
	all := slices.Clone(live)
	for _, a := range stored {
		if !slices.ContainsFunc(live, func(l AgentState) bool { return l.Name == a.Name }) {
			all = append(all, a)
		}
	}
	return all
}

// agentStates returns the agents in the facts of a backup. Backups also look for agents that are not configured, which
// count only if they have keys.
func agentStates(facts catalog.Facts) (agents []AgentState) {
	for _, a := range facts.Agents {
		registered := strings.TrimSpace(string(a.Data)) != "[]"
		if registered || !strings.HasSuffix(a.Name, "(unconfigured)") {
			state := AgentState{Name: a.Name}
			if !registered {
				state.Problem = "without keys"
			}
			agents = append(agents, state)
		}
	}
	return agents
}

// Status is what the page shows: the clusters and problems, as in the API.
type Status struct {
	Now      time.Time
	Host     string
	Version  string
	Down     string // why schedules are not followed, or ""
	Metrics  bool   // whether /metrics exists
	Clusters []ClusterState
	Alerts   []Alert
	Notices  []string // sentences about what keeps alerts from reaching people; they are not counted as problems
}

func (a api) status() Status {
	s := Status{Now: a.Service.options.Now().UTC(), Host: a.Service.options.Host, Version: a.Service.options.Version,
		Metrics: a.Metrics != nil, Clusters: a.Service.states(), Alerts: a.Service.shownAlerts()}
	if err := a.Service.Ready(); err != nil {
		s.Down = err.Error()
	}
	if a.Notices != nil {
		s.Notices = a.Notices()
	}
	return s
}

// severityRank returns the position of a severity in a list that begins with the worst. "" is last.
func severityRank(s message.Severity) int {
	switch s {
	case message.Critical:
		return 0
	case message.UnknownSeverity: // it may be critical
		return 1
	case message.Warning:
		return 2
	}
	return 3
}

// cluster returns the state of a cluster, which is unknown for a name that is not served.
func (s Status) cluster(name string) ClusterState {
	if i := slices.IndexFunc(s.Clusters, func(c ClusterState) bool { return c.Cluster == name }); i >= 0 {
		return s.Clusters[i]
	}
	return ClusterState{Cluster: name}
}

// problemsOf returns the problems of a cluster, or with "" of the service itself.
func (s Status) problemsOf(cluster string) []Alert {
	var found []Alert
	for _, a := range s.Alerts {
		if a.Cluster == cluster {
			found = append(found, a)
		}
	}
	return found
}
