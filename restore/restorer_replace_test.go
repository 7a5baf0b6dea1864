package restore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

func connectWithin(timeout time.Duration) func([]string) (*etcd.Client, error) {
	return func(endpoints []string) (*etcd.Client, error) {
		return etcd.Dial(etcd.Options{Endpoints: endpoints, DialTimeout: timeout})
	}
}

// A lost disk: the cluster serves on while its member is replaced, whose service still has the flags that once founded
// the cluster. It is cut off after every step, and the same command continues; no write that the others acknowledged
// meanwhile is lost.
func TestReplaceMember(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	client := b.fill(100)
	b.backup()
	impatient := b.Options.Connect
	b.Options.Connect = connectWithin(time.Minute) // a member that is slow to answer is not lost
	lost := b.Leader(t)
	place := b.setup.Members[slices.Index(b.Members(), lost)]

	_, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name)
	var refused agents.Refusal
	if !errors.As(err, &refused) || refused.Flag != "--replace-healthy "+lost.Name {
		t.Fatalf("replacement of a member that serves: %v", err)
	}
	if _, err := b.restorer(nil).ReplaceMember(t.Context(), "nobody"); err == nil || !strings.Contains(err.Error(),
		"nobody") {
		t.Fatalf("replacement of a member that nobody knows: %v", err)
	}
	old := lost.ID(t)
	lost.Kill(t)
	lost.Wipe(t)
	writes := b.write(2)
	writes.waitFor(t, 10)
	restoreOf := b.restorer(nil)
	if _, err := restoreOf.Plan(t.Context()); firstChoice(err) != "requorum replace-member dcs "+lost.Name {
		t.Errorf("a restore of a cluster that serves does not propose the small repair: %v", err)
	}
	plan, err := b.restorer(nil).PlanReplace(t.Context(), lost.Name)
	if err != nil || plan.Replace.OldID != fmt.Sprintf("%016x", old) || len(plan.Replace.Serving) != 2 {
		t.Fatalf("plan %s, error %v", plan.Text(), err)
	}
	if left, err := filepath.Glob(place.DataDir + "*"); err != nil || len(left) > 0 {
		t.Errorf("a plan left behind: %v, %v", left, err)
	}

	for _, point := range []string{"done:stop", "done:remove", "done:add", "done:join", "done:exchange", "done:start"} {
		ctx, cancel := context.WithCancel(t.Context())
		_, err := b.restorer(func(at string) {
			if at == point {
				cancel()
			}
		}).ReplaceMember(ctx, lost.Name)
		cancel()
		var stopped *restore.Stopped
		if !errors.As(err, &stopped) || len(stopped.Next) == 0 || !strings.Contains(stopped.Next[0],
			"replace-member dcs "+lost.Name) {
			t.Fatalf("cut off at %s: %v", point, err)
		}
		if point == "done:stop" {
			if _, err := b.restorer(nil).Run(t.Context()); err == nil || !strings.Contains(err.Error(), "unfinished") ||
				!strings.Contains(err.Error(), "replace-member") {
				t.Errorf("a restore in the middle of a replacement: %v", err)
			}
			continue
		}
		if point == "done:exchange" { // an etcd that ends at once is not waited for
			flags := lost.Args
			lost.Args = append(slices.Clone(flags), "--no-such-flag")
			if _, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name); !errors.As(err, &stopped) ||
				!strings.Contains(err.Error(), lost.Name+": its etcd was started, and has ended again") {
				t.Errorf("a member whose etcd refuses its flags: %v", err)
			}
			lost.Args = flags
		}
	}
	report, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name)
	if err != nil {
		t.Fatal(err)
	}
	if !report.OK || report.Kind != restore.PlanReplace || len(report.Members) != 1 ||
		report.Members[0].Hash == "unknown" {
		t.Errorf("report %+v", report)
	}
	writes.stop()
	lost.WaitHealthy(t)
	writes.mustHold(t, b.rows())
	revision := etcdtest.Revision(t, client)
	var hashes []uint32
	for _, m := range b.Members() {
		m.WaitHealthy(t) // after a linearizable read it has that revision
		h, err := client.HashKV(t.Context(), m.ClientURL, revision)
		if err != nil {
			t.Fatal(err)
		}
		hashes = append(hashes, h.Hash)
	}
	if hashes[0] != hashes[1] || hashes[1] != hashes[2] {
		t.Errorf("hashes %x at revision %d", hashes, revision)
	}
	var list *clientv3.MemberListResponse
	err = etcdtest.Retry(t.Context(), func() (err error) {
		list, err = client.MemberList(t.Context())
		return err
	})
	if err != nil || len(list.Members) != 3 {
		t.Fatalf("members %v, %v", list, err)
	}
	for _, m := range list.Members {
		if m.IsLearner || m.ID == old || m.Name == "" {
			t.Errorf("member %v", m)
		}
	}
	if _, err := b.restorer(nil).Rollback(t.Context(), ""); err == nil || !strings.Contains(err.Error(),
		"cannot be rolled back") {
		t.Errorf("rollback of a replacement that has ended: %v", err)
	}

	// Once more, of a member that serves and is to go: its dir is kept beside. And its service is the same still.
	named := b.restorer(nil)
	named.ReplaceHealthy = lost.Name
	report, err = named.ReplaceMember(t.Context(), lost.Name)
	if err != nil || !report.OK {
		t.Fatalf("replacement of a member that serves, asked for: %v", err)
	}
	if _, err := os.Stat(place.DataDir + ".before-" + report.Run + "/member/snap/db"); err != nil {
		t.Errorf("the old data dir is not kept: %v", err)
	}
	etcdtest.Put(t, client, "/after", "x")

	// Without a quorum there is nothing to replace a member of.
	b.Options.Connect = impatient
	for _, m := range b.Members()[1:] {
		m.Kill(t)
	}
	if _, err := b.restorer(nil).ReplaceMember(t.Context(), b.Members()[1].Name); err == nil ||
		!strings.Contains(err.Error(), "has to be restored") {
		t.Errorf("replacement without a quorum: %v", err)
	}
}

// interruptReplacement returns a cluster with a backup, and a member whose replacement has stopped it.
func interruptReplacement(t *testing.T) (*bed, *etcdtest.Member) {
	t.Helper()
	b := newBed(t, etcdtest.Options{})
	b.fill(10)
	b.backup()
	lost := b.Followers(t)[0]
	lost.Kill(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := b.restorer(func(at string) {
		if at == "done:stop" {
			cancel()
		}
	}).ReplaceMember(ctx, lost.Name)
	if !errors.As(err, new(*restore.Stopped)) {
		t.Fatalf("cut off after the stop: %v", err)
	}
	return b, lost
}

// A replacement whose cluster was rebuilt cannot continue, so it must not keep a restore out.
func TestClusterRebuiltDuringReplacement(t *testing.T) {
	t.Parallel()
	b, lost := interruptReplacement(t)
	if _, err := b.restorer(nil, overHealthy).Plan(t.Context()); err != nil {
		t.Errorf("a restore that may replace the whole cluster: %v", err)
	}
	killAll(t, b.Members())
	others := slices.DeleteFunc(slices.Clone(b.Members()), func(m *etcdtest.Member) bool { return m == lost })
	for _, m := range others {
		m.Wipe(t)
		m.Args = append(m.Args, "--initial-cluster-token=by hand")
		m.Boot(t)
	}
	for _, m := range others {
		m.WaitHealthy(t)
	}
	_, err := b.restorer(nil).ReplaceMember(t.Context(), lost.Name)
	if err == nil || !strings.Contains(err.Error(), "requorum restore dcs --at") {
		t.Errorf("the same command in an empty cluster: %v", err)
	}
	b.run(overHealthy)
}

// The member returns while the question is open, so the plan is no longer true.
func TestReplacementLooksAgain(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{})
	m := b.Followers(t)[0]
	id := m.ID(t)
	m.Kill(t)
	_, err := b.restorer(nil, func(o *options) {
		o.Confirm = func(context.Context, restore.Plan) (bool, error) {
			m.Start(t)
			b.WaitHealthy(t)
			return true, nil
		}
	}).ReplaceMember(t.Context(), m.Name)
	if err == nil || !strings.Contains(err.Error(), "is healthy") || m.ID(t) != id {
		t.Errorf("a member that has returned was not kept: %v", err)
	}
}

// The quorum is lost while a replacement is unfinished. The command that it left behind names the restore at once.
func TestQuorumLostDuringReplacement(t *testing.T) {
	t.Parallel()
	b, lost := interruptReplacement(t)
	repo, err := b.repository()
	if err != nil {
		t.Fatal(err)
	}
	if holds, err := repo.Holds(t.Context()); err != nil || len(holds) != 1 || holds[0].Member != lost.Name {
		t.Errorf("holds %+v, %v; want one that names %s", holds, err, lost.Name)
	}
	for _, m := range b.Members() {
		if m != lost {
			m.Pause(t)
		}
	}
	if _, err := b.restorer(nil).Plan(t.Context()); strings.Contains(fmt.Sprint(err), "replace-member") {
		t.Errorf("a restore sends back to the replacement while no member answers: %v", err)
	}
	killAll(t, b.Members())
	_, err = b.restorer(nil).ReplaceMember(t.Context(), lost.Name)
	if err == nil || !strings.Contains(err.Error(), "requorum restore dcs") ||
		strings.Contains(err.Error(), "replace-member") {
		t.Errorf("the same command without a quorum: %v", err)
	}
	b.run()
}

// Two of five members are lost. This etcd adds no member while a voting member is down, so that the first replacement
// would end after the removal: it is refused before that, and the commands that the refusal prints replace both.
func TestReplaceTwoLostMembers(t *testing.T) {
	t.Parallel()
	b := newBed(t, etcdtest.Options{Version: etcdtest.V34, Members: 5})
	client := b.Client(t)
	etcdtest.Put(t, client, "/data/a", "1")
	lost := b.Members()[:2]
	for _, m := range lost {
		m.Kill(t)
		m.Wipe(t)
	}
	b.Members()[2].WaitHealthy(t)
	b.Options.Connect = connectWithin(time.Minute)
	b.Options.Etcdctl = etcdtest.Binary(t, "etcdctl", etcdtest.Latest)

	_, err := b.restorer(nil).ReplaceMember(t.Context(), lost[0].Name)
	var checks *restore.ChecksError
	if !errors.As(err, &checks) || !strings.Contains(err.Error(), "etcd 3.4.23 adds a member if 4 of the 4 "+
		"other voting members are connected, and "+lost[1].Name+" does not answer") {
		t.Fatalf("replacement of one of two lost members: %v", err)
	}
	if list, err := client.MemberList(t.Context()); err != nil || len(list.Members) != 5 {
		t.Fatalf("after the refusal the members are %v, %v", list, err)
	}
	var replaced []string
	for line := range strings.Lines(err.Error()) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, b.Options.Etcdctl) {
			if out, err := exec.Command("sh", "-c", line).CombinedOutput(); err != nil {
				t.Fatalf("%s: %v\n%s", line, err, out)
			}
		}
		if name, ok := strings.CutPrefix(line, "requorum replace-member dcs "); ok {
			if len(replaced) == 1 { // one more fails when the new member is added: what is left to do does not need it
				ctx, cancel := context.WithCancel(t.Context())
				_, err := b.restorer(func(at string) {
					if at == "done:add" {
						cancel()
					}
				}).ReplaceMember(ctx, name)
				cancel()
				if !errors.As(err, new(*restore.Stopped)) {
					t.Fatalf("cut off after the addition: %v", err)
				}
				b.Members()[4].Kill(t)
			}
			if report, err := b.restorer(nil).ReplaceMember(t.Context(), name); err != nil || !report.OK {
				t.Fatalf("%s: %v", line, err)
			}
			replaced = append(replaced, name)
		}
	}
	if !slices.Equal(replaced, []string{lost[0].Name, lost[1].Name}) {
		t.Errorf("the refusal has commands to replace %q:\n%v", replaced, err)
	}
	b.Start(t)
	if list, err := client.MemberList(t.Context()); err != nil || len(list.Members) != 5 ||
		slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.IsLearner }) {
		t.Errorf("in the end the members are %v, %v", list, err)
	}
}
