package patroni

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"
)

// baseOf returns the base URL of a REST API of which a member registered a path, or "".
func baseOf(api string) string {
	if u, err := url.Parse(api); err == nil && (u.Scheme == "http" || u.Scheme == "https") && u.Host != "" {
		return u.Scheme + "://" + u.Host
	}
	return ""
}

// nameAgents names the answers of agents that have not reported a name, by the address that a member registered.
// registered are base URLs by name.
func nameAgents(ctx context.Context, answers []answer, registered map[string]string) {
	for _, same := range []func(a, b string) bool{
		func(a, b string) bool { return a == b },
		func(a, b string) bool { return sameAddress(ctx, a, b) },
	} {
		for _, member := range slices.Sorted(maps.Keys(registered)) {
			_, host, _ := strings.Cut(registered[member], "://")
			if slices.ContainsFunc(answers, func(w answer) bool { return w.name == member }) {
				continue
			}
			if i := slices.IndexFunc(answers, func(w answer) bool { return w.name == "" && same(host, w.host) }); i >= 0 {
				answers[i].name = member
			}
		}
	}
}

// unmatched returns the names of members or of their slots to which no answer belongs. If an agent that answered has no
// name, the result is empty, because it may be any of them.
func unmatched(answers []answer, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.ContainsFunc(answers, func(w answer) bool {
			return slotName(w.name) == slotName(name) || w.name == "" && w.err == nil
		})
	})
}

// slotName returns the name of a member's replication slot, as Patroni's slot_name_from_member_name does.
func slotName(member string) string {
	name := notInSlotName.ReplaceAllStringFunc(strings.ToLower(member), func(c string) string {
		if c == "-" || c == "." {
			return "_"
		}
		return fmt.Sprintf("u%04d", []rune(c)[0])
	})
	return name[:min(len(name), 63)]
}

var notInSlotName = regexp.MustCompile(`[^a-z0-9_]`)

// nodeNames returns the given names, and those of all nodes that the keys show. Patroni 4 retains the slot of a node
// for member_slots_ttl after its registration has ended.
func (s *scope) nodeNames(given ...string) []string {
	var status struct {
		RetainSlots []string `json:"retain_slots"`
	}
	_ = json.Unmarshal(s.value("status"), &status) // any other value names no node
	sync, _ := parseSync(s.value("sync"))
	bySlot := map[string]string{}
	for _, name := range slices.Concat(status.RetainSlots, sync.standbys(), []string{sync.Leader}, given,
		slices.Collect(maps.Keys(parseConfig(s.value("failsafe")))), slices.Collect(maps.Keys(s.members))) {
		if name != "" && name != "*" && name != noNode {
			bySlot[slotName(name)] = name
		}
	}
	return slices.Sorted(maps.Values(bySlot))
}

// askJoined asks the members to which no answer belongs. members are base URLs by name.
func (a *Scope) askJoined(ctx context.Context, answers []answer, members map[string]string) []answer {
	joined := *a
	joined.rest = nil
	for _, name := range unmatched(answers, slices.Sorted(maps.Keys(members))) {
		if e, err := parseEndpoint(members[name]); err == nil {
			joined.rest = append(joined.rest, e)
		}
	}
	more := joined.ask(ctx)
	nameAgents(ctx, more, members)
	return more
}

// tellApart returns one answer for each node that the run knows. Addresses can change hands, so a node is a URL and the
// first name that was known for it. Another name there is another node, URL#NAME, which inherits no evidence. A name
// stays missing until it answers. Only size, the expected number of nodes, shows that one without a name is missing.
func (a *Scope) tellApart(answers []answer, size int) (nodes []answer) {
	takenBy := map[string]string{}
	for _, w := range answers {
		if w.name != "" && w.expected != "" && w.name != w.expected {
			takenBy[w.base] = w.name
			w.endpoint = &endpoint{base: w.base + "#" + w.name, host: w.host, configured: w.configured}
		}
		nodes = append(nodes, w)
	}
	for _, url := range slices.Sorted(maps.Keys(a.names)) {
		name := a.names[url]
		if name != "" && !slices.ContainsFunc(nodes, func(w answer) bool { return w.knownName() == name }) {
			nodes = append(nodes, answer{endpoint: &endpoint{base: url}, expected: name,
				err: fmt.Errorf("%s has used its address", cmp.Or(takenBy[url], "another node"))})
		}
	}
	for i, w := range slices.Backward(nodes) {
		name := w.knownName()
		isBack := func(o answer) bool { return o.err == nil && o.name == name }
		switch {
		case w.err == nil || name == "" || !slices.ContainsFunc(answers, isBack):
		case len(nodes) <= size:
			nodes[i].expected = ""
			nodes[i].err = fmt.Errorf("%s has moved from there, but %d nodes are expected, so ANOTHER is missing", name, size)
		case w.configured:
			nodes[i].expected, nodes[i].err = "", fmt.Errorf("%s has moved from there", name)
		default:
			nodes = slices.Delete(nodes, i, i+1)
		}
	}
	return nodes
}

// removeForeign removes the nodes that are not configured, and belong to another PostgreSQL cluster than one that is.
func removeForeign(answers []answer) []answer {
	return slices.DeleteFunc(slices.Clone(answers), func(w answer) bool {
		return !w.configured && w.SystemID != "" && slices.ContainsFunc(answers, func(o answer) bool {
			return o.configured && o.SystemID != "" && o.SystemID != w.SystemID
		})
	})
}

// removeDuplicates keeps one answer of a PostgreSQL that answers at several URLs: a primary would look like two.
func removeDuplicates(ctx context.Context, answers []answer) (distinct []answer) {
	for _, w := range answers {
		if w.Started == "" || !slices.ContainsFunc(distinct, func(o answer) bool {
			return o.Started == w.Started && o.name == w.name && (w.name != "" || sameAddress(ctx, o.host, w.host))
		}) {
			distinct = append(distinct, w)
		}
	}
	return distinct
}

// sameAddress reports whether two host:port name one place.
func sameAddress(ctx context.Context, a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ipsA, errA := net.DefaultResolver.LookupHost(ctx, hostA)
	ipsB, errB := net.DefaultResolver.LookupHost(ctx, hostB)
	isB := func(ip string) bool { return slices.Contains(ipsB, ip) }
	return errA == nil && errB == nil && slices.ContainsFunc(ipsA, isB)
}
