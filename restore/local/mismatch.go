package local

import (
	"errors"
	"io/fs"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// defaultPeerURL is what etcd advertises without a flag. After a restore by etcdutl without one, the cluster lists it
// whatever flags etcd has.
const defaultPeerURL = "http://localhost:2380"

// flagsProblem returns a problem with the settings f, whose text says where they come from.
func flagsProblem(f *hostapi.Flags, format string, args ...any) hostapi.Problem {
	p := problem(hostapi.FlagsCheck, format, args...)
	p.Origin = f.From
	return p
}

// compareFlags returns the differences between the running etcd and the one that would be started: the restore builds
// the data dir for the latter.
func compareFlags(runs, would *hostapi.Flags) (found []hostapi.Problem) {
	for _, f := range []struct{ what, runs, would string }{
		{"name", runs.Name, would.Name}, {"data dir", runs.DataDir, would.DataDir},
		{"WAL dir", machine.WALDirOf(would.DataDir, runs.WALDir), machine.WALDirOf(would.DataDir, would.WALDir)},
	} {
		if f.runs != f.would && f.runs != "" && f.would != "" && runs.Complete {
			found = append(found, flagsProblem(would, "%s has %s %s, but %s would start it with %s: see which is right, "+
				"and let both be the same", runs.From, f.what, f.runs, would.From, f.would))
		}
	}
	if runs.Complete && (runs.QuotaBytes != would.QuotaBytes || len(runs.TLSFiles) != len(would.TLSFiles)) {
		found = append(found, hostapi.Problem{Check: hostapi.ServiceCheck, Warn: true,
			Detail: runs.From + " has another quota or other TLS files than " + would.From + " would give it"})
	}
	return found
}

// compareWithMember returns the differences between the configuration and the settings that the member's etcd has, or
// would have. ports are those of the member's URLs that are in use.
func (d *memberDirs) compareWithMember(f *hostapi.Flags, ports []hostapi.Port) (found []hostapi.Problem) {
	m := d.member
	differ := func(what, configured, actual string) {
		found = append(found, flagsProblem(f, "%s is %s in the configuration, %s by %s", what, configured, actual, f.From))
	}
	if f.Name != "" && f.Name != m.Name {
		differ("name", m.Name, f.Name)
	}
	if dir := filepath.Clean(f.DataDir); f.DataDir != "" && dir != filepath.Clean(m.DataDir) && dir != d.data {
		differ("data dir", m.DataDir, f.DataDir)
	}
	have, want := machine.WALDirOf(m.DataDir, f.WALDir), machine.WALDirOf(m.DataDir, m.WALDir)
	if (f.WALDir != "" || f.Complete) && have != want {
		differ("wal dir", want, have)
	}
	if f.ForceNewCluster {
		found = append(found, flagsProblem(f, "--force-new-cluster is set by %s: the member would leave the others "+
			"behind at its start; remove it", f.From))
	}
	advertised := slices.Concat(f.AdvertisePeer, f.AdvertiseClient, []string{defaultPeerURL})
	urls := map[string][]string{m.PeerURL: f.ListenPeer, m.ClientURL: f.ListenClient}
	if d.member.ServiceProperties().HasDockerNetwork { // it can be published at any port
		delete(urls, m.ClientURL)
	}
	for configured, listens := range urls {
		isServed := slices.ContainsFunc(ports, func(port hostapi.Port) bool { return port.URL == configured })
		switch {
		case len(listens) == 0, slices.ContainsFunc(listens, func(u string) bool { return samePort(u, configured) }):
		case !slices.Contains(advertised, configured):
			differ("a URL", configured, strings.Join(listens, ","))
		case isServed && configured != defaultPeerURL:
			found = append(found, problem(hostapi.FlagsCheck, "another program serves %s, so its port cannot show that etcd is "+
				"stopped: if that program forwards to etcd, let etcd advertise the port of %s instead", configured, listens[0]))
		}
	}
	return found
}

// samePort compares scheme and port. The address often differs: a member listens on another one than it advertises.
func samePort(a, b string) bool {
	ua, err := url.Parse(a)
	ub, errb := url.Parse(b)
	return err == nil && errb == nil && ua.Port() == ub.Port() && ua.Scheme == ub.Scheme
}

// checkConfigFile finds that the config file of a running etcd is gone, so that it could not be started again.
func checkConfigFile(as machine.Account, runs *hostapi.Flags) []hostapi.Problem {
	if !filepath.IsAbs(runs.File) {
		return nil
	}
	if _, err := as.ReadFile(filepath.Join(as.Root, runs.File)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return []hostapi.Problem{problem(hostapi.FlagsCheck,
		"the config file %s of the running etcd is gone, so it would not start "+
			"again: put it back; if its start no longer needs that file, restart etcd", runs.File)}
}
