package repair

import (
	"cmp"
	"context"
	"net"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// portTimeout is how long a port may take to accept a connection.
const portTimeout = 5 * time.Second

// A Dialer connects to a host and port.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// Answers reports whether something listens at the port of a URL.
func (dial Dialer) Answers(ctx context.Context, raw string) bool {
	u, err := url.Parse(raw)
	if err != nil {
		return false
	}

	ctx, cancel := timeout.Limit(ctx, portTimeout, nil)
	defer cancel()
	conn, err := dial(ctx, u.Host)
	if err != nil {
		return false
	}
	_ = conn.Close() // nothing was sent
	return true
}

// A Site has the ways to the machines of a cluster.
type Site struct {
	DialEtcd, DialPatroni Dialer
	// Connect returns a client of etcd. It fails while this machine lacks the files for the login.
	Connect func(endpoints []string) (*etcd.Client, error)
	// PatroniNodes reads the disks of the nodes on a machine.
	PatroniNodes func(ctx context.Context, machine string) ([]agents.PatroniNode, error)
}

// InspectMachines asks the hosts and the client ports of members, all at the same time. It changes nothing.
func (s Site) InspectMachines(ctx context.Context, members []hostapi.Placed) []Machine {
	machines := make([]Machine, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		asking.Go(func() { machines[i] = s.inspectMachine(ctx, m) })
	}
	asking.Wait()
	return machines
}

func (s Site) inspectMachine(ctx context.Context, m hostapi.Placed) Machine {
	found := Machine{Member: m.Name, IsStacked: m.ServiceProperties().HasControlPlane,
		HasUnit: m.ServiceKind() == hostapi.ServiceSystemd}

	var servingName string
	var asking sync.WaitGroup
	asking.Go(func() {
		if found.Answers = s.DialEtcd.Answers(ctx, m.ClientURL); found.Answers {
			servingName, found.ServesNoKeys = s.findEmptyEtcd(ctx, m.ClientURL)
		}
	})
	state, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Log: true, Deep: true})
	asking.Wait()
	if err != nil {
		found.Unreached = err.Error()
		return found
	}

	found.Runs, found.Disk = state.Active || len(state.Running) > 0, judgeDisk(state)
	found.Answers = found.Answers || len(state.Ports) > 0
	found.HasOpenRun = state.Journal != nil && state.Journal.Ended.IsZero()
	for _, p := range state.Problems {
		if p.Check == "service" && !p.Warn {
			found.Uninstalled = p.Detail
		}
	}

	if state.Flags == nil {
		return found
	}

	// A start command comes from the old configuration, unlike a file that it names, and the etcd that runs.
	isOfOldMachine := m.ServiceProperties().IsScripted && state.Flags.File == ""
	found.Name = state.Flags.Name
	if isOfOldMachine && found.Runs {
		found.Name = cmp.Or(servingName, found.Name)
	}
	if !isOfOldMachine && !m.ServiceProperties().HasDockerNetwork { // a container has other addresses than its machine
		found.PeerURLs = state.Flags.AdvertisePeer
	}
	return found
}

// judgeDisk returns what a disk proves.
func judgeDisk(s hostapi.State) DataDirState {
	switch {
	case s.Unseen || s.OtherDir != "":
		return MayHaveKeys
	case s.Log == nil:
		return NoData
	case history.RaftLog(*s.Log).HasNeverHadKeys():
		return NoKeys
	}
	return MayHaveKeys
}

// findEmptyEtcd reports whether the etcd at an endpoint has never had a key. name is empty if it is unknown.
func (s Site) findEmptyEtcd(ctx context.Context, endpoint string) (name string, isEmpty bool) {
	client, err := s.Connect([]string{endpoint})
	if err != nil {
		return "", false
	}
	defer client.Close()

	statuses, _ := client.Status(ctx) // the error is that of ctx
	for _, status := range statuses {
		if status.Err == nil && status.Endpoint == endpoint && status.Revision == 1 {
			return status.Name, true
		}
	}
	return "", false
}

// FindServing returns those of the endpoints at which something answers that is not proven to be an empty etcd.
func (s Site) FindServing(ctx context.Context, endpoints []string) []string {
	serving := make([]string, len(endpoints))
	var asking sync.WaitGroup
	for i, endpoint := range endpoints {
		asking.Go(func() {
			if !s.DialEtcd.Answers(ctx, endpoint) {
				return
			}
			if _, isEmpty := s.findEmptyEtcd(ctx, endpoint); !isEmpty {
				serving[i] = endpoint
			}
		})
	}
	asking.Wait()

	return slices.DeleteFunc(serving, func(endpoint string) bool { return endpoint == "" })
}

// InspectScope asks the nodes of a Patroni scope at their REST URLs, and reads their disks.
func (s Site) InspectScope(ctx context.Context, name string, rest []string) PatroniScope {
	scope := PatroniScope{Name: name, Nodes: len(rest), IsProvenDataless: len(rest) > 0}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, node := range rest {
		asking.Go(func() {
			answers := s.DialPatroni.Answers(ctx, node)
			isDataless := !answers && s.isDataless(ctx, node)

			mu.Lock()
			defer mu.Unlock()
			if answers {
				scope.Answering++
			}
			scope.IsProvenDataless = scope.IsProvenDataless && isDataless
		})
	}
	asking.Wait()
	return scope
}

// isDataless reports whether the machine of a REST URL was read, and no Patroni there has a data directory.
func (s Site) isDataless(ctx context.Context, rest string) bool {
	u, err := url.Parse(rest)
	if err != nil {
		return false
	}

	nodes, err := s.PatroniNodes(ctx, u.Hostname())
	hasData := func(n agents.PatroniNode) bool { return n.SystemID != "" || !n.Written.IsZero() }
	return err == nil && !slices.ContainsFunc(nodes, hasData)
}
