package local

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// longestStart is how long etcd may take to read its data.
const longestStart = 5 * time.Minute

// inspectPeers returns how the member's etcd reaches the other voters, or nil unless it runs.
func (d *memberDirs) inspectPeers(ctx context.Context, use placeUse) *etcd.PeerView {
	if len(use.processes) == 0 {
		return nil
	}
	view := d.readStoredPeers()
	sharesMachine := !d.member.ServiceProperties().SharesOnlyVolume

	// A connection from here shows nothing about an etcd with a network of its own. Only its log does.
	sharesNetwork := sharesMachine && !use.hasOwnPorts
	var dialing sync.WaitGroup
	if sharesNetwork {
		for i := range view.Links {
			link := &view.Links[i]
			dialing.Go(func() { link.IsOpen, link.Failure = etcd.DialPeer(ctx, link.URLs) })
		}
	}

	flags, user, err := d.findListeners(ctx, use.processes)
	if err == nil {
		view.Listen = d.findListenPeer(ctx, use, flags)
		view.IsListening, view.IsSilent = d.probeOwnPort(ctx, flags, user)
	}
	dialing.Wait()

	// The kernel also knows a port that a firewall hides, and one whose queue a suspended process has let run full.
	isPeerPort := func(port hostapi.Port) bool { return port.URL == d.member.PeerURL }
	view.IsListening = view.IsListening || slices.ContainsFunc(use.ports, isPeerPort)
	for _, process := range use.processes {
		if sharesMachine && machine.IsEtcd(process.Command) {
			isSuspended := machine.IsSuspended(process.PID)
			view.IsSilent = view.IsSilent || isSuspended
			view.IsPastStart = isSuspended || machine.ProcessAge(process.PID) > longestStart
		}
	}

	if service, keepsOutput := d.service().(loggingService); keepsOutput {
		view.AddLog(service.presentOutput(ctx))
	}
	if err == nil {
		for _, path := range flags.LogFiles {
			view.AddLog(readLogFile(user, path).Output)
		}
	}
	return view
}

// findListenPeer returns etcd's own --listen-peer-urls, or nil if they are unknown. reached is from findListeners.
func (d *memberDirs) findListenPeer(ctx context.Context, use placeUse, reached *hostapi.Flags) []string {
	if !d.member.ServiceProperties().HasDockerNetwork {
		return reached.ListenPeer
	}

	// The URLs at which a container is reached have the scheme of the configuration, which can be wrong.
	inside, _ := d.readProcessFlags(ctx, use.processes)
	if inside == nil {
		inside = d.service().forecast(ctx).Flags
	}
	if inside == nil {
		return nil
	}
	return inside.ListenPeer
}

// readStoredPeers returns a view with the URLs in the member's database, if that can be read.
func (d *memberDirs) readStoredPeers() *etcd.PeerView {
	view := &etcd.PeerView{URL: d.member.PeerURL}
	if d.checkDB(d.unitDir()) != nil {
		return view
	}

	voters, _ := readMembers(d.dbPath(d.unitDir()))
	for _, voter := range voters {
		if voter.Name == d.member.Name {
			view.Stored = voter.PeerURLs
		} else {
			view.Links = append(view.Links, etcd.PeerLink{Name: voter.Name, ID: voter.ID, URLs: voter.PeerURLs})
		}
	}
	return view
}

// probeOwnPort reports whether the member's peer port accepts a connection, and then leaves a request unanswered.
func (d *memberDirs) probeOwnPort(ctx context.Context, flags *hostapi.Flags,
	user machine.Account) (isOpen, isSilent bool) {
	urls := d.localPeerURLs(flags)
	if len(urls) == 0 {
		return false, false
	}
	isOpen, _ = etcd.DialPeer(ctx, urls[:1])
	if !isOpen {
		return false, false
	}

	ctx, cancel := context.WithTimeout(ctx, etcd.PeerTimeout)
	defer cancel()
	return true, os.IsTimeout(askAsPeer(ctx, urls[0], flags, user))
}

// askAsPeer returns nil if the member's own peer URL gives any answer. It presents etcd's certificate for peers,
// because etcd rejects any other one before it serves.
func askAsPeer(ctx context.Context, u string, flags *hostapi.Flags, user machine.Account) error {
	peerPair := flags.KeyPairs[max(0, len(flags.KeyPairs)-1):] // it is listed last
	response, err := get(ctx, u+"/version", clientConfigs(u, user, peerPair)[0])
	if err == nil {
		_ = response.Body.Close() // that there is one is the answer
	}
	return err
}
