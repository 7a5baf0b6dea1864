package patroni

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// patronictl remove has deleted a scope whose backup names the lagging node as its leader. This node returns first, and
// the first repair is killed. The true primary must lead again, while another scope renews its leader key.
func TestRemovedScopeKeepsItsPrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := lagsAfterBackup(t, labOptions{twoNodes: true})
	settings := l.get("config")
	l.node("b").kill()
	l.node("a").kill()
	l.letIn("a")
	stopBilling := l.leadOtherScope("billing")
	etcdtest.Delete(t, l.client(), l.key(""), clientv3.WithPrefix())

	repair := l.begin("repair", "--yes")
	l.until("the hold", func() bool { return l.get("config") != "" || l.ended() })
	l.node("a").start()
	l.alone("a")
	repair.Kill(t)

	repair = l.begin("repair", "--yes")
	l.alone("a")
	l.node("b").start()
	repair.Wait(t).Exits(t, command.ExitOK)
	if err := stopBilling(); err != nil {
		t.Errorf("the other scope was disturbed: %v", err)
	}
	if wrong := l.leftovers(settings); wrong != "" {
		t.Error(wrong)
	}
	l.writer.more(20)
	l.accounted("b")
}

// Only the backup shows what a node was before it went down. A replica of the present leader can simply be started. The
// last primary of a scope that a lagging node has created anew would lose its rows.
func TestCheckAdvisesACopyOfTheLastPrimary(t *testing.T) {
	need.Tier(t, need.Nightly)
	t.Parallel()
	l := newLab(t, labOptions{twoNodes: true})
	advisesCopy := func() bool {
		r := l.requorum("check", "dcs", "--wait", "10s", "-o", "json").Exits(t, command.ExitError)
		return strings.Contains(r.Stdout, "copy the data directory")
	}
	l.writer.more(50)
	l.switchover("b")
	l.until("a to register the new timeline", func() bool {
		var member report
		_ = json.Unmarshal([]byte(l.get("members/a")), &member) // no timeline without a registration
		leader, _ := l.node("b").ask("/patroni")
		return member.Timeline > 1 && member.Timeline == leader.Timeline
	})
	l.backup()

	l.node("a").kill()
	etcdtest.Delete(t, l.client(), l.key("members/a"))
	if advisesCopy() {
		t.Error("check advises to copy a replica that has followed the leader")
	}

	l.writer.more(50)
	l.node("b").kill()
	etcdtest.Delete(t, l.client(), l.key(""), clientv3.WithPrefix())
	l.node("a").start()
	l.registeredAsPrimary("a")
	if !advisesCopy() {
		t.Error("check advises to start the last primary without a copy")
	}
}

// leadOtherScope writes the position of another scope ten times a second, as long as its leader key is unchanged. The
// returned function ends that, and returns the first write that has failed.
func (l *lab) leadOtherScope(name string) (stop func() error) {
	l.t.Helper()
	ctx, client, dir := l.t.Context(), l.client(), l.namespace+"/"+name+"/"
	lease, err := client.Grant(ctx, 3600)
	if err != nil {
		l.t.Fatal(err)
	}
	lock, err := client.Put(ctx, dir+"leader", "x", clientv3.WithLease(lease.ID))
	if err != nil {
		l.t.Fatal(err)
	}

	var failed error
	var writing sync.WaitGroup
	stopped := make(chan struct{})
	writing.Go(func() {
		leads := clientv3.Compare(clientv3.ModRevision(dir+"leader"), "=", lock.Header.Revision)
		for lsn, tick := 1, time.Tick(100*time.Millisecond); failed == nil; lsn++ {
			select {
			case <-stopped:
				return
			case <-tick:
			}
			var done *clientv3.TxnResponse
			done, failed = client.Txn(ctx).If(leads).Then(clientv3.OpPut(dir+"optime/leader", strconv.Itoa(lsn))).Commit()
			if failed == nil && (!done.Succeeded || done.Header.ClusterId != lock.Header.ClusterId) {
				failed = fmt.Errorf("write %d has found another leader key, or another etcd", lsn)
			}
		}
	})
	l.t.Cleanup(writing.Wait)
	return func() error {
		close(stopped)
		writing.Wait()
		return failed
	}
}
