//go:build linux

package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
)

// A member is asked on its own host, with nothing but what its process shows: whether it has a quorum, has none, or
// cannot tell.
func TestAsk(t *testing.T) {
	c := etcdtest.StartCluster(t, etcdtest.Options{TLS: true, PeerTLS: true})
	last := c.Members[2]
	commands := last.Commands(t)
	member := hostapi.Member{Name: last.Name, Host: "local", PeerURL: last.PeerURL,
		ClientURL: "https://nowhere.invalid:1",
		DataDir:   last.DataDir,
		Service:   hostapi.Service{Start: commands.Start, Stop: commands.Stop, Status: commands.Status}}
	until := func(when string, quorum decide.Quorum, detail string) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
			s, err := New(Options{}).Inspect(t.Context(), hostapi.InspectRequest{Member: member, Ask: true})
			if err != nil {
				t.Fatal(err)
			}
			if s.Answer != nil && s.Answer.Quorum == quorum && strings.Contains(s.Answer.Detail, detail) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: %+v, want %s: %s", when, s.Answer, quorum, detail)
			}
		}
	}
	until("while all serve", decide.QuorumYes, "serves")
	last.Pause(t)
	until("while it is stopped in the middle", decide.QuorumUnknown, "says nothing")
	last.Resume(t)
	c.Members[0].Kill(t)
	c.Members[1].Kill(t)
	until("alone", decide.QuorumNo, "without a leader")
	last.Kill(t)
	last.Start(t)
	until("alone since its start", decide.QuorumNo, "answers peers, and no clients")
	last.Kill(t)
	s, err := New(Options{}).Inspect(t.Context(), hostapi.InspectRequest{Member: member, Ask: true, Deep: true})
	if err != nil || s.Answer != nil || len(s.Listed) != 3 || s.Listed[0].ClientURLs == nil {
		t.Errorf("stopped: answer %+v, listed %+v, %v", s.Answer, s.Listed, err)
	}
}

// An etcd that has started without data, and waits for a silent peer, has no vote. One whose files were deleted while
// it ran may still have one.
func TestAskWithoutRaftLog(t *testing.T) {
	c := etcdtest.StartCluster(t, etcdtest.Options{})
	m := c.Members[2]
	m.Kill(t)
	m.Args = append(m.Args, "--initial-cluster-state=existing")
	m.Start(t)
	m.WaitHealthy(t)

	commands := m.Commands(t)
	member := hostapi.Member{Name: m.Name, Host: "local", PeerURL: m.PeerURL, ClientURL: m.ClientURL, DataDir: m.DataDir,
		Service: hostapi.Service{Start: commands.Start, Stop: commands.Stop, Status: commands.Status}}
	ask := func() hostapi.HostAnswer {
		s, err := New(Options{}).Inspect(t.Context(), hostapi.InspectRequest{Member: member, Ask: true})
		if err != nil || s.Answer == nil {
			t.Fatalf("%+v, %v", s, err)
		}
		return *s.Answer
	}

	// The directories stay, because etcd ends as soon as it misses one.
	files, _ := filepath.Glob(filepath.Join(m.DataDir, "member", "*", "*"))
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
	}
	if answer := ask(); answer.Quorum == decide.QuorumNo && !answer.Electing {
		t.Errorf("with a deleted log: %+v", answer)
	}

	m.Kill(t)
	m.Wipe(t)
	c.Members[0].Pause(t)
	c.Members[1].Pause(t)
	m.Start(t)
	db := filepath.Join(m.DataDir, "member", "snap", "db")
	for deadline := time.Now().Add(time.Minute); !dbfile.IsBlank(db); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("etcd has created no database")
		}
	}
	m.Pause(t) // or it gives up after 20 s
	if answer := ask(); answer.Quorum != decide.QuorumNo || answer.Electing {
		t.Errorf("started without data: %+v", answer)
	}
}
