package e2e

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// startAtFirst starts a command by flags whose only endpoint is the first member.
func (s *site) startAtFirst(args ...string) *command.Command {
	return s.start(slices.Concat(args, []string{"--store", "bk", "--endpoints", s.Members[0].ClientURL,
		"--spool-dir", s.spool, "--allow-tmpfs-spool"})...)
}

// The only typed member fails. Backups and captured changes continue from the other two.
func TestTypedMemberFails(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{plain: true})
	typed := s.Members[0]
	s.put(1, 3)
	s.startAtFirst("backup", "prod").Wait(t).Exits(t, command.ExitOK)
	serve := s.startAtFirst("serve", "prod", "--listen", "127.0.0.1:0")
	serve.WaitStderr(t, "saving every change")
	var first, second taken
	s.startAtFirst("backup", "prod", "-o", "json").Wait(t).Exits(t, command.ExitOK).Decode(t, &first)
	if first.Member.Name != typed.Name || len(first.Warnings) > 0 {
		t.Errorf("taken from %s with warnings %q, want the typed member and none", first.Member.Name, first.Warnings)
	}
	s.startAtFirst("check").Wait(t).Exits(t, command.ExitOK, "3 of 3")

	typed.Kill(t)
	s.Members[1].WaitHealthy(t)
	client := s.Client(t, s.Endpoints()[1:]...)
	etcdtest.Put(t, client, "/app/later", "captured")
	until(t, "the change is stored", func() bool {
		r := s.run("get", "prod", "/app/later", "--store", "bk", "--spool-dir", s.spool, "--allow-tmpfs-spool")
		return r.Code == command.ExitOK && strings.Contains(r.Stdout, "captured")
	})
	serve.Signal(t, syscall.SIGTERM)
	serve.Wait(t).Exits(t, command.ExitOK)

	revision := etcdtest.Put(t, client, "/app/later", "backed up")
	s.startAtFirst("backup", "prod", "-o", "json").Wait(t).Exits(t, command.ExitOK).Decode(t, &second)
	if second.Revision != revision || second.Line != first.Line {
		t.Errorf("the backup has revision %d in line %s, want %d in %s", second.Revision, second.Line, revision, first.Line)
	}
	s.startAtFirst("check").Wait(t).Exits(t, checkWarning, "2 of 3")
}

// A stranger is another etcd, which counts the credentials that it gets.
type stranger struct {
	pb.UnimplementedAuthServer
	pb.UnimplementedWatchServer
	probes, credentials atomic.Int64
}

func startStranger(t *testing.T, addr string) *stranger {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	s, server := new(stranger), grpc.NewServer()
	pb.RegisterAuthServer(server, s)
	pb.RegisterWatchServer(server, s)
	go func() { _ = server.Serve(listener) }() // it ends with Stop
	t.Cleanup(server.Stop)
	return s
}

func (s *stranger) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	s.credentials.Add(1)
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

func (s *stranger) Watch(stream pb.Watch_WatchServer) error {
	s.probes.Add(1)
	s.credentials.Add(int64(len(metadata.ValueFromIncomingContext(stream.Context(), "token"))))
	return stream.Send(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: 1, MemberId: 1}, Created: true})
}

// Another etcd has taken over the URL of a member.
func TestPasswordGoesOnlyToMembers(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{plain: true})
	s.EnableAuth(t, "secret")
	run := func(verb string) command.Result { return s.startAtFirst(verb, "--user", "root:secret").Wait(t) }
	run("backup").Exits(t, command.ExitOK)
	run("check").Exits(t, command.ExitOK, "3 of 3")

	s.Members[2].Kill(t)
	other := startStranger(t, s.Members[2].Addr())
	s.Members[0].WaitHealthy(t)
	run("backup").Exits(t, command.ExitOK)
	run("check").Exits(t, checkWarning, "2 of 3")
	s.Kill(t)
	run("backup").Exits(t, command.ExitError)
	if other.probes.Load() == 0 {
		t.Error("the remembered URL was not probed")
	}

	// On another machine, only the manifest names the URL, and it has no signature.
	if err := os.RemoveAll(s.spool); err != nil {
		t.Fatal(err)
	}
	probes := other.probes.Load()
	var result struct{ Serving string }
	s.startAtFirst("check", "--user", "root:secret", "-o", "json").Wait(t).Decode(t, &result)
	if result.Serving != "unknown" || other.probes.Load() != probes {
		t.Errorf("serving is %q after %d more probes, want unknown and none", result.Serving, other.probes.Load()-probes)
	}
	if n := other.credentials.Load(); n > 0 {
		t.Errorf("another etcd has got credentials %d times", n)
	}
}
