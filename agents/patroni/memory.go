package patroni

import (
	"context"
	"maps"
	"time"
)

// This file asks the nodes for what they remember of etcd's keys. A node without that memory lets the request wait for
// etcd. When etcd returns, Patroni wakes only one waiting thread (KVCache in its dcs/etcd3.py). If that is a request
// that was given up, the node's own loop sleeps for up to retry_timeout, and the promotion is late.

// storedTTL returns the ttl in the settings of the backup, or 0 if it has no settings.
func (b baseline) storedTTL() time.Duration {
	if b.Keyless {
		return 0
	}
	return b.TTL
}

// hasForgotten reports whether a node is known to have no memory of etcd's keys. Patroni keeps them for at most a ttl,
// and reports no leader without them. Both times are from the node's own clock. A ttl of 0 is unknown.
func (s status) hasForgotten(ttl time.Duration) bool {
	isKnown := ttl > 0 && s.DCSLastSeen > 0 && !s.answeredAt.IsZero()
	return isKnown && s.Unlocked && s.answeredAt.Sub(time.Unix(s.DCSLastSeen, 0)) > ttl
}

// A recollection is the status of one node, and what it knows of its scope.
type recollection struct {
	answer answer
	info   scopeInfo
}

// askWithScopeInfo is [Scope.ask], and also returns the merged knowledge of the agents about the scope.
func (a *Scope) askWithScopeInfo(ctx context.Context, ttl time.Duration) ([]answer, scopeInfo) {
	var answers []answer
	all := scopeInfo{members: map[string]string{}}
	for _, r := range askAll(a.rest, func(e *endpoint) recollection { return a.recollect(ctx, e, ttl) }) {
		answers = append(answers, r.answer)

		if r.info.then.Timeline > all.then.Timeline {
			all.then, all.leads, all.history = r.info.then, r.info.leads, r.info.history
		}
		maps.Copy(all.members, r.info.members)
		if all.config == nil {
			all.config = r.info.config
		}
	}
	return removeDuplicates(ctx, answers), all
}

// recollect asks one agent. The status needs PostgreSQL, which can hang. So a late status holds the other questions
// back only for a moment, while the node may still remember.
func (a *Scope) recollect(ctx context.Context, e *endpoint, ttl time.Duration) recollection {
	var w answer
	answered := make(chan struct{})
	go func() {
		defer close(answered)
		w = a.askOne(ctx, e)
	}()

	info := a.client.scopeInfo(ctx, e, func() bool {
		select {
		case <-answered:
			return w.hasForgotten(ttl)
		case <-time.After(a.client.tryPatience / 2):
			return false
		}
	})
	<-answered
	return recollection{answer: w, info: info}
}
