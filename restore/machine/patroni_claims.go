package machine

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/process"
)

// FindPatroniNodes returns the nodes that run, and those that are configured in places. These are files or directories
// that only root can write. A node whose user root has not chosen has a Problem instead of settings.
func FindPatroniNodes(ctx context.Context, places []string) ([]agents.PatroniNode, error) {
	claims, err := findClaims(ctx, places)
	return judgeClaims(claims), err
}

// FindPatroniCA returns the file that confirms the REST certificate of a node of a scope, or "". places are as for
// [FindPatroniNodes].
func FindPatroniCA(ctx context.Context, places []string, scope string) string {
	claims, _ := findClaims(ctx, places) // without them, the authority is unknown
	for _, c := range claims {
		if !c.confirmed || c.user.Root != "" || idOf(c.node())[0] != scope { // a container has paths of its own
			continue
		}
		for _, file := range []string{c.Ctl.CA, c.REST.CA} {
			if filepath.IsAbs(file) && c.user.Confirms(file, c.REST.Cert) {
				return file
			}
		}
	}
	return ""
}

// findClaims returns the processes and the files that claim to be nodes.
func findClaims(ctx context.Context, places []string) ([]claim, error) {
	found, err := FindPrograms(func(argv []string) string {
		if _, ok := patroniArguments(argv); ok {
			return "is Patroni"
		}
		return ""
	})
	if err != nil {
		return nil, fmt.Errorf("look for Patroni: %w", err)
	}
	var claims []claim
	add := func(c claim) {
		dir := c.PostgreSQL.DataDir
		if !c.isComplete() {
			return
		}
		if c.user.UID == 0 { // PostgreSQL never runs as root
			c.user = Account{Owner: FindKeeper(dir).Owner, Root: c.user.Root}
		}
		// A child process has the arguments of its parent.
		if i := slices.IndexFunc(claims, func(other claim) bool {
			return other.PostgreSQL.DataDir == dir && other.user.UID == c.user.UID
		}); i >= 0 {
			claims[i].confirmed = claims[i].confirmed || c.confirmed
			return
		}
		claims = append(claims, c)
	}
	for _, candidate := range found {
		var s settings
		proc, ok := ReadProcess(candidate.PID, func(proc Process) bool {
			s = settingsOf(proc)
			return proc.Owns(s.PostgreSQL.DataDir)
		})
		if !ok {
			continue
		}
		if proc.IsPrivileged() {
			s = settingsOf(proc)
		}
		add(claim{s, proc.Account, isPatroniUser(ctx, proc)})
	}
	for _, place := range places {
		for _, s := range readInstalled(place) {
			add(claim{settings: s, confirmed: true})
		}
	}
	return claims, ctx.Err()
}

// A claim is a process or a file that claims to be a node.
type claim struct {
	settings
	user      Account // who reads the data dir
	confirmed bool    // root has chosen that user
}

// isPatroniUser reports whether root has chosen the user of a process for Patroni: it is the user postgres, that of a
// unit that starts Patroni, or a user in a container of root.
func isPatroniUser(ctx context.Context, proc Process) bool {
	if proc.IsPrivileged() || proc.IsInContainerOfRoot() {
		return true
	}
	if u, err := process.LookupUser("postgres"); err == nil && u.UID == proc.UID {
		return true
	}
	unit := proc.Unit()
	if unit == "" {
		return false
	}

	var manager Systemctl
	p, err := manager.Show(ctx, unit, "User", "ExecStart")
	if err != nil || !strings.Contains(unit+p.Get("ExecStart"), "patroni") {
		return false
	}
	o := ownerOfUnit(p.Get("User"), "")
	return o != nil && o.UID == proc.UID
}

// judgeClaims returns the nodes. A claim that is not confirmed never hides or blocks a confirmed claim.
func judgeClaims(claims []claim) (nodes []agents.PatroniNode) {
	for _, c := range claims {
		n := c.node()
		rival := slices.IndexFunc(claims, func(other claim) bool {
			return other.confirmed && (other.user.UID != c.user.UID || !c.confirmed) && idOf(other.node()) == idOf(n)
		})
		switch {
		case !c.confirmed && rival >= 0:
			continue
		case !c.confirmed:
			n.Problem = fmt.Sprintf("Patroni runs as user %d, who is not postgres, and no unit or file in /etc/patroni "+
				"confirms it: if it is the real one, link its configuration into /etc/patroni", c.user.UID)
		case rival >= 0:
			n.Problem = fmt.Sprintf("users %d and %d both have a Patroni with this scope and REST port: remove the "+
				"wrong one", c.user.UID, claims[rival].user.UID)
		default:
			readDataDir(&n, c.user, c.PostgreSQL.DataDir)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// idOf returns what a node is found by: the directory of its scope in etcd, and its REST port.
func idOf(n agents.PatroniNode) [2]string {
	_, port, _ := net.SplitHostPort(n.REST)
	return [2]string{path.Join("/", cmp.Or(n.Namespace, defaultNamespace), n.Scope), port}
}
