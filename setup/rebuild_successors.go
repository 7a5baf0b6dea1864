package setup

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/hostapi"
)

// A Successor is a new machine in the place of a lost one.
type Successor struct {
	Old     string // the name of the member, or the address of a machine with only a Patroni node
	Name    string // of the new member; "" keeps the name
	Address string // an IP address or a host name; "" keeps the address
}

// Describe returns the new name and address, as far as they change.
func (s Successor) Describe() string {
	if s.Address == "" {
		return s.Name
	}
	return cmp.Or(s.Name, "the machine") + " at " + s.Address
}

// Moves reports whether the successor has another address than a member that other machines can reach.
func (s Successor) Moves(m config.Member) bool {
	old := hostOf(string(m.ClientURL))
	return s.Old == m.Name && s.Address != "" && s.Address != old && !network.IsLoopbackHost(old)
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9.])?$`)

// ParseSuccessor reads OLD=ADDRESS or OLD=NAME@ADDRESS.
func ParseSuccessor(text string) (Successor, error) {
	old, place, _ := strings.Cut(text, "=")
	name, address, hasName := strings.Cut(place, "@")
	if !hasName {
		name, address = "", place
	}

	s := Successor{Old: strings.TrimSpace(old), Name: strings.TrimSpace(name), Address: strings.Trim(address, " []")}
	isAddress := net.ParseIP(s.Address) != nil || hostName.MatchString(s.Address)
	if s.Old == "" || !isAddress || hasName && s.Name == "" {
		return Successor{}, errors.New("expected OLD=ADDRESS or OLD=NAME@ADDRESS, without a port, such as etcd1=10.0.1.1")
	}
	return s, nil
}

// FindSuccessor returns how the settings of the etcd on a member's machine differ from the member. name and peerURLs
// are those settings, and can be empty.
func FindSuccessor(m config.Member, name string, peerURLs []string) (s Successor, differs bool) {
	s.Old = m.Name
	if name != m.Name {
		s.Name = name
	}

	// A host name can be another spelling of the configured address, and loopback is only etcd's default.
	advertised, configured := hostOf(first(peerURLs)), hostOf(string(m.PeerURL))
	ip := net.ParseIP(advertised)
	isOtherIP := ip != nil && !ip.IsLoopback() && net.ParseIP(configured) != nil && advertised != configured
	if isOtherIP && len(peerURLs) == 1 {
		s.Address = advertised
	}
	return s, s.Name != "" || s.Address != ""
}

// A Machine is the one on which requorum runs.
type Machine struct {
	Name       string
	HasAddress func(address string) bool
}

// PlaceSuccessors returns the text of a configuration in which successors have the places of the old machines: in the
// members, their commands, the endpoints and the REST URLs of Patroni. A member with an address of this machine becomes
// local.
func PlaceSuccessors(text []byte, cl *config.Cluster, successors []Successor, here Machine) ([]byte, error) {
	members, moved, renamed := slices.Clone(cl.Members), map[string]string{}, map[string]string{}
	for _, s := range successors {
		i := slices.IndexFunc(cl.Members, func(m config.Member) bool { return m.Name == s.Old })
		switch {
		case i >= 0:
			members[i] = succeed(members[i], s, here, moved)
			renamed[s.Old] = members[i].Name
		case s.Name == "" && hasNodeAt(cl, s.Old):
			moved[s.Old] = s.Address
		default:
			return nil, fmt.Errorf("cluster %s has no member %s, and no Patroni node at this address; its members are %s",
				cl.Name, s.Old, strings.Join(namesOf(cl.Members), ", "))
		}
	}

	for i, m := range members {
		host, err := url.Parse(string(m.Host))
		if err == nil && host.Port() == "" && here.HasAddress(host.Hostname()) { // a port can lead elsewhere
			members[i].LocalOn = here.Name
		}
	}

	edit := config.NewEdit(text, cl.Name)
	edit.SetMembers(cl.Members, keepNames(members, cl.Members))
	if names := namesOf(members); !slices.Equal(names, namesOf(cl.Members)) {
		edit.RenameMembers(names)
	}
	rewrite := func(command string) string { return renameInCommand(moveInCommand(command, moved), renamed) }
	if len(renamed) > 0 && len(edit.StartCommands()) > 0 {
		edit.RewriteCommands(rewrite)
	}
	if endpoints := setting.Texts(cl.Endpoints); !slices.Equal(endpoints, clientURLsOf(cl.Members)) {
		edit.SetList("endpoints", endpoints, moveAll(endpoints, moved))
	} else if edit.Has("endpoints") {
		edit.SetList("endpoints", endpoints, clientURLsOf(members))
	}
	for i, a := range cl.Agents {
		if a.Patroni != nil {
			rest := setting.Texts(a.Patroni.REST)
			edit.SetREST(i, rest, moveAll(rest, moved))
		}
	}
	return edit.Text()
}

// succeed returns a member on its successor, and adds its old addresses to moved.
func succeed(m config.Member, s Successor, here Machine, moved map[string]string) config.Member {
	m.Name = cmp.Or(s.Name, m.Name)
	if s.Address == "" {
		return m
	}

	own := map[string]string{}
	for _, raw := range []string{string(m.PeerURL), string(m.ClientURL), string(m.Host)} {
		if old := hostOf(raw); old != "" {
			own[old], moved[old] = s.Address, s.Address
		}
	}
	m.PeerURL, m.ClientURL = config.URL(move(string(m.PeerURL), own)), config.URL(move(string(m.ClientURL), own))

	switch {
	case m.Host != hostapi.HostLocal:
		m.Host, m.LocalOn = config.Host(move(string(m.Host), own)), ""
	case !here.HasAddress(s.Address):
		m.Host, m.LocalOn = config.Host(cluster.SSHHost("root", []string{string(m.PeerURL)})), ""
	}
	return m
}

// keepNames returns members with the names that they had, by which an edit finds their lines.
func keepNames(now, was []config.Member) []config.Member {
	now = slices.Clone(now)
	for i := range now {
		now[i].Name = was[i].Name
	}
	return now
}

func hasNodeAt(cl *config.Cluster, address string) bool {
	isThere := func(rest string) bool { return hostOf(rest) == address }
	return slices.ContainsFunc(cl.Agents, func(a config.Agent) bool {
		return a.Patroni != nil && slices.ContainsFunc(setting.Texts(a.Patroni.REST), isThere)
	})
}

func namesOf(members []config.Member) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

func clientURLsOf(members []config.Member) (urls []string) {
	for _, m := range members {
		urls = append(urls, string(m.ClientURL))
	}
	return urls
}

// hostOf returns the host of a URL without its port, or "".
func hostOf(raw string) string {
	u, err := url.Parse(raw)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

func moveAll(urls []string, moved map[string]string) (all []string) {
	for _, raw := range urls {
		all = append(all, move(raw, moved))
	}
	return all
}

// move returns a URL with the new address of its host, if that has one.
func move(raw string, moved map[string]string) string {
	u, err := url.Parse(raw)
	if err != nil || moved[u.Hostname()] == "" {
		return raw
	}

	u.Host = strings.TrimSuffix(net.JoinHostPort(moved[u.Hostname()], u.Port()), ":")
	return u.String()
}
