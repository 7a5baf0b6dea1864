package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
)

// disk is what one node has on its disk, or the reason why that is unknown. After a power failure, Patroni's REST API
// does not start before etcd is back, and nothing else knows the settings.
type disk struct {
	*endpoint
	node agents.PatroniNode
	err  error
}

// A machineReader is [agents.Options.PatroniNodes].
type machineReader = func(ctx context.Context, machine string) ([]agents.PatroniNode, error)

// readDisks returns what each configured node has on its disk. It reads all machines at once. read can be nil.
func (a *Scope) readDisks(ctx context.Context, read machineReader) []disk {
	if read == nil {
		return nil
	}
	return askAll(a.rest, func(e *endpoint) disk { return readDisk(ctx, read, a.dir, e) })
}

// readDisk returns what a node of the scope in dir has on its disk.
func readDisk(ctx context.Context, read machineReader, dir string, e *endpoint) disk {
	u := url.URL{Host: e.host}
	port := cmp.Or(u.Port(), "80")
	if u.Port() == "" && strings.HasPrefix(e.base, "https:") {
		port = "443"
	}
	nodes, err := read(ctx, u.Hostname())
	for _, n := range nodes {
		_, own, _ := net.SplitHostPort(n.REST)
		if err == nil && own == port && dirOf(cmp.Or(n.Namespace, defaultNamespace), n.Scope) == dir {
			return disk{endpoint: e, node: n}
		}
	}
	return disk{endpoint: e, err: cmp.Or(err, errors.New("no Patroni of this scope runs there"))}
}

// A version is the settings of one node, and the last time at which they are known to have been current.
type version struct {
	node   string
	config []byte
	at     time.Time
}

func hasVersion(all []version, url string) bool {
	return slices.ContainsFunc(all, func(v version) bool { return v.node == url })
}

func versionsOn(disks []disk) (all []version) {
	for _, d := range disks {
		if parseConfig(d.node.Config).fitsDynamicFile() {
			all = append(all, version{d.base, d.node.Config, d.node.Saved})
		}
	}
	return all
}

// askVersions returns the settings that the nodes of a baseline still remember.
func (a *Scope) askVersions(ctx context.Context, known baseline) []version {
	return slices.DeleteFunc(askAll(a.rest, func(e *endpoint) (v version) {
		if n := known.node(e.base); n.URL != "" && known.Remembers && !n.Forgot {
			v = version{e.base, a.client.tryGet(ctx, e, "/config"), time.Unix(n.Seen, 0)}
		}
		return v
	}), func(v version) bool { return len(parseConfig(v.config)) == 0 })
}

// newest returns the latest version, because a node that was down or hung has an older one. Clocks can mislead, so
// differ reports that there are others.
func newest(all []version) (last version, differ bool) {
	for _, v := range all {
		differ = differ || !maps.Equal(settingsOf(v.config), settingsOf(all[0].config))
		if last.config == nil || v.at.After(last.at) {
			last = v
		}
	}
	return last, differ
}

// problems returns why settings are missing, for the end of a sentence.
func problems(disks []disk) string {
	var parts []string
	for _, d := range disks {
		if d.err != nil || d.node.Problem != "" {
			why := strings.Fields(cmp.Or(d.node.Problem, fmt.Sprint(d.err))) // without line breaks
			parts = append(parts, d.base+": "+strings.Join(why, " "))
		}
	}
	if parts == nil {
		return ""
	}
	return ", and they cannot be read from a disk (" + strings.Join(parts, "; ") + ")"
}
