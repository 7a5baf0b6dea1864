package patroni

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

// db1 leads on timeline 3, which began at LSN 200. db2 is down, and its registration has ended.
func TestSilentNodeIsCopiedUnlessItHasFollowed(t *testing.T) {
	const ownHistory, otherHistory = `[[1,100,"x"],[2,200,"x"]]`, `[[1,100,"x"],[2,300,"x"]]`
	type parts = [][]agents.Record
	put := func(key, value string) agents.Record {
		return agents.Record{Put: &mvccpb.KeyValue{Key: []byte(dir + key), Value: []byte(value)}}
	}
	db2 := func(role, state string, timeline int) agents.Record {
		return put("members/db2", fmt.Sprintf(`{"api_url":"URL/patroni","role":%q,"state":%q,"timeline":%d}`,
			role, state, timeline))
	}
	backup := agents.Record{Observed: json.RawMessage(`{"timeline":3,"timeline_began":"0/C8","members":[` +
		`{"name":"db2","role":"replica","state":"running","timeline":3,"rest":"URL/patroni"}]}`)}

	for name, tc := range map[string]struct {
		stored          parts
		isFirstTimeline bool
		isRegistered    bool
		wantsCopy       bool
	}{
		"no promotion ever":      {isFirstTimeline: true},
		"it is still registered": {isRegistered: true},
		"a replica in a backup":  {stored: parts{{backup, db2("replica", "stopped", 0)}}},
		"only in an earlier one": {stored: parts{nil, {backup}}},
		"it followed a switchover": {stored: parts{{db2("master", "running", 2), put("history", ownHistory),
			db2("replica", "running", 3)}}},

		"nothing is stored":     {wantsCopy: true},
		"a failover":            {stored: parts{{db2("master", "running", 2)}}, wantsCopy: true},
		"it missed a promotion": {stored: parts{{db2("replica", "running", 2)}}, wantsCopy: true},
		"it led the removed scope": {wantsCopy: true,
			stored: parts{{db2("master", "running", 3), db2("master", "stopped", 0)}, {backup}}},
		"it followed in the removed scope": {wantsCopy: true,
			stored: parts{{put("history", otherHistory), db2("replica", "running", 3), put("history", ownHistory)}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2, "3.0.2")
			url := l.nodes[1].server.URL
			l.nodes[1].server.Close()
			l.etcd.Put(dir+"history", ownHistory, 0)
			if !tc.isRegistered {
				l.etcd.Delete(dir + "members/db2")
			}
			if tc.isFirstTimeline {
				l.etcd.Delete(dir + "history")
				l.do(func() { l.nodes[0].timeline = 1 })
			}
			withURL := func(value []byte) []byte { return []byte(strings.ReplaceAll(string(value), "URL", url)) }
			stored := make(parts, len(tc.stored))
			for i, part := range tc.stored {
				for _, r := range part {
					if r.Observed = withURL(r.Observed); r.Put != nil {
						r.Put = &mvccpb.KeyValue{Key: r.Put.Key, Value: withURL(r.Put.Value)}
					}
					stored[i] = append(stored[i], r)
				}
			}

			ctx := deadline{t.Context(), make(chan struct{})}
			done := l.restored()
			done.Revision, done.Tell = 0, func(agents.Verdict) {
				if ctx.Err() == nil {
					close(ctx.passed)
				}
			}
			v, err := l.agent(Options{}).Recalling(slices.Values(stored)).Verify(ctx, agents.Baseline{}, done)
			if err != nil || v.Degraded == "" || strings.Contains(v.Next, "copy the data directory") != tc.wantsCopy {
				t.Errorf("%+v, %v", v, err)
			}
		})
	}
}
