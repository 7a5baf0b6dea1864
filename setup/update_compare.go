package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
	"github.com/requorum/requorum/storage/catalog"
)

// updateOptions are what the comparison of a configuration with its cluster needs.
type updateOptions struct {
	UpdateRequest
	Cluster *config.Cluster
	Connect func(endpoints []string) (*etcd.Client, error)
	Hosts   *ssh.Hosts
	User    string // tried before root on other machines

	HasEndpoints bool           // the file has the key endpoints
	Holds        []catalog.Hold // of the runs that the stores know to be unfinished
}

// A Change is one difference between a configuration and its cluster. Was is empty for something new, and Now for
// something that is gone.
type Change struct {
	What string `json:"what"` // such as "member h4" or "member h1: data_dir"
	Was  string `json:"was,omitempty"`
	Now  string `json:"now,omitempty"`
}

func (c Change) String() string {
	switch {
	case c.Was == "":
		return fmt.Sprintf("+ %s: %s", c.What, c.Now)
	case c.Now == "":
		return fmt.Sprintf("- %s: %s", c.What, c.Was)
	}
	return fmt.Sprintf("~ %s: %s, was %s", c.What, c.Now, c.Was)
}

// An Update is how a configuration must change to describe its cluster.
type Update struct {
	Changes []Change `json:"changes"`
	// Unknown is what could not be found out, so that the update must be repeated.
	Unknown []string `json:"unknown"`
	Notes   []string `json:"notes"`

	edit *config.Edit
}

// Text returns the changed configuration.
func (u *Update) Text() ([]byte, error) { return u.edit.Text() }

// addList records the items in which two lists differ.
func (u *Update) addList(what string, was, now []string) {
	for _, item := range without(was, now) {
		u.Changes = append(u.Changes, Change{What: what, Was: item})
	}
	for _, item := range without(now, was) {
		u.Changes = append(u.Changes, Change{What: what, Now: item})
	}
}

func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(s string) bool { return slices.Contains(others, s) })
}

// A survey is what the running cluster shows.
type survey struct {
	voters   []foundMember
	learners []foundMember
	kept     []keptMember
	answers  map[string]uint64 // the ids of the members that answered, by their URLs
	scopes   []foundScope

	controlPlane controlPlane
}

// findUpdate compares the configuration in file with its cluster, which needs a quorum. It changes nothing.
func (o updateOptions) findUpdate(ctx context.Context, file []byte) (*Update, error) {
	s, err := o.survey(ctx)
	if err != nil {
		return nil, err
	}
	if err := o.refuseUnusedData(ctx, s.voters); err != nil {
		return nil, err
	}
	return o.compare(file, s, func(a, b string) bool { return isSameAddress(ctx, a, b) })
}

func (o updateOptions) compare(file []byte, s survey, isSame func(a, b string) bool) (*Update, error) {
	u := &Update{Changes: []Change{}, Unknown: []string{}, Notes: []string{}, edit: config.NewEdit(file, o.Cluster.Name)}
	for _, l := range s.learners {
		if l.configuredIn(o.members()) < 0 {
			u.Notes = append(u.Notes, cmp.Or(l.Name, first(l.PeerURLs))+" is a learner, and is added once it is promoted")
		}
	}
	var gone []config.Member
	if was := o.members(); len(was) > 0 {
		now, err := u.updateMembers(was, s)
		if err != nil {
			return nil, err
		}
		gone = slices.DeleteFunc(slices.Clone(was), func(w config.Member) bool {
			return slices.ContainsFunc(now, func(m config.Member) bool { return m.ClientURL == w.ClientURL })
		})
	}
	if o.HasEndpoints && o.Cluster.StatefulSet == nil {
		was := setting.Texts(o.Cluster.Endpoints)
		now := s.updateEndpoints(was, gone)
		u.addList("endpoint", was, now)
		u.edit.SetList("endpoints", was, now)
	}
	u.updateControlPlane(o.Cluster, s.controlPlane, o.loginAt)
	return u, u.updateScopes(o, s.scopes, gone, isSame)
}

// members returns the members that are written in the file.
func (o updateOptions) members() []config.Member {
	if o.Cluster.StatefulSet != nil {
		return nil
	}
	return o.Cluster.Members
}

func (o updateOptions) survey(ctx context.Context) (s survey, err error) {
	client, err := o.Connect(o.Endpoints)
	if err != nil {
		return s, err
	}
	defer client.Close()
	id, listed, err := client.CurrentMembers(ctx)
	if err != nil {
		return s, &message.Error{Err: fmt.Errorf("the members are known only to a cluster with a quorum: %w", err),
			Offer: message.Of(message.Run("check", o.Cluster.Name),
				message.After("name a member that serves now with --endpoints"))}
	}
	urls := slices.Concat(client.Endpoints(), setting.Texts(o.Cluster.Endpoints))
	for _, m := range listed {
		if m.IsLearner {
			s.learners = append(s.learners, foundMember{Member: m})
		} else {
			s.voters, urls = append(s.voters, foundMember{Member: m}), append(urls, m.ClientURLs...)
		}
	}
	slices.SortFunc(s.voters, func(a, b foundMember) int { return strings.Compare(a.Name, b.Name) })
	if err := o.refuseOther(s.voters); err != nil {
		return s, err
	}
	for _, m := range o.members() {
		urls = append(urls, string(m.ClientURL))
	}
	if s.scopes, err = o.findScopes(ctx, client); err != nil {
		return s, err
	}
	var asking sync.WaitGroup
	asking.Go(func() { s.answers = client.MemberIDs(ctx, id, urls) })
	asking.Go(func() { s.kept = o.findKept(ctx, listed) })
	if len(o.members()) > 0 {
		err = o.inspect(ctx, s.voters)
	}
	asking.Wait()
	if len(o.members()) > 0 && err == nil {
		s.controlPlane, err = o.findControlPlane(ctx, client, s.voters)
	}
	return s, cmp.Or(context.Cause(ctx), err)
}

// refuseOther returns a refusal if no configured member is among the voters.
func (o updateOptions) refuseOther(voters []foundMember) error {
	isConfigured := func(v foundMember) bool { return slices.ContainsFunc(o.members(), v.isAtPlaceOf) }
	if o.OtherCluster || len(o.members()) == 0 || slices.ContainsFunc(voters, isConfigured) {
		return nil
	}
	var peers []string
	for _, v := range voters {
		peers = append(peers, first(v.PeerURLs))
	}
	return agents.Refusal{
		What: fmt.Sprintf("the etcd that answers has no configured member of %s, but %s", o.Cluster.Name,
			message.SafeLine(strings.Join(peers, ", "))),
		Risk: "if it is another cluster, a restore would replace its data",
	}.Offering(message.Repeat(message.Switch("--other-cluster")).OnlyIf("all members were replaced"))
}

// refuseUnusedData returns a refusal if the update would drop a data dir whose writes etcd has left behind. Only the
// configuration still knows where that directory is.
func (o updateOptions) refuseUnusedData(ctx context.Context, voters []foundMember) error {
	for _, v := range voters {
		at := v.configuredIn(o.members())
		if at < 0 || !v.complete() || v.flags.DataDir == string(o.members()[at].DataDir) {
			continue
		}
		problems, err := o.checkOldDirs(ctx, v, o.members()[at].Restored())
		if err != nil {
			return fmt.Errorf("inspect the old data dir of %s: %w", v.Name, err)
		}
		for _, p := range problems {
			if p.Check == decide.UnusedDataCheck {
				refusal := agents.Refusal{What: p.Detail, Risk: decide.UnusedDataRisk}
				return refusal.Offering(decide.UnusedData{Cluster: o.Cluster.Name, Serves: true}.Advise()...)
			}
		}
	}
	return nil
}

// checkOldDirs returns what the host of a voter finds if its present service is to run on the configured directories.
func (o updateOptions) checkOldDirs(ctx context.Context, v foundMember, m hostapi.Member) ([]hostapi.Problem, error) {
	host, err := o.connectHost(config.Host(v.host))
	if err != nil {
		return nil, err
	}
	m.Service = v.service
	s, err := host.Inspect(ctx, hostapi.InspectRequest{Member: m, Deep: true})
	return s.Problems, err
}

func (o updateOptions) connectHost(host config.Host) (hostapi.Host, error) {
	if host == "" || host.Local() {
		return local.New(local.Options{}), nil
	}
	return o.Hosts.Host(string(host))
}

func (m foundMember) hasPeerURL(c config.Member) bool {
	return slices.Contains(m.PeerURLs, string(c.PeerURL))
}

// isAtPlaceOf reports whether the member runs where a configured one does. The default peer URL names no place.
func (m foundMember) isAtPlaceOf(c config.Member) bool {
	answersThere := m.Name == c.Name && m.isAt(string(c.ClientURL))
	return m.hasPeerURL(c) || (m.hasDefaultPeerURL() && answersThere)
}

// configuredIn returns the index of the configured member with the same peer URL, or else the same name, or -1.
func (m foundMember) configuredIn(members []config.Member) int {
	if i := slices.IndexFunc(members, m.hasPeerURL); i >= 0 {
		return i
	}
	return slices.IndexFunc(members, func(c config.Member) bool { return c.Name == m.Name })
}

// inspect finds out how each voter runs.
func (o updateOptions) inspect(ctx context.Context, voters []foundMember) error {
	here, err := findLocalServers(ctx, local.Servers)
	if err != nil {
		return err
	}
	near := here.around(containersOn(hostapi.HostLocal, o.members()))
	var all sync.WaitGroup
	for i := range voters {
		m := &voters[i]
		if !near.assign(m) && m.Name != "" {
			all.Go(func() { m.problem = o.inspectHost(ctx, m) })
		}
	}
	all.Wait()
	return nil
}

// inspectHost logs in at the configured host of a member. If the member has a new peer URL, it also tries that machine,
// with the login of the other members.
func (o updateOptions) inspectHost(ctx context.Context, m *foundMember) error {
	ctx, cancel := timeout.Limit(ctx, cluster.HostTimeout, fmt.Errorf("no answer for %s", cluster.HostTimeout))
	defer cancel()
	var hosts []string
	at := m.configuredIn(o.members())
	if at < 0 || !m.isAtPlaceOf(o.members()[at]) {
		like := hostLike(o.members(), m.machineURLs())
		if like == "" {
			return inspectHost(ctx, o.Hosts, usersAfter(o.User), m)
		}
		hosts = append(hosts, like)
	}
	if at >= 0 && !o.members()[at].Host.Local() {
		hosts = append(hosts, string(o.members()[at].Host))
	}
	if len(hosts) == 0 {
		return errors.New("it does not run on this machine")
	}
	var errs []error
	for _, m.host = range slices.Compact(hosts) {
		there, err := askServers(ctx, o.Hosts, m.host)
		if err == nil {
			err = m.findOn(there, containersOn(m.host, o.members())...)
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
	}
	m.host = hosts[0]
	return errors.Join(errs...)
}

// hostLike returns the host of a new member, with the user and the port of a configured host; or "".
func hostLike(members []config.Member, peerURLs []string) string {
	for _, m := range members {
		if u, err := url.Parse(string(m.Host)); err == nil && u.Scheme == "ssh" && cluster.SSHHost("", peerURLs) != "" {
			return strings.TrimSuffix(cluster.SSHHost(u.User.Username(), peerURLs)+":"+u.Port(), ":")
		}
	}
	return ""
}

// updateEndpoints removes the endpoints that lead to no member, and adds those of members that have none. An endpoint
// that is only unreachable stays, unless every voter is known to answer elsewhere.
func (s survey) updateEndpoints(was []string, gone []config.Member) []string {
	isSilent := func(v foundMember) bool { return s.urlOf(v) == "" }
	allAnswer := !slices.ContainsFunc(s.voters, isSilent)
	now := slices.DeleteFunc(slices.Clone(was), func(e string) bool {
		isKept := slices.ContainsFunc(s.kept, func(k keptMember) bool { return string(k.ClientURL) == e })
		if isKept || s.answers[e] != 0 || slices.ContainsFunc(s.voters, func(v foundMember) bool { return v.isAt(e) }) {
			return false
		}
		return allAnswer || slices.ContainsFunc(gone, func(m config.Member) bool { return string(m.ClientURL) == e })
	})
	if len(was) == 1 && len(now) == 1 { // a load balancer, or the member on this machine
		return now
	}
	for _, v := range s.voters {
		leadsTo := func(e string) bool { return s.answers[e] == v.ID || v.isAt(e) }
		if len(v.ClientURLs) > 0 && !slices.ContainsFunc(now, leadsTo) {
			now = append(now, cmp.Or(s.urlOf(v), v.clientURL()))
		}
	}
	return now
}

// urlOf returns a URL at which a voter has answered, best one that it advertises; or "".
func (s survey) urlOf(v foundMember) string {
	for _, u := range slices.Concat(v.ClientURLs, slices.Sorted(maps.Keys(s.answers))) {
		if s.answers[u] == v.ID && !network.IsUnspecifiedURL(u) {
			return u
		}
	}
	return ""
}
