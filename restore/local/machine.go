package local

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/restore"
)

// refuseOtherMachine returns an error if a member without a host is on another machine, as when a configuration was
// copied. A missing address alone does not show that, because it may be translated to this machine.
func (p *memberDirs) refuseOtherMachine(ctx context.Context, cluster []restore.Member) error {
	isRemote := func(m restore.Member) bool { return m.Host != "" && m.Host != restore.HostLocal }
	peer, err := url.Parse(p.member.PeerURL)
	if len(cluster) < 2 || err != nil {
		return nil
	}
	if all := lookUp(ctx, peer.Hostname()); len(all) == 0 || len(ownAddresses(all)) > 0 {
		return nil
	}
	wrong := fmt.Errorf("%s has no host, but its address %s is not on this machine: give it the line "+
		"\"host: ssh://root@%[2]s\" in the configuration", p.member.Name, strings.TrimSuffix(peer.Host, ":"+peer.Port()))
	for _, m := range cluster {
		if own, _, _ := hostPort(ctx, m.PeerURL); len(own) > 0 && m.Name == p.member.Name {
			return nil // its address has changed since the run was planned
		} else if len(own) > 0 {
			return fmt.Errorf("%w; this is the machine of %s", wrong, m.Name)
		}
	}
	_, data := os.Lstat(p.data)
	_, state := os.Lstat(p.state)
	if isMissing(data) && isMissing(state) && slices.ContainsFunc(cluster, isRemote) {
		return fmt.Errorf("%w; if this is its machine, create its data dir %s for etcd's user", wrong, p.data)
	}
	return nil
}
