package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// chaosRounds is the number of rounds with one cluster: a long history of restores is a case of its own, and so is a
// short one. Several clusters run at the same time. A violation ends the rounds of its cluster.
const chaosRounds = 25

// TestChaos kills commands at random moments, repeats them or rolls them back, and compares every row with the expected
// state. `make chaos` runs 1,000 rounds.
//
// REQUORUM_CHAOS is the number of rounds, and REQUORUM_CHAOS_SEED the seed of the first one. Each round has its own
// seed, so that a campaign can be continued, and a failed round repeated. The seed decides what is killed and when, but
// not what the cluster has experienced before.
func TestChaos(t *testing.T) {
	t.Parallel()
	rounds, first := intFromEnv(t, "REQUORUM_CHAOS", 4), intFromEnv(t, "REQUORUM_CHAOS_SEED", 1)
	k := newKiller()
	var mu sync.Mutex
	kinds, done, violations := map[string]int{}, 0, 0
	t.Cleanup(func() { t.Logf("%d rounds from seed %d, %d violations: %v\n%s", done, first, violations, kinds, k) })
	end := first + rounds
	for group := first / chaosRounds; group*chaosRounds < end; group++ {
		members, from := []int{3, 1}[group%2], max(first, group*chaosRounds)
		t.Run(fmt.Sprintf("%d members from %d", members, from), func(t *testing.T) {
			t.Parallel()
			c := newChaos(t, k, members)
			for seed := from; seed < min((group+1)*chaosRounds, end) && !t.Failed(); seed++ {
				kind := "failed"
				ok := t.Run(strconv.Itoa(seed), func(t *testing.T) {
					c.site = c.in(t)
					c.random = rand.New(rand.NewPCG(uint64(seed), 0))
					kind = c.round()
				})
				mu.Lock()
				kinds[kind]++
				if done++; !ok {
					violations++
					t.Logf("repeat this round with: make chaos ROUNDS=%d SEED=%d", seed-from+1, from)
				}
				mu.Unlock()
			}
			c.site = c.in(t)
			c.run("verify", "dcs", "--all").Exits(t, command.ExitOK)
		})
	}
}

// intFromEnv returns the number in an environment variable. If the variable is not set, it returns defaultValue.
func intFromEnv(t *testing.T, name string, defaultValue int) int {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return defaultValue
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s=%s: expected a number above 0", name, text)
	}
	return n
}

// chaos is a cluster with backups in which commands are killed.
type chaos struct {
	*site
	*killer
	random *rand.Rand
	saved  []savedRows // the newest backups
}

// savedRows are the rows that a backup contains.
type savedRows struct {
	backup string // its ID
	rows   []etcdtest.Row
}

func newChaos(t *testing.T, k *killer, members int) *chaos {
	c := &chaos{site: newSite(t, siteOptions{etcd: etcdtest.Options{Members: members}}), killer: k}
	c.sweepAfter = "1h"
	c.configure()
	c.fill(200, 500)
	c.save()
	return c
}

// save takes a backup of the present state, from which later rounds restore.
func (c *chaos) save() {
	c.t.Helper()
	var b taken
	rows := c.rows()
	c.watch(c.site, "backup", "dcs", "-o", "json").Exits(c.t, command.ExitOK).Decode(c.t, &b)
	c.saved = append(c.saved, savedRows{backup: b.ID, rows: rows})
	c.saved = c.saved[max(0, len(c.saved)-5):]
}

// round kills one command, recovers from it as a user would, and returns what it did.
func (c *chaos) round() string {
	c.write()
	switch c.random.IntN(16) {
	case 15:
		return c.killRepair()
	case 14:
		return c.killDefrag()
	case 12, 13:
		return c.killCapture()
	case 0, 1, 2, 3, 4:
		return c.killBackup()
	case 5:
		return c.killKeys()
	case 6:
		if len(c.Members) > 1 {
			return c.killReplacement()
		}
	}
	disaster := "over a healthy cluster"
	newest := c.rows()
	switch c.random.IntN(3) {
	case 0:
		disaster = "after a power failure"
		c.Kill(c.t)
	case 1:
		disaster = "after the loss of all disks"
		c.lose()
	}
	return "restore " + disaster + ", " + c.killRestore(newest, disaster == "after the loss of all disks")
}

// killBackup kills a backup, which leaves nothing of the database in the spool, and takes it again.
func (c *chaos) killBackup() string {
	c.interrupt("backup", "dcs")
	if found := slices.DeleteFunc(c.written(), isPlanningNote); len(found) > 0 {
		c.t.Errorf("a killed backup left %q in the spool", found)
	}
	c.save()
	return "backup, taken again"
}

// killDefrag kills the command that ends a NOSPACE alarm, and repeats it.
func (c *chaos) killDefrag() string {
	want := c.rows()
	c.RaiseAlarm(c.t, c.Members[0], pb.AlarmType_NOSPACE)
	args := []string{"defrag", "dcs", "--compact", "--yes"}
	c.interrupt(args...)
	c.watch(c.site, args...).Exits(c.t, command.ExitOK)
	c.expect(want)
	c.write()
	return "defrag, repeated"
}

// killKeys kills a command that resets all keys to those of a backup, and repeats it.
func (c *chaos) killKeys() string {
	source := c.saved[c.random.IntN(len(c.saved))]
	args := []string{"restore-keys", "dcs", "--prefix", "/data/", "--at", source.backup, "--exact", "--yes"}
	c.interrupt(args...)
	c.watch(c.site, args...).Exits(c.t, command.ExitOK)
	etcdtest.MustEqual(c.t, onlyValues(source.rows), onlyValues(c.rows()))
	// If only its checking process was killed, the command has kept its copy of the keys in the spool.
	if err := os.RemoveAll(filepath.Join(c.spool, "saved")); err != nil {
		c.t.Fatal(err)
	}
	return "restore-keys, repeated"
}

// onlyValues returns rows without revisions and versions.
func onlyValues(rows []etcdtest.Row) (values []etcdtest.Row) {
	for _, r := range rows {
		values = append(values, etcdtest.Row{Key: r.Key, Value: r.Value})
	}
	return values
}

// killReplacement loses a member, kills its replacement, and repeats that.
func (c *chaos) killReplacement() string {
	want := c.rows()
	m := c.Members[c.random.IntN(len(c.Members))]
	m.Kill(c.t)
	m.Wipe(c.t)
	args := []string{"replace-member", "dcs", m.Name, "--yes"}
	c.interrupt(args...)
	// If the run had ended, the member serves and is not replaced again.
	if r := c.watch(c.site, args...); r.Code != command.ExitOK && r.Code != command.ExitRefused {
		c.t.Errorf("the repeated replacement ended with %s", r)
	}
	c.expect(want)
	return "replace-member, repeated"
}

// killRepair cuts the power, loses the disks of any number of members, kills the repair, and repeats it.
func (c *chaos) killRepair() string {
	c.save()
	want := c.rows()
	c.Kill(c.t)
	lost := c.random.IntN(len(c.Members) + 1)
	for _, m := range c.Members[:lost] {
		m.Wipe(c.t)
	}
	c.interrupt("repair", "dcs", "--yes")
	c.watch(c.site, "repair", "dcs", "--yes").Exits(c.t, command.ExitOK)
	c.expect(want)
	return fmt.Sprintf("repair without %d of %d disks, repeated", lost, len(c.Members))
}

// killRestore kills a restore once or twice, and repeats it or rolls it back. newest are the rows before it, and lost
// reports that no member has them.
func (c *chaos) killRestore(newest []etcdtest.Row, lost bool) string {
	source := c.saved[c.random.IntN(len(c.saved))]
	restore := []string{"restore", "dcs", "--yes", "--at", source.backup, "--replace-healthy", "dcs"}
	known := c.journals()
	before := newest // the state before the last restore, which a rollback brings back
	reachedHost := func() bool {
		return slices.ContainsFunc(c.journals(), func(run string) bool { return !slices.Contains(known, run) })
	}
	for n := 1 + c.random.IntN(4)/3; n > 0; n-- {
		c.interrupt(restore...)
		c.neverEmpty()
		// The exit code does not show whether the run has ended: its process can be killed after that.
		if n > 1 && reachedHost() && c.unfinished() == nil {
			c.write()
			before, known = c.rows(), c.journals()
		}
	}
	if lost || c.random.IntN(2) == 0 {
		c.watch(c.site, restore...).Exits(c.t, command.ExitOK)
		c.expect(source.rows)
		return "repeated"
	}
	rollback := []string{"rollback", "dcs", "--yes"}
	begun := reachedHost()
	if begun {
		rollback = append(rollback, "--discard-writes")
		if c.random.IntN(2) == 0 {
			c.interrupt(rollback...)
			c.neverEmpty()
		}
	}
	r := c.watch(c.site, rollback...)
	if begun && r.Code != command.ExitOK && r.Code != command.ExitNothing || !begun && r.Code == command.ExitOK {
		c.t.Errorf("the restore reached a host: %v, and rollback ended with %s", begun, r)
	}
	for _, m := range c.Members {
		if !m.Running() { // as before the restore
			m.Start(c.t)
		}
	}
	c.expect(before)
	return "rolled back"
}

// killCapture kills serve while it captures and while it joins the objects, expire while it joins them, and a restore
// that needs them.
func (c *chaos) killCapture() string {
	const settings = propCapture + "    retention: {last: 1000}\n"
	c.replace("    schedules: {}\n", settings)
	serve := c.propServe()
	for range 3 {
		c.propAwaitCaptured(c.write)
		c.write()
		time.Sleep(time.Duration(c.random.IntN(1200)) * time.Millisecond) // any moment of an interval
		serve.Kill(c.t)
		c.write()
		serve = c.propServe()
	}
	served := c.killYoungJoin(serve)
	serve = c.propServe()
	newest := c.propAwaitCaptured(c.write)
	serve.Kill(c.t)
	want := c.rows()
	c.lose()
	join := c.killJoin()
	etcdtest.MustEqual(c.t, want, unleased(propRows(c.t, c.propExport(newest))))
	c.run("expire", "dcs").Exits(c.t, command.ExitOK)
	c.replace(settings, "    schedules: {}\n") // a restore needs neither the settings nor the spool of serve
	if err := os.RemoveAll(c.spool); err != nil {
		c.t.Fatal(err)
	}
	c.interrupt("restore", "dcs", "--yes")
	c.neverEmpty()
	// If the run had ended, the cluster is healthy and is not restored again.
	if r := c.watch(c.site, "restore", "dcs", "--yes"); r.Code != command.ExitOK && r.Code != command.ExitRefused {
		c.t.Errorf("the repeated restore ended with %s", r)
	}
	c.expect(want)
	return "serve " + served + ", expire " + join + ", and restore with captured changes"
}

// changeObjects returns the paths of the objects with captured changes, without marks and search results.
func (c *chaos) changeObjects() []string {
	found, _ := filepath.Glob(c.storeDir() + "/dcs/changes/*/0*") // the pattern is valid
	return slices.DeleteFunc(found, func(path string) bool { return filepath.Ext(path) != "" })
}

// spanOf returns the revisions of an object with captured changes.
func spanOf(path string) (first, last int64) {
	_, _ = fmt.Sscanf(strings.TrimLeft(filepath.Base(path), "0"), "%d-%d", &last, &first) // serve has named it
	return first, last
}

// killYoungJoin kills serve as soon as it has stored a joined object, and returns what the kill has hit.
func (c *chaos) killYoungJoin(serve *command.Command) string {
	const enough = 10 // more than a join leaves alone
	c.propAwaitCaptured(c.write)
	until(c.t, "objects to join in the newest stream", func() bool {
		c.write()
		all := c.changeObjects()
		return len(all) >= enough && filepath.Dir(all[len(all)-enough]) == filepath.Dir(all[len(all)-1])
	})
	serve.Kill(c.t)

	// The next round is made due at once, because waiting for it would take half a minute.
	note := filepath.Join(c.spool, "capture-dcs.json")
	count := fmt.Append(nil, `"Unjoined":`, capture.JoinAfter)
	due := regexp.MustCompile(`"Unjoined":\d+`).ReplaceAll(read(c.t, note), count)
	if err := os.WriteFile(note, due, 0o600); err != nil {
		c.t.Fatal(err)
	}

	before := c.changeObjects()
	_, stored := spanOf(before[len(before)-1])
	isJoined := func(path string) bool {
		first, _ := spanOf(path)
		return first <= stored && !slices.Contains(before, path)
	}
	serve = c.propServe()
	until(c.t, "a joined object", func() bool {
		c.write()
		for end := time.Now().Add(2 * time.Second); time.Now().Before(end); {
			if slices.ContainsFunc(c.changeObjects(), isJoined) {
				serve.Kill(c.t)
				return true
			}
		}
		return false
	})

	c.propExport(stored) // what the kill has left is a whole history
	if len(c.changeObjects()) > len(before) {
		return "during a join"
	}
	return "after a join"
}

// killJoin kills expire as soon as it has stored a joined object, and returns what the kill has hit. A random moment
// would nearly always miss the join.
func (c *chaos) killJoin() string {
	objects := c.changeObjects
	before := objects()
	expire := c.start("expire", "dcs")
	for slices.Equal(before, objects()) {
		select {
		case <-expire.Ended():
			return "not killed"
		default:
		}
	}
	if expire.Kill(c.t); len(objects()) >= len(before) {
		return "during a join"
	}
	return "after a join"
}

// write changes some keys, so that every state of the cluster is different.
func (c *chaos) write() {
	client := c.Client(c.t)
	for range 1 + c.random.IntN(20) {
		key := fmt.Sprintf("/data/%08d", c.random.IntN(250))
		if c.random.IntN(5) == 0 {
			etcdtest.Delete(c.t, client, key)
		} else {
			etcdtest.Put(c.t, client, key, strconv.FormatUint(c.random.Uint64(), 36))
		}
	}
}

// interrupt starts a command that is killed at a random moment. If only the process was killed that checked the first
// backup of a restored cluster, a person has to take one.
func (c *chaos) interrupt(args ...string) {
	c.t.Helper()
	if r := c.kill(c.site, c.random, args...); r.Code == command.ExitPartly {
		c.save()
	}
}

// journals returns the names of the journals on all hosts, one for each run that has reached the host.
func (c *chaos) journals() (found []string) {
	for _, dir := range c.states() {
		some, _ := filepath.Glob(dir + "/r*.json")
		found = append(found, some...)
	}
	return found
}

// neverEmpty fails the test if a data dir that exists has no database, or if members of two clusters run.
func (c *chaos) neverEmpty() {
	c.t.Helper()
	clusters := map[uint64]string{}
	for _, m := range c.Members {
		if _, err := os.Stat(m.DataDir); err == nil {
			if _, err := os.Stat(m.DataDir + "/member/snap/db"); err != nil {
				c.t.Errorf("the killed command left %s without a database", m.Name)
			}
		}
		if id, ok := c.clusterOf(m); ok {
			clusters[id] = m.Name
		}
	}
	if len(clusters) > 1 {
		c.t.Errorf("after the killed command, members of two clusters run: %x", clusters)
	}
}

// clusterOf returns the id of the cluster that a member serves, and whether it answers: one that was started without a
// quorum does not.
func (c *chaos) clusterOf(m *etcdtest.Member) (id uint64, ok bool) {
	c.t.Helper()
	conn, err := net.DialTimeout("tcp", m.Addr(), time.Second)
	if err != nil {
		return 0, false
	}
	conn.Close()
	client, err := clientv3.New(c.ClientConfig(m.ClientURL))
	if err != nil {
		c.t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	status, err := client.Status(ctx, m.ClientURL)
	if err != nil {
		return 0, false
	}
	return status.Header.ClusterId, true
}

// expect fails the test unless the cluster is healthy and has exactly these rows, and nothing is left to be done.
func (c *chaos) expect(want []etcdtest.Row) {
	c.t.Helper()
	c.WaitHealthy(c.t)
	etcdtest.MustEqual(c.t, want, c.rows())
	c.settled()
}
