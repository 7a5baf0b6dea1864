package systemctl

import (
	"context"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/hosts/procs"
)

// OwnerOf returns the user that a unit runs as, or nil if it is unknown. It asks the system, which may know users that
// are not in /etc/passwd.
func (c Client) OwnerOf(ctx context.Context, user, group string) *procs.Owner {
	var o procs.Owner
	var ok bool
	if user != "" && user != "root" {
		if o.UID, ok = c.lookup(ctx, "passwd", user, 2); !ok {
			return nil
		}
		if o.GID, ok = c.lookup(ctx, "passwd", user, 3); !ok && group == "" {
			return nil
		}
	}
	if group != "" {
		if o.GID, ok = c.lookup(ctx, "group", group, 2); !ok {
			return nil
		}
	}
	return &o
}

// lookup returns a number in the entry of a user or a group. A number without an entry is returned as it is.
func (c Client) lookup(ctx context.Context, database, name string, field int) (int, bool) {
	if out, err := c.runProgram(ctx, "getent", database, name); err == nil {
		if fields := strings.Split(strings.TrimSpace(out), ":"); len(fields) > field {
			n, err := strconv.Atoi(fields[field])
			return n, err == nil
		}
	}
	n, err := strconv.Atoi(name)
	return n, err == nil && field == 2
}
