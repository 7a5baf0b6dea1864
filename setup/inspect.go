package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/local"
	"github.com/requorum/requorum/restore/ssh"
)

// This file decides which cluster the user means, and whether a server or the data on this machine names its members.

// Inspect finds the etcd servers on this machine and asks their cluster, or the one that the flags name, for its
// members. Then it inspects the machines of the other members. If no etcd serves here, its data names them.
func Inspect(ctx context.Context, s *cluster.Session, f config.Flags, search Search) (*FoundCluster, error) {
	found, err := inspect(ctx, f, newInspectOptions(s, f.Cluster, search))
	if errors.As(err, new(ChoiceError)) {
		return nil, message.Usage("%w", err)
	}
	return found, err
}

// inspectOptions are how [Inspect] reaches etcd and the hosts.
type inspectOptions struct {
	Search
	user     string // tried before root on other machines
	sudoUser string // who has started this process with sudo, or ""

	dial func(*config.Config) (*etcd.Client, error) // to the only cluster of a configuration
	// openHosts returns the hosts with the SSH settings of a configuration. Earlier ones are no longer used.
	openHosts func(*config.Config) (*ssh.Hosts, error)
	// announce, if set, gets the members on other machines with their addresses, before the first login.
	announce func(hosts []string)
}

func newInspectOptions(s *cluster.Session, name string, search Search) inspectOptions {
	o := inspectOptions{Search: search, user: cluster.Username(), sudoUser: process.SudoUser()}
	o.dial = func(cfg *config.Config) (*etcd.Client, error) {
		c, err := s.Open(cfg, name)
		if err != nil {
			return nil, err
		}
		return c.Dial()
	}
	o.openHosts = func(cfg *config.Config) (*ssh.Hosts, error) {
		s.LogOut()
		login := s.SSHOptions(cfg)
		if login.LocalUser == "" {
			login.Caller = "" // the search tries the logins itself, because it must record whose keys work
		}
		err := s.PrepareHostsWith(cfg, login, s.Operator.Progress())
		return s.SSH, err
	}
	o.announce = func(hosts []string) {
		s.Operator.Note("logging in by SSH on: %s", message.SafeLine(strings.Join(hosts, ", ")))
	}
	return o
}

func inspect(ctx context.Context, f config.Flags, o inspectOptions) (*FoundCluster, error) {
	here, err := findLocalServers(ctx, local.Servers)
	if err != nil {
		return nil, err
	}

	managed := here.findDistribution(f, o.DataDir)
	if managed != nil {
		return inspectDistribution(ctx, f, managed, o)
	}

	if len(f.Endpoints) == 0 && o.DataDir == "" {
		f = chooseByKubernetes(ctx, f, here, o)
	}
	t, isFound := here.findTarget(f, o.DataDir)
	if !isFound {
		return inspectDead(ctx, f, o)
	}

	f.Endpoints = t.endpoints
	return inspectTarget(ctx, f, here, t, o)
}

// A target is where a cluster is asked for its members.
type target struct {
	chosenBy   selector
	endpoints  []string
	containers []string // that the endpoints lead to
}

// A selector is what has chosen a target.
type selector string

const (
	byEndpoints selector = "endpoints" // those of the flags, or those that Kubernetes uses
	byDataDir   selector = "data-dir"  // the running server that has --data-dir
	byDefault   selector = "default"   // nothing was named, so it is the first server that runs on this machine
)

// findTarget returns the endpoints of the flags, or else those of a server that runs on this machine. Unless dataDir is
// empty, the server must have this data dir.
func (h hostServers) findTarget(f config.Flags, dataDir string) (t target, isFound bool) {
	if len(f.Endpoints) > 0 {
		t = target{chosenBy: byEndpoints, endpoints: f.Endpoints}
		if f.StatefulSet == nil {
			t.containers, t.endpoints = h.findContainers(f.Endpoints)
		}
		return t, true
	}

	chosenBy := byDefault
	if dataDir != "" {
		chosenBy = byDataDir
	}
	for _, s := range h.servers {
		if chosenBy == byDefault || disk.IsSameFile(s.Flags.DataDir, dataDir) {
			return target{chosenBy: chosenBy, endpoints: h.endpointsOf(s), containers: containerOfServer(s)}, true
		}
	}
	return target{}, false
}

// inspectTarget asks the target for its members, and continues as decideInspection says.
func inspectTarget(ctx context.Context, f config.Flags, here hostServers, t target, o inspectOptions,
) (*FoundCluster, error) {
	err := here.refuseClosed(t.containers)
	if err != nil {
		return nil, err
	}

	near := here.around(t.containers)
	found, cfg, err := connect(ctx, f, near, t.containers, o)
	facts := inspectionFacts{
		chosenBy:        t.chosenBy,
		inOutage:        o.InOutage,
		isStatefulSet:   f.StatefulSet != nil,
		hasRemoteEngine: len(t.containers) > 0 && here.containers[t.containers[0]].Engine.Elsewhere != "",
		failure:         err,
	}
	if err == nil && !facts.isStatefulSet {
		for i := range found.members {
			near.assign(&found.members[i])
		}
		facts.hasContainerCertificates = hasContainerCertificates(found.reached)
		facts.otherServers = here.unassigned(found.members)
	}

	switch decideInspection(facts) {
	case reportFailure:
		return nil, facts.failure

	case readData:
		return inspectDead(ctx, f, o)

	case readDataOfEndpoints:
		return inspectDeadAt(ctx, f, o, facts.failure)

	case useMemberList:
		return found, nil

	case askForCertificates:
		return nil, ChoiceError("etcd's certificates are in its container, and have other paths on this machine: name " +
			"them with --ca, --cert and --key")

	case askForEndpoints:
		return nil, ChoiceError(fmt.Sprintf(
			"several etcd clusters run on this machine: name one with --endpoints %s or --endpoints %s",
			message.QuoteCommand(here.endpointOf(here.servers[0])),
			message.QuoteCommand(here.endpointOf(facts.otherServers[0]))))

	default: // visitMembers
		return inspectRemainingMembers(ctx, found, cfg, t, o)
	}
}

// hasContainerCertificates reports whether a TLS file is read through /proc. Such a path ends with the server's
// process, so a configuration cannot keep it.
func hasContainerCertificates(f config.Flags) bool {
	isInProc := func(file config.File) bool { return strings.HasPrefix(string(file), "/proc/") }
	return slices.ContainsFunc([]config.File{f.TLS.CA, f.TLS.Cert, f.TLS.Key}, isInProc)
}

// inspectionFacts are what is known after a target was asked for its members.
type inspectionFacts struct {
	chosenBy        selector
	inOutage        bool // the caller expects a cluster that does not serve; see [Search.InOutage]
	isStatefulSet   bool
	hasRemoteEngine bool  // the target is a container of a Docker engine elsewhere, so its data is not on this machine
	failure         error // nil if the cluster has answered

	// These are known only if a cluster has answered that is no StatefulSet.
	hasContainerCertificates bool
	otherServers             []local.Server // run on this machine, and are none of the members
}

// An inspection is how [Inspect] continues after it has asked a target.
type inspection string

const (
	reportFailure       inspection = "report-failure"         // return the error of the request
	readData            inspection = "read-data"              // take the members from a data dir on this machine
	readDataOfEndpoints inspection = "read-data-of-endpoints" // the same, but the endpoints choose the data dir
	useMemberList       inspection = "use-member-list"        // the answer is enough, because pods need no login
	askForCertificates  inspection = "ask-for-certificates"   // refuse until the user names the TLS files
	askForEndpoints     inspection = "ask-for-endpoints"      // refuse until the user names one of several clusters
	visitMembers        inspection = "visit-members"          // find out how each member runs
)

// decideInspection returns the first way to continue that applies.
func decideInspection(f inspectionFacts) inspection {
	isAmbiguous := f.chosenBy == byDefault && len(f.otherServers) > 0
	switch {
	case f.failure != nil:
		return decideAfterFailure(f)
	case f.isStatefulSet:
		return useMemberList
	case f.hasContainerCertificates:
		return askForCertificates
	case isAmbiguous:
		return askForEndpoints
	default:
		return visitMembers
	}
}

// decideAfterFailure returns whether the data on this machine replaces the answer of the cluster.
func decideAfterFailure(f inspectionFacts) inspection {
	isDown := errors.Is(f.failure, etcd.ErrUnreachable) || errors.Is(f.failure, etcd.ErrNoLeader)
	if !isDown || f.hasRemoteEngine {
		return reportFailure
	}

	// Unless an outage is expected, the user should first correct the endpoints or name other certificates.
	otherFlagsMayHelp := f.chosenBy == byEndpoints || errors.Is(f.failure, etcd.ErrTLS)
	if otherFlagsMayHelp && !f.inOutage {
		return reportFailure
	}

	if f.chosenBy == byEndpoints {
		return readDataOfEndpoints
	}
	return readData
}

// inspectRemainingMembers adds how the members run that are stopped on this machine, or are on other machines.
func inspectRemainingMembers(ctx context.Context, found *FoundCluster, cfg *config.Config, t target, o inspectOptions) (
	*FoundCluster, error,
) {
	err := found.assignStopped(ctx, t.containers)
	if err != nil {
		return nil, err
	}

	// In an outage, the user may mean a stopped cluster on this machine, and not the cluster that has answered.
	if o.InOutage && t.chosenBy == byDefault {
		err = found.refuseBesideStopped(ctx)
		if err != nil {
			return nil, err
		}
	}

	return found, found.inspectOthers(ctx, cfg, o)
}
