package local

import (
	"errors"
	"os/exec"
	"slices"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// A wrong scheme in the configuration must not look like a switch of etcd to TLS, for which a restore is offered.
func TestListenPeerOfContainerIsEtcdsOwn(t *testing.T) {
	const own, configured = "http://0.0.0.0:2380", "https://127.0.0.1:2380"
	t.Setenv("ETCD_NAME", "a")
	t.Setenv("ETCD_LISTEN_PEER_URLS", own)

	// The echo shows that the process has its environment.
	etcd := exec.Command("sh", "-c", "cat; true")
	etcd.Args[0] = "etcd"
	input, inErr := etcd.StdinPipe()
	output, outErr := etcd.StdoutPipe()
	if err := errors.Join(inErr, outErr, etcd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = input.Close(), etcd.Wait() })
	_, inErr = input.Write([]byte{0})
	_, outErr = output.Read([]byte{0})
	if err := errors.Join(inErr, outErr); err != nil {
		t.Fatal(err)
	}

	p := &memberDirs{member: hostapi.Member{PeerURL: configured, Service: hostapi.Service{Docker: "etcd"}}}
	use := placeUse{processes: []hostapi.Process{{PID: etcd.Process.Pid}}}
	got := p.findListenPeer(t.Context(), use, &hostapi.Flags{ListenPeer: []string{configured}})
	if !slices.Equal(got, []string{own}) {
		t.Errorf("etcd listens at %v, want %s", got, own)
	}
}
