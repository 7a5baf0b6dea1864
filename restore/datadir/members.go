package datadir

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"go.etcd.io/etcd/client/pkg/v3/types"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A Layout has the flags that describe the members of the new cluster. What it leaves out comes from the backup.
type Layout struct {
	Name           string // of the member on this machine
	PeerURLs       string // its --initial-advertise-peer-urls
	InitialCluster string
	Without        []string // members of the backup that are left out
}

// A FlagError means that the flags contradict each other, or the backup.
type FlagError struct{ error }

func flagErrorf(format string, args ...any) error { return FlagError{fmt.Errorf(format, args...)} }

// An oldCluster is the cluster that a restore replaces, as the backups list it. It is empty for a copy.
type oldCluster struct {
	ofSource []catalog.Member
	newest   []catalog.Member // of the newest backup
}

// all returns the members of both lists, the newest first.
func (c oldCluster) all() []catalog.Member { return slices.Concat(c.newest, c.ofSource) }

// voterNames returns the names of all members that may still vote.
func (c oldCluster) voterNames() []string { return namesOf(votersOf(c.all())) }

// hadSeveral reports whether the cluster had more than one voter.
func (c oldCluster) hadSeveral() bool {
	return len(votersOf(c.ofSource)) > 1 || len(votersOf(c.newest)) > 1
}

// defaults returns the members that a restore builds unless flags name others.
func (c oldCluster) defaults() ([]catalog.Member, error) {
	then, now := votersOf(c.ofSource), votersOf(c.newest)
	areBothKnown := len(then) > 0 && len(now) > 0
	if areBothKnown && c.hadSeveral() && initialClusterOf(then) != initialClusterOf(now) {
		return nil, refuseChangedMembers(then, now)
	}

	switch {
	case len(now) > 0:
		return now, nil
	case len(then) > 0:
		return then, nil
	}
	return []catalog.Member{{Name: "default", PeerURLs: []string{"http://localhost:2380"}}}, nil // etcd's own
}

// refuseChangedMembers returns the question which of two lists of members is meant.
func refuseChangedMembers(then, now []catalog.Member) error {
	choose := func(members []catalog.Member) message.Choice {
		choice := message.Repeat(message.Flag{Name: "--initial-cluster", Value: initialClusterOf(members)})
		if len(members) > 1 {
			return choice
		}
		isChosen := func(name string) bool { return name == members[0].Name }
		others := slices.DeleteFunc(namesOf(slices.Concat(then, now)), isChosen)
		return choice.With(message.Each("--without", others...)...)
	}

	return agents.Refusal{
		What: "the newest backup lists other members or peer URLs than the state that is restored",
		Risk: "members at the wrong addresses find no quorum",
	}.Offering(choose(now).Noting("builds the members of the newest backup"),
		choose(then).Noting("builds the members of the restored state"))
}

// arrange returns the members of the new cluster, ordered by name.
func (l Layout) arrange(old oldCluster) ([]hostapi.Member, error) {
	if err := checkNames("--without", l.Without, old.voterNames()); err != nil {
		return nil, err
	}
	listed, err := l.list(old)
	if err != nil {
		return nil, err
	}
	listed = slices.DeleteFunc(listed, func(m catalog.Member) bool { return slices.Contains(l.Without, m.Name) })

	// The same flags on every host would make a cluster of each.
	shrinksUnasked := len(listed) == 1 && old.hadSeveral() && len(l.Without) == 0
	switch {
	case len(listed) == 0:
		return nil, flagErrorf("--without leaves out every member")
	case shrinksUnasked:
		return nil, flagErrorf("--initial-cluster has one member, and the backup has %s: list all of them, leave lost ones "+
			"out with --without NAME, or make a copy with --as NAME", strings.Join(old.voterNames(), ", "))
	}
	if err := l.changeOwn(listed); err != nil {
		return nil, err
	}

	var members []hostapi.Member
	for _, m := range listed {
		members = append(members,
			hostapi.Member{Name: m.Name, PeerURL: strings.Join(m.PeerURLs, ","), ClientURL: guessClientURL(m, old)})
	}
	return members, nil
}

// list returns the members of --initial-cluster, or else those of the backups.
func (l Layout) list(old oldCluster) (listed []catalog.Member, _ error) {
	if l.InitialCluster == "" {
		return old.defaults()
	}

	byName, err := types.NewURLsMap(strings.Trim(strings.Join(strings.Fields(l.InitialCluster), ""), ","))
	if err != nil {
		return nil, flagErrorf("--initial-cluster: %w: write it as NAME=http://HOST:2380,NAME=…", err)
	}
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		listed = append(listed, catalog.Member{Name: name, PeerURLs: byName[name].StringSlice()})
	}
	return listed, nil
}

// changeOwn gives the member on this machine the name and the peer URLs of the flags.
func (l Layout) changeOwn(listed []catalog.Member) error {
	if l.Name == "" && l.PeerURLs == "" {
		return nil
	}
	if len(listed) == 1 && l.InitialCluster == "" {
		listed[0].Name = cmp.Or(l.Name, listed[0].Name)
	}
	name, err := findOwn(l.Name, namesOf(listed))
	if err != nil || l.PeerURLs == "" {
		return err
	}

	urls, err := types.NewURLs(strings.Split(l.PeerURLs, ","))
	if err != nil {
		return flagErrorf("--initial-advertise-peer-urls: %w: write it as http://HOST:2380", err)
	}
	own := &listed[slices.IndexFunc(listed, func(m catalog.Member) bool { return m.Name == name })]
	if l.InitialCluster != "" && !slices.Equal(own.PeerURLs, urls.StringSlice()) {
		return flagErrorf("--initial-advertise-peer-urls %s: --initial-cluster has %s for %s", l.PeerURLs,
			strings.Join(own.PeerURLs, ","), name)
	}
	own.PeerURLs = urls.StringSlice()
	return nil
}

// findOwn returns the member that --name means. The only member needs no flag.
func findOwn(name string, members []string) (string, error) {
	switch {
	case name != "":
		return name, checkNames("--name", []string{name}, members)
	case len(members) == 1:
		return members[0], nil
	}
	return "", flagErrorf("--name is missing: which of %s is on this machine?", strings.Join(members, ", "))
}

// checkNames returns an error if the values of a flag are not among the members.
func checkNames(flag string, given, members []string) error {
	for _, name := range given {
		if !slices.Contains(members, name) {
			return flagErrorf("%s %s: there is no such member; the cluster has %s", flag, name,
				cmp.Or(strings.Join(members, ", "), "only new ones"))
		}
	}
	return nil
}

// guessClientURL returns where a new member will probably serve clients. [Finish] asks the cluster for the true URLs.
func guessClientURL(m catalog.Member, old oldCluster) string {
	peer, err := url.Parse(m.PeerURLs[0])
	if err != nil {
		return ""
	}

	scheme := peer.Scheme
	for _, was := range old.all() {
		reachable := reachableClientURLs(was)
		if len(reachable) == 0 {
			continue
		}
		if slices.Contains(was.PeerURLs, m.PeerURLs[0]) {
			return reachable[0]
		}
		scheme, _, _ = strings.Cut(reachable[0], "://")
	}

	port, _ := strconv.Atoi(peer.Port()) // etcd accepts no peer URL without a port
	return scheme + "://" + net.JoinHostPort(peer.Hostname(), strconv.Itoa(port-1))
}

// reachableClientURLs returns the client URLs of a member for other machines. A URL that means "this machine" gets the
// host of the peer URL, and comes last.
func reachableClientURLs(m catalog.Member) []string {
	var own, borrowed []string
	for _, raw := range m.ClientURLs {
		u, err := url.Parse(raw)
		if err != nil || len(m.PeerURLs) == 0 {
			continue
		}

		peer, err := url.Parse(m.PeerURLs[0])
		isRelative := network.IsLoopbackHost(u.Hostname()) || net.ParseIP(u.Hostname()).IsUnspecified()
		if err != nil || !isRelative || network.IsLoopbackHost(peer.Hostname()) {
			own = append(own, raw)
			continue
		}
		u.Host = net.JoinHostPort(peer.Hostname(), u.Port())
		borrowed = append(borrowed, u.String())
	}
	return append(own, borrowed...)
}

// votersOf returns the voters that have started at least once, ordered by name. A gRPC proxy has no peer URL.
func votersOf(members []catalog.Member) []catalog.Member {
	voters := slices.DeleteFunc(slices.Clone(members), func(m catalog.Member) bool {
		return m.Learner || m.Name == "" || len(m.PeerURLs) == 0
	})
	slices.SortStableFunc(voters, func(a, b catalog.Member) int { return strings.Compare(a.Name, b.Name) })
	return voters
}

// namesOf returns the distinct names of members, in order.
func namesOf(members []catalog.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

// listPlanned returns the members of a plan as a backup would list them.
func listPlanned(members []hostapi.Member) (listed []catalog.Member) {
	for _, m := range members {
		listed = append(listed, catalog.Member{Name: m.Name, PeerURLs: strings.Split(m.PeerURL, ",")})
	}
	return listed
}

// initialClusterOf returns members in the form of --initial-cluster.
func initialClusterOf(members []catalog.Member) string {
	var pairs []string
	for _, m := range members {
		for _, peer := range m.PeerURLs {
			pairs = append(pairs, m.Name+"="+peer)
		}
	}
	return strings.Join(pairs, ",")
}
