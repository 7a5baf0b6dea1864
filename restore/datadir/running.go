package datadir

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// This file finds the members that run. It needs no login and no certificate, and sends none: a server that rejects the
// request runs as well.

// probeTime limits the wait for a connection, and again for the answer.
const probeTime = 2 * time.Second

// An address is a URL at which no etcd may run while data dirs are written.
type address struct {
	Member string `json:"member,omitempty"` // empty for an endpoint of the flags
	URL    string `json:"url"`
}

// addressesOf returns the distinct peer and client URLs of members. An etcd without a quorum answers only its peers,
// and a firewall may show only its client port.
func addressesOf(members []catalog.Member) (all []address) {
	for _, m := range members {
		for _, u := range slices.Concat(reachableClientURLs(m), m.PeerURLs) {
			if !slices.ContainsFunc(all, func(a address) bool { return a.URL == u }) {
				all = append(all, address{Member: m.Name, URL: u})
			}
		}
	}
	return all
}

// A probeResult is what was found at an address. If no server runs, it is unknown whether the member is stopped.
type probeResult struct {
	address
	runs      bool
	clusterID string // empty if the server has not shown it
}

// refuseRunning refuses if a server runs at one of the addresses. newID is the id of the cluster that is restored, or
// "" before it has one.
func refuseRunning(ctx context.Context, addresses []address, newID string) error {
	results := make([]probeResult, len(addresses))
	var probes sync.WaitGroup
	for i, a := range addresses {
		probes.Go(func() { results[i] = probe(ctx, a) })
	}
	probes.Wait()
	if err := context.Cause(ctx); err != nil {
		return err
	}

	return judgeProbes(results, newID)
}

// judgeProbes is the decision of refuseRunning.
func judgeProbes(results []probeResult, newID string) error {
	running := slices.DeleteFunc(slices.Clone(results), func(s probeResult) bool { return !s.runs })
	if len(running) == 0 {
		return nil
	}

	refusal := agents.Refusal{
		What: "etcd still answers at " + describeRunning(running),
		Risk: "it may have newer data than the backup, and beside it there would be two clusters",
	}
	stop := message.After("stop etcd on every member")
	if newID == "" {
		// The data dir of the call can be that of the running etcd.
		asCopy := message.Repeat(message.Flag{Name: "--data-dir", Value: "copy"}, message.Flag{Name: "--as", Value: "copy"})
		return refusal.Offering(stop.Losing("what was written after the restored state"),
			asCopy.OnlyIf("you want a copy, which no client uses"))
	}

	isOld := func(s probeResult) bool { return s.clusterID != "" && s.clusterID != newID }
	if slices.ContainsFunc(running, isOld) {
		return refusal.Offering(stop)
	}

	isNew := func(s probeResult) bool { return s.clusterID == newID }
	if slices.ContainsFunc(running, isNew) {
		refusal.What = "the cluster of this file already runs at " + describeRunning(running)
	}
	refusal.Risk = "if this member has run in the restored cluster, it would forget writes that it has acknowledged; " +
		"replace it with etcdctl member remove and member add then"
	return refusal.Offering(stop.OnlyIf("this member has never run on the data of this file"))
}

// describeRunning names one address of each member that runs.
func describeRunning(running []probeResult) string {
	var places, named []string
	for _, s := range running {
		switch {
		case s.Member == "" && len(named) == 0:
			places = append(places, s.URL)
		case s.Member != "" && !slices.Contains(named, s.Member):
			named = append(named, s.Member)
			places = append(places, fmt.Sprintf("%s (%s)", s.URL, s.Member))
		}
	}
	return strings.Join(places, ", ")
}

// probe finds out whether a server runs at an address.
func probe(ctx context.Context, a address) probeResult {
	found := probeResult{address: a}
	u, err := url.Parse(a.URL)
	if err != nil {
		return found
	}
	conn, err := (&net.Dialer{Timeout: probeTime}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return found
	}
	defer conn.Close()
	conn.SetDeadline(time.Now().Add(probeTime))

	counted := &countingConn{Conn: conn}
	status, header, err := askMembers(counted, u)

	// A proxy without a server behind it closes the connection, or reports that. An etcd that hangs keeps it open.
	isProxyAlone := status >= http.StatusBadGateway
	hangs := errors.Is(err, os.ErrDeadlineExceeded)
	found.runs = hangs || (counted.received > 0 && !isProxyAlone)

	if id, err := strconv.ParseUint(header.Get("X-Etcd-Cluster-ID"), 16, 64); err == nil {
		found.clusterID = etcd.HexID(id)
	}
	return found
}

// askMembers sends the request that a peer port answers with the id of its cluster.
func askMembers(conn net.Conn, u *url.URL) (status int, _ http.Header, _ error) {
	if u.Scheme == "https" {
		conn = tls.Client(conn, &tls.Config{ServerName: u.Hostname(), InsecureSkipVerify: true})
	}
	request := &http.Request{Method: http.MethodGet, URL: &url.URL{Host: u.Host, Path: "/members"}, Close: true}
	if err := request.Write(conn); err != nil {
		return 0, nil, err
	}

	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		return 0, nil, err
	}
	return response.StatusCode, response.Header, response.Body.Close()
}

// A countingConn counts the bytes that a server has sent, also those of a handshake that fails.
type countingConn struct {
	net.Conn
	received int
}

func (c *countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received += n
	return n, err
}
