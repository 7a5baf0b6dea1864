package setup

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/network"
)

// updateMembers returns the voters and the kept members: first those that stay, in their order.
func (u *Update) updateMembers(was []config.Member, s survey) ([]config.Member, error) {
	var now []config.Member
	for _, v := range s.voters {
		if v.Name == "" {
			return nil, fmt.Errorf("the member at %s was added and has never started: start or remove it, and try again",
				first(v.PeerURLs))
		}
		m, err := u.describeVoter(v, was, s)
		if err != nil {
			return nil, err
		}
		now = append(now, m)
	}
	for _, k := range s.kept {
		now, u.Notes = append(now, k.Member), append(u.Notes, k.Name+" has no vote, and stays because "+k.why)
	}
	place := func(m config.Member) int {
		if i := indexOfMember(was, m.Name); i >= 0 {
			return i
		}
		return len(was)
	}
	slices.SortStableFunc(now, func(a, b config.Member) int { return cmp.Compare(place(a), place(b)) })
	u.addMembers(was, now)
	u.edit.SetMembers(was, now)
	return now, nil
}

func indexOfMember(members []config.Member, name string) int {
	return slices.IndexFunc(members, func(m config.Member) bool { return m.Name == name })
}

// describeVoter returns a voter as a member. What could not be seen stays as configured, and a new member gets the
// layout that all others have.
func (u *Update) describeVoter(v foundMember, was []config.Member, s survey) (config.Member, error) {
	why := "its service is no unit, static pod or container"
	if v.problem != nil {
		why = oneLine(v.problem)
	}
	var m config.Member
	switch at := v.configuredIn(was); {
	case at >= 0:
		if m = was[at]; v.problem != nil {
			u.Unknown = append(u.Unknown, fmt.Sprintf("cannot see how %s runs, so its data_dir and service stay: %s",
				v.Name, why))
		}
	case v.complete():
	case haveOneLayout(was):
		m.DataDir, m.WALDir, m.Service = was[0].DataDir, was[0].WALDir, was[0].Service
		u.Unknown = append(u.Unknown, fmt.Sprintf("cannot see how %s runs, so it gets the data_dir and service of the "+
			"others: %s", v.Name, why))
	default:
		return m, fmt.Errorf("cannot see how the new member %s runs: %s; repair that, or add it to members by hand",
			v.Name, why)
	}

	isMoved := !v.isAtPlaceOf(m)
	if isMoved {
		m.Host, m.LocalOn = s.hostOf(v)
	}
	m.Name = v.Name
	if !v.hasPeerURL(m) {
		m.PeerURL = config.URL(first(v.PeerURLs))
	}
	if wrong := v.describeWrongPeerURL(); wrong != "" {
		u.Notes = append(u.Notes, wrong)
	}

	isKept := v.isAt(string(m.ClientURL)) || s.answers[string(m.ClientURL)] == v.ID || !isMoved && s.urlOf(v) == ""
	if !isKept || network.IsUnspecifiedURL(string(m.ClientURL)) {
		m.ClientURL = config.URL(cmp.Or(s.urlOf(v), v.clientURL()))
	}
	v.setLayout(&m)
	return m, nil
}

// hostOf returns host and local_on of a new member, as init writes them.
func (s survey) hostOf(v foundMember) (host config.Host, localOn string) {
	if v.host != "" {
		return config.Host(v.host), ""
	}
	name, _ := os.Hostname() // without one, the member is only local
	if elsewhere := (Draft{Host: name, found: &FoundCluster{members: s.voters}}).hostFromElsewhere(v); elsewhere != "" {
		return config.Host(elsewhere), name
	}
	return "local", ""
}

// setLayout gives a member the directories and the service that were seen. The operator's own commands stay.
func (m foundMember) setLayout(to *config.Member) {
	if !m.complete() {
		return
	}
	to.DataDir, to.WALDir = config.HostPath(m.flags.DataDir), config.HostPath(m.flags.WALDir)
	seen, configured := m.service, to.Service
	isSameUnit := seen.Systemd != "" && seen.Systemd == strings.TrimSuffix(configured.Systemd, ".service")
	hasCommands := to.ServiceProperties().IsScripted || seen.Kind().Properties().IsScripted
	isReplaceable := !hasCommands && !isSameUnit
	if configured == (config.Service{}) || isReplaceable {
		to.Service = config.Service{Systemd: seen.Systemd, StaticPod: config.HostPath(seen.StaticPod), Docker: seen.Docker,
			Start: seen.Start}
	}
	isWrittenByInit := configured.Status == "" || strings.Contains(configured.Status, releasedSearch)
	if isWrittenByInit {
		to.Service.Start = withProgramOf(seen.Start, to.Service.Start)
	}
}

// releasedSearch is in the status command that the init of released versions has written.
const releasedSearch = "pgrep --ns $$ --nslist pid "

// repeatedStart matches a start command as init writes it: what is before the program, the program, and the rest.
var repeatedStart = regexp.MustCompile(`(?s)^(cd (?:'[^']*'|\S+) && exec )('/[^']*'|/\S+)( .*)$`)

// withProgramOf returns the configured start command with the etcd program of the one that was seen. Its flags stay,
// because the operator may have edited them.
func withProgramOf(seen, configured string) string {
	now, was := repeatedStart.FindStringSubmatch(seen), repeatedStart.FindStringSubmatch(configured)
	if now == nil || was == nil || !strings.HasPrefix(path.Base(was[2]), "etcd") {
		return configured
	}
	return was[1] + now[2] + was[3]
}

// haveOneLayout reports whether the members have the same directories, and the same unit or static pod.
func haveOneLayout(members []config.Member) bool {
	model := members[0]
	return !model.ServiceProperties().DiffersByMember && !slices.ContainsFunc(members, func(m config.Member) bool {
		return m.DataDir != model.DataDir || m.WALDir != model.WALDir || m.Service != model.Service
	})
}

// addMembers records how the members differ.
func (u *Update) addMembers(was, now []config.Member) {
	for _, m := range was {
		if indexOfMember(now, m.Name) < 0 {
			u.Changes = append(u.Changes, Change{What: "member " + m.Name, Was: string(m.PeerURL)})
		}
	}
	for _, m := range now {
		at := indexOfMember(was, m.Name)
		if at < 0 {
			u.Changes = append(u.Changes, Change{What: "member " + m.Name,
				Now: fmt.Sprintf("%s, host %s, data_dir %s", m.PeerURL, m.Host, m.DataDir)})
			continue
		}
		before := was[at].Values()
		for i, v := range m.Values() {
			if v != before[i] {
				u.Changes = append(u.Changes, Change{What: v.Key + " of " + m.Name, Was: before[i].Value, Now: v.Value})
			}
		}
	}
}
