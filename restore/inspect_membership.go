package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A memberList is the cluster's own list of members, which may differ from the configuration.
type memberList struct {
	from     string // where it was found
	time     time.Time
	members  []hostapi.ListedMember // that vote
	learners []hostapi.ListedMember
	// quorum is what each of the members answered that the configuration does not name, by name.
	quorum map[string]decide.Voter
}

func votersOf(m catalog.Manifest) (voters []hostapi.ListedMember) {
	for _, one := range m.Members {
		if !one.Learner && one.ID != etcd.HexID(0) { // earlier programs have listed a gRPC proxy
			voters = append(voters, hostapi.ListedMember{Name: one.Name, PeerURLs: one.PeerURLs, ClientURLs: one.ClientURLs})
		}
	}
	return voters
}

func learnersOf(m catalog.Manifest) (learners []hostapi.ListedMember) {
	for _, one := range m.Members {
		if one.Learner {
			learners = append(learners, hostapi.ListedMember{Name: one.Name, PeerURLs: one.PeerURLs})
		}
	}
	return learners
}

// configuredAs returns the configured member that a listed one is, or nil.
func (fl *fleet) configuredAs(ctx context.Context, l hostapi.ListedMember) *hostapi.Placed {
	var configured []history.Member
	for _, m := range fl.Members {
		configured = append(configured, history.Member{Name: m.Name, PeerURLs: []string{m.PeerURL}})
	}
	if i := history.FindMember(ctx, configured, history.Member{Name: l.Name, PeerURLs: l.PeerURLs}); i >= 0 {
		return &fl.Members[i]
	}
	return nil
}

// askListed asks members that the configuration does not name. Their hosts cannot be inspected.
func (fl *fleet) askListed(ctx context.Context, members []hostapi.ListedMember, o *observation,
) map[string]decide.Voter {
	answers := map[string]decide.Voter{}
	var urls []string
	for _, m := range members {
		answers[m.Name] = decide.Voter{Name: m.Name, Quorum: decide.QuorumUnknown, Unconfigured: true,
			Why: "the configuration does not name it"}
		for _, u := range m.ClientURLs {
			// else another etcd may have that port on this machine
			isLocal := network.IsLoopbackURL(u) || network.IsUnspecifiedURL(u)
			if !isLocal || network.IsLoopbackURL(fl.Members[0].ClientURL) {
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
	for _, h := range diagnosis.Ask(ctx, c, time.Now()).Members {
		i := slices.IndexFunc(members, func(m hostapi.ListedMember) bool { return slices.Contains(m.ClientURLs, h.Endpoint) })
		v := answers[members[i].Name]
		switch {
		case h.Answer() == diagnosis.Serves:
			v.Quorum = decide.QuorumYes
			o.healthy = append(o.healthy, h.Endpoint)
			o.unnamed = append(o.unnamed, v.Name)
		case h.Answer() == diagnosis.NoLeader:
			v.Electing, v.Why = true, "the configuration does not name it, and it runs without a leader"
		case v.Quorum == decide.QuorumUnknown && h.Err != nil:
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
	listed := o.backedUp
	if o.last != nil {
		listed = slices.Concat(o.last.members, listed)
	}
	for _, m := range listed {
		if !slices.Contains(names, m.Name) {
			names = append(names, m.Name)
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

// findOldAddress returns [decide.Machine].WasAt.
func (fl *fleet) findOldAddress(ctx context.Context, name string, s hostapi.State) string {
	for _, listed := range s.Listed {
		if listed.Name == name && fl.configuredAs(ctx, listed) == nil {
			return strings.Join(listed.PeerURLs, ",")
		}
	}
	return ""
}

// loadMembership returns the cluster's id and members. It also asks the members that are not configured for their
// status.
func (fl *fleet) loadMembership(ctx context.Context, o *observation) (uint64, []etcd.Member, error) {
	c, err := fl.Connect(o.servingBeside(fl.targets()[0].Member))
	if err != nil {
		return 0, nil, fmt.Errorf("connect to cluster %s: %w", fl.Cluster, err)
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	id, members, err := c.CurrentMembers(ctx)
	if err == nil {
		err = fl.askUnlisted(ctx, o, members)
	}
	return id, members, err
}

// servingBeside returns the URLs that serve. It leaves out that of a member unless no other serves, because the member
// may have restarted as a cluster of its own.
func (o *observation) servingBeside(m hostapi.Member) []string {
	others := slices.DeleteFunc(slices.Clone(o.healthy), func(u string) bool { return u == m.ClientURL })
	if len(others) == 0 {
		return o.healthy
	}
	return others
}

// connectWithout connects to the configured members that stay in the cluster of a replacement.
func (c *call) connectWithout(rep *Replace) (*etcd.Client, error) {
	client, err := c.Connect(clientURLs(except(c.Members, append([]string{rep.Member}, rep.Outsiders...))))
	if err != nil {
		return nil, fmt.Errorf("connect to the other members of cluster %s: %w", c.Cluster, err)
	}
	return client, nil
}

func memberOf(members []etcd.Member, id uint64) etcd.Member {
	for _, m := range members {
		if m.ID == id {
			return m
		}
	}
	return etcd.Member{}
}

func labelOf(m etcd.Member) string {
	if m.Name != "" {
		return m.Name
	}
	return etcd.HexID(m.ID)
}

// votersNeededToAdd returns how many of a cluster's voting members must be connected before an etcd of this version
// adds a member, or a learner. 3.4, 3.5 before 3.5.30 and 3.6 before 3.6.11 need all of them. Later versions need a
// quorum of the enlarged cluster. The rule is mayAddMember in etcd's server. It does not apply to an etcd with
// --strict-reconfig-check=false.
func votersNeededToAdd(version string, voters int) int {
	all := lessVersion(version, "3.5.30") || minor(version) == "3.6" && lessVersion(version, "3.6.11")
	if all || voters <= 1 {
		return voters
	}
	return (voters+1)/2 + 1
}

// serves reports whether the member with this id answered a linearizable read.
func (o *observation) serves(id uint64) bool {
	return slices.ContainsFunc(o.statuses, func(s etcd.MemberStatus) bool {
		return s.Err == nil && s.MemberID == id && slices.Contains(o.healthy, s.Endpoint)
	})
}

// checkAdditionRule checks that etcd will add a member once the old one is removed. If not, the detail has the commands
// that replace both, in the order that etcd accepts.
func (fl *fleet) checkAdditionRule(target hostapi.Member, o *observation, members []etcd.Member) message.Finding {
	version := "" // the newest: a request that one member rejects is put to the next
	for _, s := range o.statuses {
		if o.serves(s.MemberID) && lessVersion(version, s.Version) {
			version = s.Version
		}
	}
	var endpoint string
	var silent, remove []string
	replace := []string{fl.replaceCommand(target.Name)}
	voters := 0
	for _, m := range members {
		if m.IsLearner || target.Is(m) {
			continue
		}
		voters++
		if o.serves(m.ID) {
			endpoint = cmp.Or(endpoint, strings.Join(m.ClientURLs, ","))
			continue
		}
		silent = append(silent, labelOf(m))
		remove = append(remove, "member remove "+etcd.HexID(m.ID))
		if i := slices.IndexFunc(fl.Members, func(known hostapi.Placed) bool { return known.Is(m) }); i >= 0 {
			replace = append(replace, fl.replaceCommand(fl.Members[i].Name))
		}
	}
	check := message.Finding{Name: "addition", Severity: message.OK}
	needed := votersNeededToAdd(version, voters)
	check.What = fmt.Sprintf("etcd %s adds a member if %d of the %d other voting members are connected",
		version, needed,
		voters)
	if voters-len(silent) >= needed {
		return check
	}
	for i, command := range remove {
		remove[i] = fl.Etcdctl + " --endpoints " + endpoint + " " + command
	}
	check.Severity = message.Critical
	check.What += fmt.Sprintf(", and %s does not answer. Start its etcd, or make it reachable from here, and try "+
		"again. If it is lost too, remove it first, "+
		"and then replace one after the other:\n    %s", strings.Join(silent, ", "),
		strings.Join(slices.Concat(remove, replace), "\n    "))
	return check
}

// askUnlisted also asks the members that are in the cluster but not configured, at the client URLs that they advertise.
func (fl *fleet) askUnlisted(ctx context.Context, o *observation, members []etcd.Member) error {
	var urls []string
	for _, m := range members {
		configured := slices.ContainsFunc(fl.Members, func(known hostapi.Placed) bool { return known.Is(m) })
		if !configured && len(m.ClientURLs) > 0 {
			urls = append(urls, m.ClientURLs[0])
		}
	}
	if len(urls) == 0 {
		return nil
	}
	c, err := fl.Connect(urls)
	if err != nil {
		fl.Log.Warn("connect to members that are not configured", "cluster", fl.Cluster, "urls", urls, "error", err)
		return nil
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	others := diagnosis.Ask(ctx, c, time.Now())
	o.statuses = append(o.statuses, others.Statuses...)
	for _, m := range others.Members {
		if m.Healthy {
			o.healthy = append(o.healthy, m.Endpoint)
		}
	}
	return context.Cause(ctx)
}
