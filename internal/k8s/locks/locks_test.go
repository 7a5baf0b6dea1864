package locks

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/agents"
)

// state has keys in key order, whose leases all have one TTL.
type state struct {
	keys []*mvccpb.KeyValue
	ttl  int64
}

func (s state) Keys(string) iter.Seq[*mvccpb.KeyValue] { return slices.Values(s.keys) }
func (s state) Lease(int64) (int64, bool)              { return s.ttl, true }
func (state) Revision() int64                          { return 1 }

func key(name string, lease int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(name), Lease: lease}
}

func TestKeep(t *testing.T) {
	const lock, lease, newLease = "/job/694d", 0x694d, 0x694d ^ keptMask
	holder := []*mvccpb.KeyValue{key(lock, lease)}
	keptFor := func(seconds int64) Kept { return Kept{lock: {"/job/", newLease, seconds}} }
	for name, c := range map[string]struct {
		state    state
		options  agents.Options
		downtime int64
		want     Kept
	}{
		"no proven downtime": {state: state{holder, 90}, want: keptFor(90)},
		"within the margin":  {state: state{holder, 90}, downtime: 5, want: keptFor(90)},
		"a short outage":     {state: state{holder, 90}, downtime: 35, want: keptFor(60)},
		"almost over":        {state: state{holder, 90}, downtime: 94, want: keptFor(2)},
		"a long outage":      {state: state{holder, 90}, downtime: 95},
		"an unknown TTL":     {state: state{holder, 1}, want: keptFor(60)},
		"kept before":        {state: state{[]*mvccpb.KeyValue{key(lock, newLease)}, 40}, want: keptFor(40)},
		"--drop-leased":      {state: state{holder, 90}, options: agents.Options{DropLeased: []string{"/job"}}},
		"--keep-leased":      {state: state{holder, 90}, options: agents.Options{KeepLeased: []string{"/job"}}},
		"registrations": {state: state{[]*mvccpb.KeyValue{
			key("/app/abc", lease), key("/service/main/leader", lease), key("694d", lease), key(lock, 0)}, 90}},
		"its lease stays": {state: state{[]*mvccpb.KeyValue{key("/cache/a", lease), key(lock, lease)}, 90},
			options: agents.Options{KeepLeased: []string{"/cache/"}}, downtime: 35, want: Kept{lock: {"/job/", 0, 90}}},
	} {
		d, err := agents.Ghosts(c.state, nil, c.options)
		if err != nil {
			t.Fatal(err)
		}
		if got := Keep(c.state, d, c.options.DropLeased, c.downtime); !maps.Equal(got, c.want) {
			t.Errorf("%s: kept %v, want %v", name, got, c.want)
		}
	}
}

func TestWaitNamesTheLongestFirst(t *testing.T) {
	kept := Kept{"a/1": {"a/", 1, 5}, "b/2": {"b/", 2, 5}, "b/3": {"b/", 3, 9}, "c/4": {"c/", 4, 5}, "d/5": {"d/", 5, 2}}
	if got := fmt.Sprint(*kept.Wait(7)); got != "{7 9 4 [b/ a/ c/]}" {
		t.Errorf("the wait is %s", got)
	}
}

func TestDowntime(t *testing.T) {
	for _, c := range []struct {
		voters  int
		stopped []int64
		want    int64
	}{{1, nil, 0}, {1, []int64{9}, 9}, {3, []int64{600}, 0}, {3, []int64{600, 20}, 20}, {5, []int64{600, 600}, 0}} {
		if got := Downtime(c.voters, c.stopped, time.Second); got != c.want {
			t.Errorf("%d voters, stopped for %v: %d s, want %d", c.voters, c.stopped, got, c.want)
		}
	}
}
