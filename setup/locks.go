package setup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

const (
	// vaultLock follows the path of Vault's storage. The active node and every standby have a key there.
	vaultLock = "/core/lock/"
	// maxLocks is the number of locks that get an agent. A program may have one lock for each of its jobs.
	maxLocks = 10
)

// A foundLock is a lock or an election in the form of etcd's client.
type foundLock struct {
	prefix     string
	contenders int
	isElection bool // its keys have values
}

func (l foundLock) isVault() bool { return strings.HasSuffix(l.prefix, vaultLock) }

// expected returns how many contenders must come back. A plain lock may be free at any time.
func (l foundLock) expected() int {
	switch {
	case l.isVault():
		return l.contenders
	case l.isElection:
		return 1
	}
	return 0
}

func (l foundLock) String() string {
	kind := "the lock "
	if l.isVault() {
		kind = "Vault's lock "
	} else if l.isElection {
		kind = "the election "
	}
	return kind + message.SafeLine(l.prefix)
}

// entry returns the lock as an agent in a configuration.
func (l foundLock) entry() string {
	if l.expected() == 0 {
		return fmt.Sprintf("leased: {prefix: %s} # a lock; add count: 1 if it is always held", setting.Scalar(l.prefix))
	}
	return fmt.Sprintf("leased: {prefix: %s, count: %d}", setting.Scalar(l.prefix), l.expected())
}

// findLocks returns the locks and elections that have contenders, first those that must come back.
func findLocks(keys agents.Reader) (found []foundLock) {
	at := map[string]int{}
	for k := range keys.Keys("") {
		prefix, ok := agents.LockName(k)
		if !ok || agents.IsKeptLock(k) || prefix == "/" || message.SafeLine(prefix) != prefix { // no agent can own these
			continue
		}
		if _, known := at[prefix]; !known {
			at[prefix], found = len(found), append(found, foundLock{prefix: prefix})
		}
		l := &found[at[prefix]]
		l.contenders++
		l.isElection = l.isElection || len(k.Value) > 0
	}
	slices.SortStableFunc(found, func(a, b foundLock) int { return b.expected() - a.expected() })
	return found[:min(len(found), maxLocks)]
}
