package etcd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// ErrNotProvenEqual means that the members may have different data.
var ErrNotProvenEqual = errors.New("it is not proven that all members have the same data")

// DisarmCorrupt ends the CORRUPT alarms if all voters serve at the endpoints, and have one revision and one hash.
// Otherwise the error is [ErrNotProvenEqual]. Under the alarm no client writes, so the hashes harm no one.
func (c *Client) DisarmCorrupt(ctx context.Context) error {
	if err := c.proveEqual(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrNotProvenEqual, err)
	}
	return c.disarm(ctx, pb.AlarmType_CORRUPT)
}

func (c *Client) proveEqual(ctx context.Context) error {
	all, err := c.Status(ctx)
	if err != nil {
		return err
	}
	_, members, err := c.CurrentMembers(ctx)
	if err != nil {
		return err
	}
	serving := c.Serving(ctx, all)
	for _, m := range members {
		if !m.IsLearner && !slices.ContainsFunc(serving, func(s MemberStatus) bool { return s.MemberID == m.ID }) {
			return fmt.Errorf("%s does not serve, or is not among the endpoints", cmp.Or(m.Name, HexID(m.ID)))
		}
	}
	if len(serving) < 2 {
		return errors.New("there is no second member to compare with")
	}
	var first Hash
	for i, s := range serving {
		hash, err := c.ComputeHash(ctx, s, s.Revision)
		if err != nil {
			return err
		}
		if i == 0 {
			first = hash
		} else if found, why := first.Compare(hash); found != Equal {
			return fmt.Errorf("the hashes of %s and %s: %s", serving[0].Label(), s.Label(), why)
		}
	}
	return nil
}
