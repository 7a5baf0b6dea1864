package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// linkPairs is high for a benchmark, because the first election takes a random time of up to a second.
const linkPairs = 9

// BenchmarkSlowLink restores 1,000 keys on three hosts with systemd, each behind a link of 20 Mbit/s, and prints a
// table. The baseline runs scp, etcdutl and systemctl on all hosts at once. A time ends when every member serves.
func BenchmarkSlowLink(b *testing.B) {
	s, all := newDebians(b, 3)
	for _, h := range all {
		h.installTools(b)
		// The hosts share their control groups, so that equal units which start at the same moment can fail.
		h.file(b, "/etc/systemd/system/etcd.service.d/slice.conf", "[Service]\nSlice="+h.name+".slice\n", 0o644)
		h.installUnit(b, all)
		h.slow(b, 20)
	}
	client := s.client(b, s.hosts...)
	s.serves(b, client)
	etcdtest.MustFill(b, client, etcdtest.FillOptions{Keys: 1000, ValueSize: 200})
	d := s.debianDesk(b, "desk1", "{systemd: etcd}", debianData, all)
	d.run(b, "backup", "dcs").Exits(b, command.ExitOK)
	id, snapshot := firstBackup(b, d), filepath.Join(d.dir, "snapshot")
	d.run(b, "export", "dcs", id, "-f", snapshot).Exits(b, command.ExitOK)

	sentToEach := func(f func()) float64 {
		before := s.sentByDesk(b)
		f()
		return float64(s.sentByDesk(b)-before) / float64(len(all))
	}
	runs := func() { d.run(b, "runs", "dcs").Exits(b, command.ExitOK) }
	toNew, toPrepared := sentToEach(runs), sentToEach(runs)
	var ours, hand, ratios, sent []float64
	for n := range linkPairs {
		hand = append(hand, s.timeRestore(b, all, func() func() { return d.startByHand(b, all, snapshot, n) }))
		sent = append(sent, sentToEach(func() {
			ours = append(ours, s.timeRestore(b, all, func() func() {
				c := d.start(b, "restore", "dcs", "--yes", "--at", id)
				return func() { c.Wait(b).Exits(b, command.ExitOK) }
			}))
		}))
		ratios = append(ratios, ours[n]/hand[n])
	}
	ratio := median(ours) / median(hand)
	fmt.Fprintf(os.Stdout, `
| three hosts at 20 Mbit/s | result | target |
| --- | --- | --- |
| sent to a new host | %.1f MB | 25 MB |
| sent to a prepared host by runs | %.0f kB | 100 kB |
| sent to a prepared host by restore, with the data | %.0f kB | 100 kB, and the data |
| restore of 1,000 keys | %.2f s, by hand %.2f s: %.2f (%.2f-%.2f) | 1.0 |
`, toNew/1e6, toPrepared/1e3, median(sent)/1e3, median(ours), median(hand), ratio,
		slices.Min(ratios), slices.Max(ratios))
	b.ReportMetric(ratio, "x-baseline")
	b.ReportMetric(0, "ns/op")
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// installTools undoes installProgram, and adds etcdutl and the openssl that a server has.
func (h *debian) installTools(b *testing.B) {
	h.exec(b, "rm", "-r", "/var/tmp/requorum-0", "/usr/local/bin/openssl")
	must(b, "cp", etcdtest.Binary(b, "etcdutl", etcdtest.Latest), filepath.Join(h.bin, "etcdutl"))
	must(b, "cp", program(b, "openssl"), h.bin)
}

// timeRestore loses all data, starts a restore, and returns the seconds until every member serves.
func (s *site) timeRestore(b *testing.B, all []*debian, start func() (wait func())) float64 {
	for _, h := range all {
		h.lose(b)
		h.exec(b, "systemctl", "reset-failed")
	}
	begun := time.Now()
	wait := start()
	defer wait()
	for _, h := range all { // after a refused connection, etcd's client would wait a second
		for !s.listens(b, h.addr+":2379") && time.Since(begun) < time.Minute {
			time.Sleep(20 * time.Millisecond)
		}
	}
	s.serves(b, s.client(b, s.hosts...))
	return time.Since(begun).Seconds()
}

func (s *site) listens(b *testing.B, addr string) bool {
	conn, err := s.dial(b.Context(), addr)
	return err == nil && conn.Close() == nil
}

// startByHand starts the nth restore with etcd's tools.
func (d *desk) startByHand(b *testing.B, all []*debian, snapshot string, n int) (wait func()) {
	var initial []string
	for _, h := range all {
		initial = append(initial, h.name+"="+h.peerURL())
	}
	var group errgroup.Group
	for _, h := range all {
		group.Go(func() error {
			if err := d.runOpenSSH(b, "scp", "-O", snapshot, "root@"+h.addr+":/root/snapshot"); err != nil {
				return err
			}
			return d.runOpenSSH(b, "ssh", "root@"+h.addr, fmt.Sprintf("etcdutl snapshot restore /root/snapshot "+
				"--data-dir %s --name %s --initial-cluster %s --initial-cluster-token new-%d "+
				"--initial-advertise-peer-urls %s && chown -R etcd: %[1]s && systemctl start etcd",
				debianData, h.name, strings.Join(initial, ","), n, h.peerURL()))
		})
	}
	return func() {
		if err := group.Wait(); err != nil {
			b.Fatal(err)
		}
	}
}

// runOpenSSH runs ssh or scp at the desk.
func (d *desk) runOpenSSH(b *testing.B, program string, args ...string) error {
	all := append([]string{"netns", "exec", d.site.desk, program, "-q", "-o", "BatchMode=yes",
		"-i", filepath.Join(d.dir, ".ssh", "id_ed25519"),
		"-o", "UserKnownHostsFile=" + filepath.Join(d.dir, ".ssh", "known_hosts")}, args...)
	if out, err := exec.CommandContext(b.Context(), "ip", all...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s %v: %w: %s", program, args, err, out)
	}
	return nil
}
