package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/agents/patroni"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

// A Search is what the operator adds to find a cluster that does not serve.
type Search struct {
	DataDir  string // of the member on this machine; "" if its service names it
	Snapshot string // a file of etcdctl, or ""
	// AssumesLayout gives the members whose hosts cannot be inspected the paths and the service of the one here, and
	// its client port if the data names none. A restore compares paths and service with each host that it reaches.
	AssumesLayout bool
	// InOutage means that the data names the members also if endpoints are given, or if the TLS handshake fails.
	InOutage  bool
	RepairDir string // has what earlier repairs have found; "" to use nothing of it

	SSHUser    string         // the only user to log in as on other machines, or ""
	Configured *config.Config // whose SSH settings are used, or nil
}

// ErrNoServer means that this machine shows no etcd. Its text is the advice for init.
const ErrNoServer = ChoiceError("no etcd runs on this machine: run this on one of its members, as root or as etcd's " +
	"user\n  If etcd is stopped, and no unit or manifest starts it, give --data-dir." +
	"\n  If it runs on another machine, give --endpoints.")

// IsDead reports whether the cluster was found by its data, because it does not serve on this machine.
func (d Draft) IsDead() bool { return d.found.isDead }

// KnowsAgents reports whether the keys could be searched for Patroni and Kubernetes.
func (c *FoundCluster) KnowsAgents() bool { return c.unread == nil }

// inspectDead finds the etcd that is installed on this machine, and the other members in its data.
func inspectDead(ctx context.Context, f config.Flags, o inspectOptions) (*FoundCluster, error) {
	all, err := findLocalServers(ctx, local.Installed)
	if err != nil {
		return nil, err
	}
	servers := all.servers
	if o.DataDir == "" {
		servers = all.choosable()
	}
	own, err := chooseServer(servers, absolute(o.DataDir))
	if err != nil {
		return nil, err
	}
	near := all.around(containerOfServer(own))
	servers = near.withClientURLs()
	files := []string{databaseIn(own.Flags.DataDir)}
	if o.Snapshot != "" {
		files = append(files, o.Snapshot)
	}
	c := &FoundCluster{isDead: true, earlier: findEarlier(o.RepairDir, own)}
	wal := cmp.Or(own.Flags.WALDir, filepath.Join(own.Flags.DataDir, "member", "wal"))
	if err := c.readMembers(ctx, files, wal); err != nil {
		return nil, ChoiceError(fmt.Sprintf("etcd does not serve on this machine, and its data does not name the "+
			"members (%s): repair it on the member where an earlier repair ran, or on another one, or give a "+
			"snapshot: requorum repair --from file:PATH; or write a data dir from requorum's backups: "+
			"requorum restore --store URL --data-dir DIR", oneLine(err)))
	}
	_, id, _ := dbfile.ReadLogIDs(wal) // or 0
	here := slices.IndexFunc(c.members, func(m foundMember) bool { return id != 0 && m.ID == id || m.isRunBy(own) })
	if here < 0 {
		return nil, ChoiceError("the data does not list the etcd of this machine: run this on another member")
	}
	for i := range c.members {
		if i == here {
			near.assignTo(&c.members[i], own)
		} else {
			near.assign(&c.members[i])
		}
	}
	c.readAgents(ctx, files, wal, servers)

	f.Endpoints = c.members[here].ClientURLs
	if len(f.Endpoints) == 0 || near.clientURLOf(own) != "" || own.Service.Kind().Properties().HasDockerNetwork {
		f.Endpoints = near.endpointsOf(own)
	}
	f.Stores = []string{"file:///"} // it is not opened
	ways := connectionOptions(f, servers)
	c.reached = ways[max(0, slices.IndexFunc(ways, hasClientCertificate))]
	cfg, err := config.FromFlags(c.reached)
	if err != nil {
		return nil, err
	}
	return c, c.inspectOthers(ctx, cfg, o)
}

// inspectDeadAt is inspectDead for the cluster at the endpoints of the flags, which have not responded.
func inspectDeadAt(ctx context.Context, f config.Flags, o inspectOptions, failure error) (*FoundCluster, error) {
	here, err := findLocalServers(ctx, local.Installed)
	if err != nil {
		return nil, err
	}
	for _, s := range here.withClientURLs() {
		isAt := func(endpoint string) bool { return findURL(clientURLs(s), endpoint) != "" }
		if o.DataDir == "" && slices.ContainsFunc(f.Endpoints, isAt) && hasDatabase(s.Flags.DataDir) {
			o.DataDir = s.Flags.DataDir
		}
	}
	if o.DataDir == "" {
		return nil, ChoiceError(fmt.Sprintf("the cluster does not answer (%s), and no etcd with data on this machine has "+
			"one of its endpoints: run this on a member, as root; if this is one, give --data-dir", oneLine(failure)))
	}
	return inspectDead(ctx, f, o)
}

// chooseServer returns the only server, or the one with a data dir. Without a match, only the data dir is known.
func chooseServer(servers []local.Server, dataDir string) (local.Server, error) {
	for _, s := range servers {
		if dataDir != "" && disk.IsSameFile(s.Flags.DataDir, dataDir) {
			return s, nil
		}
	}
	switch {
	case dataDir != "" && len(servers) == 1 && servers[0].Flags.DataDir == "": // a script or a variable hides it
		servers[0].Flags.DataDir = dataDir
	case dataDir != "":
		return local.Server{Flags: &hostapi.Flags{DataDir: dataDir}}, nil
	case len(servers) > 1:
		return local.Server{}, askForDataDir(servers)
	case len(servers) == 0 || servers[0].Flags.DataDir == "":
		return local.Server{}, ErrNoServer
	}
	return servers[0], nil
}

// askForDataDir returns the error that lets the operator choose among servers.
func askForDataDir(servers []local.Server) error {
	var choices []string
	for _, s := range servers {
		choice := message.QuoteCommand("--data-dir", cmp.Or(s.Flags.DataDir, "DIR"))
		if name := cmp.Or(s.Service.Systemd, s.Service.Docker, s.Service.StaticPod); name != "" && s.PID == 0 {
			choice += " (" + message.SafeLine(name) + ", stopped)"
		} else if name != "" {
			choice += " (" + message.SafeLine(name) + ")"
		}
		choices = append(choices, choice)
	}
	return ChoiceError("several etcd servers are installed on this machine: name one with " +
		strings.Join(choices, " or "))
}

// refuseBesideStopped returns an error if this machine has a stopped etcd of another cluster, which may be the one
// with the outage.
func (c *FoundCluster) refuseBesideStopped(ctx context.Context) error {
	all, err := findLocalServers(ctx, local.Installed)
	if err != nil {
		return err
	}
	isOfOther := func(s local.Server) bool {
		return s.PID == 0 && !slices.ContainsFunc(c.members, func(m foundMember) bool { return m.service == s.Service })
	}
	if servers := all.choosable(); slices.ContainsFunc(servers, isOfOther) {
		return askForDataDir(servers)
	}
	return nil
}

// readMembers reads the voting members from the first database that lists any, or else from the raft log in wal, or
// else from an earlier repair.
func (c *FoundCluster) readMembers(ctx context.Context, files []string, wal string) error {
	var reasons []string
	for _, file := range files {
		listed, err := dbfile.ReadMembers(file)
		if err == nil && c.setVoters(listed) {
			return nil
		}
		reasons = append(reasons, cmp.Or(err, errors.New(file+" is empty")).Error())
	}
	listed, err := dbfile.ReadLogMembers(ctx, wal)
	if c.setVoters(listed) || c.recallMembers() {
		return nil
	}
	reasons = append(reasons, cmp.Or(err, errors.New("the raft log lists no voters")).Error())
	return errors.New(strings.Join(reasons, "; "))
}

// setVoters makes the voters among the listed members those of the cluster, and reports whether there are any.
func (c *FoundCluster) setVoters(listed []dbfile.ListedMember) bool {
	for _, m := range listed {
		if !m.Learner {
			c.members = append(c.members, foundMember{
				Member: etcd.Member{ID: m.ID, Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs}})
		}
	}
	slices.SortFunc(c.members, func(a, b foundMember) int { return strings.Compare(a.Name, b.Name) })
	return len(c.members) > 0
}

// readAgents finds Patroni, Kubernetes and locks in the first database that is whole. Without one, it takes those
// of the raft log in wal, and of an earlier repair.
func (c *FoundCluster) readAgents(ctx context.Context, files []string, wal string, servers []local.Server) {
	selected := dbfile.Select(patroni.Selected())
	selected.Suffixes = append(selected.Suffixes, kube.ClusterMarker)
	for _, file := range files {
		var report dbfile.Report
		if report, c.unread = checkFile(ctx, file, selected); c.unread == nil {
			c.locks, c.unread = findLocks(report.Index), c.findAgents(ctx, report.Index, servers)
			return
		}
	}
	keys, isComplete, err := dbfile.ReadLogKeys(ctx, wal, selected)
	if err == nil {
		err = c.findAgents(ctx, etcd.KeyList(keys), servers)
	}
	if err == nil && isComplete {
		c.unread = nil
		return
	}
	c.recallAgents()
}

// findAgents finds Patroni and Kubernetes in keys.
func (c *FoundCluster) findAgents(ctx context.Context, keys agents.Reader, servers []local.Server) (err error) {
	for _, prefix := range kubernetesPrefixes(ctx, servers) {
		for range keys.Keys(prefix + kube.ClusterMarker) {
			c.kubernetes = cmp.Or(c.kubernetes, prefix)
		}
	}
	if c.kubernetes != "" {
		c.registered = readRegistered(c.kubernetes, keys.Keys(c.kubernetes+kube.Registrations))
	}
	c.scopes, err = findScopes(ctx, keys)
	return err
}

func checkFile(ctx context.Context, path string, selected dbfile.Select) (dbfile.Report, error) {
	f, err := os.Open(path)
	if err != nil {
		return dbfile.Report{}, err
	}
	defer f.Close()
	return dbfile.CheckInChild(ctx, f, dbfile.CheckOptions{Select: selected, Unhashed: true})
}

// hasClientCertificate reports whether the certificate of the flags is meant for clients, too.
func hasClientCertificate(f config.Flags) bool {
	pair, err := tls.LoadX509KeyPair(string(f.TLS.Cert), string(f.TLS.Key))
	return err == nil && slices.Contains(pair.Leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
}

// addUnpublishedURLs gives members without a client URL those of their settings. Only a quorum writes client URLs to
// the data, so they are missing after a first start or a restore by hand that has reached none.
func (c *FoundCluster) addUnpublishedURLs() {
	for i, m := range c.members {
		if len(m.ClientURLs) == 0 && m.complete() {
			c.members[i].ClientURLs = clientURLs(local.Server{Flags: m.flags})
		}
	}
}

// assumeLayout applies [Search.AssumesLayout]. Commands are not copied, because they name one member.
func (c *FoundCluster) assumeLayout() {
	i := slices.IndexFunc(c.members, func(m foundMember) bool {
		return m.complete() && !m.service.Kind().Properties().IsScripted
	})
	if i < 0 {
		return
	}
	model := c.members[i]
	for i, m := range c.members {
		if m.flags == nil && m.host != "" {
			c.members[i].flags = &hostapi.Flags{DataDir: model.flags.DataDir, WALDir: model.flags.WALDir}
			c.members[i].service = model.service
			if len(m.ClientURLs) == 0 {
				c.members[i].ClientURLs = m.atPeerHost(first(model.ClientURLs))
			}
		}
	}
}
