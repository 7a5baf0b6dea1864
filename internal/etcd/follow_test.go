package etcd_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage/catalog"
)

// followTo waits until a new client uses exactly the endpoints in want, and returns it.
func followTo(t *testing.T, o etcd.Options, want ...string) (c *etcd.Client) {
	t.Helper()
	eventually(t, func() error {
		c = dial(t, o)
		c.Follow(t.Context())
		if got := c.Endpoints(); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			return fmt.Errorf("the endpoints are %q, want %q", got, want)
		}
		return nil
	})
	return c
}

// Each version must tell its ids to a client that has not logged in.
func TestFollowWithAuthentication(t *testing.T) {
	t.Parallel()
	for _, version := range etcdtest.UsualVersions() {
		t.Run(version, func(t *testing.T) {
			servers := etcdtest.StartCluster(t, etcdtest.Options{Version: version, Members: 2})
			servers.EnableAuth(t, "secret")
			typed := servers.Leader(t).ClientURL
			c := followTo(t, etcd.Options{Endpoints: []string{typed}, Username: "root", Password: "secret"},
				servers.Endpoints()...)
			eventually(t, func() error {
				all, _ := c.Status(t.Context())
				if usable, rejected := etcd.Choose(all); len(usable) != 2 || usable[0].Endpoint != typed {
					return fmt.Errorf("usable %+v, rejected %+v; want both, and the typed leader first", usable, rejected)
				}
				return nil
			})
		})
	}
}

func TestFollow(t *testing.T) {
	t.Parallel()
	servers := etcdtest.StartCluster(t, etcdtest.Options{})
	typed, second, third := servers.Members[0], servers.Members[1], servers.Members[2]
	o := etcd.Options{Endpoints: []string{typed.ClientURL}, Memory: etcd.Memory{SpoolDir: t.TempDir()}}
	manifest := catalog.Manifest{ClusterID: etcd.HexID(typed.Status(t).Header.ClusterId)}
	for _, m := range servers.Members {
		manifest.Members = append(manifest.Members,
			catalog.Member{ID: etcd.HexID(m.ID(t)), ClientURLs: []string{m.ClientURL}})
	}

	// A URL that drops packets costs a fraction of the timeout.
	dropping := o
	var waited time.Duration
	dropping.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
		if addr != third.Addr() {
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
		if deadline, _ := ctx.Deadline(); waited == 0 {
			waited = time.Until(deadline)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	followTo(t, dropping, typed.ClientURL, second.ClientURL)
	if waited > 500*time.Millisecond {
		t.Errorf("an unreachable URL is waited for %v", waited)
	}

	typed.Kill(t)
	second.WaitHealthy(t)
	followTo(t, o, servers.Endpoints()...)

	// Another machine has only the manifest.
	o.Memory = etcd.Memory{NewestBackup: func(context.Context) (catalog.Manifest, error) { return manifest, nil }}
	followTo(t, o, typed.ClientURL)
	manifest.Signed = true
	followTo(t, o, servers.Endpoints()...)
	manifest.ClusterID = etcd.HexID(1)
	followTo(t, o, typed.ClientURL)
}

// The only typed member is replaced, and later the only remembered one.
func TestFollowReplacedMembers(t *testing.T) {
	t.Parallel()
	need.Tier(t, need.Nightly) // etcd makes each change of its members wait for 5 s
	servers := etcdtest.StartCluster(t, etcdtest.Options{Members: 2})
	typed, second := servers.Members[0], servers.Members[1]
	remove := func(old, by *etcdtest.Member) {
		id, client := old.ID(t), dial(t, etcd.Options{Endpoints: []string{by.ClientURL}})
		eventually(t, func() error { return client.RemoveMember(t.Context(), id) })
		old.Kill(t)
		by.WaitHealthy(t)
	}
	o := etcd.Options{Endpoints: []string{typed.ClientURL}, Memory: etcd.Memory{SpoolDir: t.TempDir()}}
	followTo(t, o, servers.Endpoints()...)
	remove(typed, second)
	followTo(t, o, second.ClientURL)

	servers.Members = servers.Members[1:]
	third := servers.AddMember(t)
	remove(second, third)
	o.Memory.NewestBackup = func(context.Context) (catalog.Manifest, error) {
		return catalog.Manifest{Signed: true, ClusterID: etcd.HexID(third.Status(t).Header.ClusterId),
			Members: []catalog.Member{{ID: etcd.HexID(third.ID(t)), ClientURLs: []string{third.ClientURL}}}}, nil
	}
	followTo(t, o, third.ClientURL)
}
