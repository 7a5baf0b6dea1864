package local

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// askTimeout limits one question to an etcd on this machine.
const askTimeout = 4 * time.Second

// askQuorum asks the member's running etcd whether it has a quorum, at its listen addresses and with its own
// certificates, which only this host has. It returns nil if no etcd runs, unless a kubelet or Docker reports that.
func (d *memberDirs) askQuorum(ctx context.Context, use placeUse) *hostapi.HostAnswer {
	if use.ended != "" {
		return &hostapi.HostAnswer{Quorum: decide.QuorumNo, Electing: true, Detail: use.ended}
	}
	if len(use.processes) == 0 {
		return nil
	}

	flags, user, err := d.findListeners(ctx, use.processes)
	if err != nil {
		return &hostapi.HostAnswer{Quorum: decide.QuorumUnknown, Detail: err.Error()}
	}
	urls := localURLs(flags.ListenClient)
	if len(urls) == 0 {
		urls = localURLs([]string{d.member.ClientURL})
	}
	last := askAtEach(ctx, urls, user, flags.KeyPairs)
	if last != nil && last.Quorum != decide.QuorumUnknown {
		return last
	}
	if last != nil && last.Electing && d.answersPeers(ctx, flags) {
		// etcd serves peers as soon as it has read its data, and clients only once it has found a quorum.
		return &hostapi.HostAnswer{Quorum: decide.QuorumNo, Electing: true,
			Detail: "it has had no quorum since it was " +
				"started: it answers peers, and no clients"}
	}
	for _, u := range localURLs(flags.MetricsURLs) {
		if answer := askHealth(ctx, u); answer != nil {
			return answer
		}
	}
	if last == nil {
		return &hostapi.HostAnswer{Quorum: decide.QuorumUnknown, Detail: "the address that it listens on is unknown"}
	}
	return last
}

// askAtEach asks at all URLs of one etcd together, so that a silent etcd is waited for once. It returns the answer
// of the first URL that is conclusive, or else that of the last, or nil without URLs.
func askAtEach(ctx context.Context, urls []string, user machine.Account, pairs []hostapi.KeyPair) *hostapi.HostAnswer {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	answers := make([]chan *hostapi.HostAnswer, len(urls))
	for i, u := range urls {
		answers[i] = make(chan *hostapi.HostAnswer, 1)
		configs := clientConfigs(u, user, pairs)
		asking.Go(func() { answers[i] <- askAt(ctx, u, configs) })
	}
	var last *hostapi.HostAnswer
	for _, answer := range answers {
		if last = <-answer; last.Quorum != decide.QuorumUnknown {
			break
		}
	}
	return last
}

// askAt asks in each way until one is conclusive, or until it finds that nothing answers there yet.
func askAt(ctx context.Context, u string, configs []*tls.Config) (answer *hostapi.HostAnswer) {
	for _, config := range configs {
		if answer = askEtcd(ctx, u, config); answer.Quorum != decide.QuorumUnknown || answer.Electing {
			break
		}
	}
	return answer
}

// findListeners is [isolatedService.listeners] for every kind of service. Unknown settings are empty.
func (d *memberDirs) findListeners(ctx context.Context,
	running []hostapi.Process) (*hostapi.Flags, machine.Account, error) {
	if s, ok := d.service().(isolatedService); ok {
		return s.listeners(ctx, running)
	}
	flags, user := d.readProcessFlags(ctx, running)
	return cmp.Or(flags, &hostapi.Flags{}), user, nil
}

// localURLs returns the URLs as this machine reaches them.
func localURLs(urls []string) (reached []string) {
	for _, raw := range urls {
		u, err := url.Parse(strings.TrimSpace(raw))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" {
			continue
		}
		if ip := net.ParseIP(u.Hostname()); ip != nil && ip.IsUnspecified() {
			loopback := "127.0.0.1"
			if ip.To4() == nil {
				loopback = "::1"
			}
			u.Host = net.JoinHostPort(loopback, u.Port())
		}
		reached = append(reached, u.Scheme+"://"+u.Host)
	}
	return reached
}

// insecureTLS trusts any server. The address belongs to the member's own process, no secret is sent, and an expired
// certificate must not hide the answer.
func insecureTLS() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
}

// clientConfigs returns the ways to connect to a URL: with each certificate of etcd, and without one.
func clientConfigs(u string, user machine.Account, pairs []hostapi.KeyPair) (configs []*tls.Config) {
	if !strings.HasPrefix(u, "https:") {
		return []*tls.Config{nil}
	}
	for _, pair := range pairs {
		if cert, err := loadKeyPair(user, pair); err == nil {
			config := insecureTLS()
			config.Certificates = []tls.Certificate{cert}
			configs = append(configs, config)
		}
	}
	return append(configs, insecureTLS())
}

// loadKeyPair reads a certificate and its key with the rights of an account.
func loadKeyPair(user machine.Account, pair hostapi.KeyPair) (tls.Certificate, error) {
	cert, certErr := user.ReadFile(pair.Cert)
	key, keyErr := user.ReadFile(pair.Key)
	if err := errors.Join(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}

// askEtcd makes a read that needs a quorum. An etcd that rejects it for want of a password has a quorum, too.
func askEtcd(ctx context.Context, u string, config *tls.Config) *hostapi.HostAnswer {
	unknown := func(err error) *hostapi.HostAnswer {
		return &hostapi.HostAnswer{Quorum: decide.QuorumUnknown, Detail: err.Error(),
			Electing: errors.Is(err, etcd.ErrSilent) || etcd.AnswerOf(err) == etcd.AnswerNothingListens}
	}
	c, err := etcd.Dial(etcd.Options{Endpoints: []string{u}, TLS: config, DialTimeout: askTimeout})
	if err != nil {
		return unknown(err)
	}
	defer func() { _ = c.Close() }() // nothing was written through it
	statuses, err := c.Status(ctx)
	if err != nil {
		return unknown(err)
	}
	leaderless := &hostapi.HostAnswer{Quorum: decide.QuorumNo, Electing: true, Detail: "it runs without a leader"}
	switch status := statuses[0]; {
	case status.Err == nil && status.Leader == 0:
		return leaderless
	case status.Err != nil && !errors.Is(status.Err, etcd.ErrAuth):
		return unknown(status.Err)
	}
	read := c.Health(ctx)[0].Err
	switch etcd.AnswerOf(read) {
	case etcd.AnswerQuorum:
		return &hostapi.HostAnswer{Quorum: decide.QuorumYes, Detail: "it serves with a quorum"}
	case etcd.AnswerNoLeader:
		return leaderless
	}
	return unknown(read)
}

// localPeerURLs returns the URLs at which this machine reaches the member's peer port.
func (d *memberDirs) localPeerURLs(flags *hostapi.Flags) []string {
	if urls := localURLs(flags.ListenPeer); len(urls) > 0 {
		return urls
	}
	return localURLs([]string{d.member.PeerURL})
}

// answersPeers reports whether etcd answers at a peer URL, with any answer.
func (d *memberDirs) answersPeers(ctx context.Context, flags *hostapi.Flags) bool {
	for _, u := range d.localPeerURLs(flags) {
		response, err := get(ctx, u+"/version", insecureTLS())
		if err == nil {
			_ = response.Body.Close() // that there is one is the answer
			return true
		}
		if network.IsTLSAlert(err) { // it wants a certificate
			return true
		}
	}
	return false
}

// askHealth asks for /health, which etcd serves without a client certificate at its metrics URLs. It returns nil if the
// answer is not conclusive.
func askHealth(ctx context.Context, u string) *hostapi.HostAnswer {
	response, err := get(ctx, u+"/health", insecureTLS())
	if err != nil {
		return nil
	}
	defer response.Body.Close()
	var health struct {
		Health string `json:"health"`
		Reason string `json:"reason"`
	}
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(&health) != nil {
		return nil
	}
	switch {
	case health.Health == "true":
		return &hostapi.HostAnswer{Quorum: decide.QuorumYes, Detail: "it serves with a quorum, as " + u +
			"/health reports"}
	case strings.Contains(health.Reason, "NO LEADER"):
		return &hostapi.HostAnswer{Quorum: decide.QuorumNo, Electing: true,
			Detail: "it runs without a leader, as " + u +
				"/health reports"}
	}
	return nil
}

// get makes a request to an HTTP server on this machine.
func get(ctx context.Context, u string, config *tls.Config) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, u, nil)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: (&net.Dialer{}).DialContext, TLSClientConfig: config,
		DisableKeepAlives: true}
	return (&http.Client{Transport: transport, Timeout: askTimeout}).Do(request)
}

// readMembers returns the members in a member's database, or nil if it cannot be read. It takes no lock, because
// another command may be reading the file. If a running etcd writes to it meanwhile, it is read again.
func readMembers(db string) (voters, learners []hostapi.ListedMember) {
	members, err := dbfile.ReadMembers(db)
	for range 3 {
		if err == nil || isMissing(err) {
			break
		}
		members, err = dbfile.ReadMembers(db)
	}
	if err != nil {
		return nil, nil
	}
	for _, m := range members {
		listed := hostapi.ListedMember{ID: etcd.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs}
		if m.Learner {
			learners = append(learners, listed)
		} else {
			voters = append(voters, listed)
		}
	}
	return voters, learners
}
