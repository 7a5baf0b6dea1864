package drills

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/requorum/requorum/internal/etcd"
)

// keysPerRequest is the most keys that a drill asks its own servers for at once.
const keysPerRequest = 2000

// client is a client of a cluster in a drill. Clients with the same seed return equal sums for equal values.
type client struct {
	*clientv3.Client
	options etcd.Options
	seed    maphash.Seed
}

var _ Etcd = client{}

// dial connects to a cluster.
func dial(ctx context.Context, o etcd.Options, seed maphash.Seed) (client, error) {
	config := clientv3.Config{
		Context: ctx, DialTimeout: dialTimeout, TLS: o.TLS,
		Username: o.Username, Password: o.Password, Logger: zap.NewNop(),
	}
	for _, endpoint := range o.Endpoints {
		config.Endpoints = append(config.Endpoints, o.HTTPURL(endpoint))
	}
	if o.Dial != nil {
		config.DialOptions = []grpc.DialOption{grpc.WithContextDialer(o.Dial)}
	}
	if o.Username != "" {
		// Other members can reject a new token until they have applied the login, and the client logs in before each
		// stream. Without its service config, it stays with one member instead of taking turns.
		config.DialOptions = append(config.DialOptions, grpc.WithDisableServiceConfig())
	}
	c, err := clientv3.New(config)
	if err != nil {
		return client{}, fmt.Errorf("connect to %s: %w", strings.Join(o.Endpoints, ", "), err)
	}
	return client{c, o, seed}, nil
}

// Register implements [drills.Registrar].
func (c client) Register(
	ctx context.Context, key, owner string, ttl time.Duration,
) (lease int64, taken bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	granted, err := c.Grant(ctx, int64(ttl.Seconds()))
	if err != nil {
		return 0, false, fmt.Errorf("grant a lease: %w", err)
	}
	result, err := c.Txn(ctx).
		If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
		Then(clientv3.OpPut(key, owner, clientv3.WithLease(granted.ID))).
		Commit()
	if err == nil && result.Succeeded {
		return int64(granted.ID), false, nil
	}
	revokeErr := c.Revoke(ctx, int64(granted.ID))
	if err != nil {
		return 0, false, errors.Join(fmt.Errorf("register %s: %w", key, err), revokeErr)
	}
	return 0, true, revokeErr
}

// KeepAlive implements [drills.Registrar].
func (c client) KeepAlive(ctx context.Context, lease int64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := c.KeepAliveOnce(ctx, clientv3.LeaseID(lease))
	return err
}

// Revoke implements [drills.Registrar].
func (c client) Revoke(ctx context.Context, lease int64) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := c.Lease.Revoke(ctx, clientv3.LeaseID(lease))
	return err
}

// Keys implements [drills.Contents].
func (c client) Keys(ctx context.Context, revision int64) iter.Seq2[Key, error] {
	return func(yield func(Key, error) bool) {
		fail := func(err error) { yield(Key{}, fmt.Errorf("keys at revision %d: %w", revision, err)) }
		o := c.options
		o.DialTimeout = callTimeout
		scanner, err := etcd.Dial(o)
		if err != nil {
			fail(err)
			return
		}
		defer scanner.Close()
		_, all, err := scanner.ScanWith(ctx, "", "", etcd.ScanOptions{Revision: revision, MaxKeys: keysPerRequest})
		if err != nil {
			fail(err)
			return
		}
		for kv, err := range all {
			if err != nil {
				fail(err)
				return
			}
			key := Key{
				Name: string(kv.Key), Create: kv.CreateRevision, Mod: kv.ModRevision, Version: kv.Version,
				Leased: kv.Lease, Sum: maphash.Bytes(c.seed, kv.Value),
			}
			if !yield(key, nil) {
				return
			}
		}
	}
}

// Leases implements [drills.Contents].
func (c client) Leases(ctx context.Context) ([]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := c.Lease.Leases(ctx)
	if err != nil {
		return nil, fmt.Errorf("leases: %w", err)
	}
	var ids []int64
	for _, l := range response.Leases {
		ids = append(ids, int64(l.ID))
	}
	slices.Sort(ids)
	return ids, nil
}

// Access implements [drills.Contents].
func (c client) Access(ctx context.Context) (Access, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a := Access{Users: map[string]string{}, Roles: map[string]string{}}
	switch _, err := c.Authenticate(ctx, "", ""); { // etcd 3.4 has no AuthStatus
	case errors.Is(err, rpctypes.ErrAuthFailed):
		a.Enabled = true
	case !errors.Is(err, rpctypes.ErrAuthNotEnabled):
		return a, fmt.Errorf("ask whether authentication is on: %w", err)
	}
	users, err := c.UserList(ctx)
	if err != nil {
		return a, err
	}
	for _, name := range users.Users {
		u, err := c.UserGet(ctx, name)
		if err != nil {
			return a, fmt.Errorf("user %s: %w", name, err)
		}
		slices.Sort(u.Roles)
		a.Users[name] = strings.Join(u.Roles, ", ")
	}
	roles, err := c.RoleList(ctx)
	if err != nil {
		return a, err
	}
	for _, name := range roles.Roles {
		if name == "root" { // has all permissions, which the versions of etcd describe differently
			a.Roles[name] = "everything"
			continue
		}
		r, err := c.RoleGet(ctx, name)
		if err != nil {
			return a, fmt.Errorf("role %s: %w", name, err)
		}
		var grants []string
		for _, p := range r.Perm {
			grants = append(grants, fmt.Sprintf("%s of %q to %q", authpb.Permission_Type(p.PermType),
				p.Key, p.RangeEnd))
		}
		slices.Sort(grants)
		a.Roles[name] = strings.Join(grants, ", ")
	}
	return a, nil
}

// count returns the number of keys and the current revision.
func (c client) count(ctx context.Context) (keys, revision int64, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := c.Get(ctx, "\x00", clientv3.WithFromKey(), clientv3.WithCountOnly())
	if err != nil {
		return 0, 0, err
	}
	return response.Count, response.Header.Revision, nil
}
