package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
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

// readDisks returns what each configured node has on its disk. It reads all machines at once.
func (a *Scope) readDisks(ctx context.Context, read machineReader) []disk {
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

// newestSettings returns the settings that changed last, because a node that was down has older ones. note names the
// node.
func newestSettings(disks []disk) (config []byte, note string) {
	var saved time.Time
	for _, d := range disks {
		if parseConfig(d.node.Config).looksDynamic() && (config == nil || d.node.Saved.After(saved)) {
			config, saved = d.node.Config, d.node.Saved
			note = fmt.Sprintf("with the settings that %s saved at %s", d.base, saved.UTC().Format(time.RFC3339))
		}
	}
	return config, note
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
