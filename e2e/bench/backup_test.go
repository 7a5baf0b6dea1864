package bench

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/requorum/requorum/internal/etcdtest"
)

// memoryTarget bounds what all processes of a backup take together.
const memoryTarget = 200 << 20

// A backupStore is a directory for encrypted backups.
type backupStore struct {
	dir, spool   string
	identity     *age.X25519Identity
	identityFile string
	program      string // the requorum that uses the store
}

func newBackupStore(b *testing.B) backupStore {
	b.Helper()
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		b.Fatal(err)
	}
	dir := workDir(b)
	path := filepath.Join(dir, "identity")
	if err := os.WriteFile(path, []byte(identity.String()+"\n"), 0o600); err != nil {
		b.Fatal(err)
	}
	return backupStore{filepath.Join(dir, "store"), filepath.Join(dir, "spool"), identity, path, requorum(b)}
}

// backup is a command that takes a backup of the member at the endpoint.
func (to backupStore) backup(b *testing.B, endpoint string) *task {
	b.Helper()
	return newTask(b, to.program, "backup", "dcs", "-q", "-o", "json", "--endpoints", endpoint,
		"--store", "file://"+to.dir, "--recipient", to.identity.Recipient().String(), "--spool-dir", to.spool,
		"--allow-tmpfs-spool")
}

// taken is the output of requorum backup.
type taken struct {
	ID       string
	Revision int64
	Keys     int64
	Seconds  map[string]float64
	Data     struct {
		Bytes       int64
		StoredBytes int64 `json:"stored_bytes"`
	}
}

func (e execution) taken(b *testing.B) (t taken) {
	b.Helper()
	if err := json.Unmarshal(e.stdout, &t); err != nil {
		b.Fatalf("read what requorum backup printed: %v\n%s", err, e.stdout)
	}
	return t
}

// save is the bare command: the database to disk, and nothing else.
func save(b *testing.B, endpoint, path string) *task {
	b.Helper()
	return newTask(b, etcdctl(b), "--endpoints", endpoint, "--command-timeout=10m", "snapshot", "save", path)
}

// BenchmarkBackupOverLink compares backups of a member on another machine, at the end of a link of 1 Gbit/s: a proxy
// that lets so much through.
func BenchmarkBackupOverLink(b *testing.B) {
	s := readSettings(b)
	for _, d := range []database{
		{bytes: s.of(0.3e9), value: 2000}, {bytes: s.of(1.5e9), value: 2000}, {bytes: s.of(1.5e9), value: 256},
	} {
		b.Run(d.String(), func(b *testing.B) {
			servers, holds := d.start(b)
			link := etcdtest.NewProxy(b, strings.TrimPrefix(servers.Endpoints()[0], "http://"))
			link.Set(etcdtest.Fault{UpRate: 1e9 / 8, DownRate: 1e9 / 8})
			compareBackups(b, s, newBackupStore(b), holds, "http://"+link.Addr()).report(b)
			if _, down := link.Bytes(); down < 2*int64(s.pairs)*holds.Bytes {
				b.Fatalf("only %d bytes came over the link", down)
			}
		})
	}
}

// compareBackups compares backups of a cluster: checked, compressed, encrypted and stored by requorum,
// or as they are by etcdctl. The second baseline also compresses, encrypts and stores them; its target is 1.0.
func compareBackups(b *testing.B, s settings, to backupStore, holds contents, endpoints ...string) *comparison {
	b.Helper()
	path := filepath.Join(workDir(b), "snapshot")
	c := &comparison{what: "back up", of: holds, oursIs: "requorum backup", baseIs: "etcdctl snapshot save", unit: "s",
		secondIs: "etcdctl, zstd, age", target: 1.15}
	var stored, raw int64
	stages := map[string]series{}
	c.compareRuns(s.pairs, func() execution {
		settle(b)
		time.Sleep(time.Second) // a backup waits if the same revision was backed up in the same second
		t := to.backup(b, strings.Join(endpoints, ","))
		t.watch = true
		e := t.run(b)
		done := e.taken(b)
		if done.Keys != holds.Keys {
			b.Fatalf("the backup holds %d keys, and the database %d", done.Keys, holds.Keys)
		}
		stored, raw = done.Data.StoredBytes, done.Data.Bytes
		for stage, seconds := range done.Seconds {
			stages[stage] = append(stages[stage], seconds)
		}
		return e
	}, func() execution {
		settle(b)
		e := save(b, endpoints[0], path).run(b)
		c.second = append(c.second, e.seconds+to.packByHand(b, path).seconds)
		remove(b, path)
		return e
	})
	c.remark("%-26s %s", "target 1.0 of the second", met(c.ours.median() <= c.second.median()))
	c.remark("%-26s %.0f MB as %.0f MB, compressed and encrypted", "stored", float64(raw)/1e6, float64(stored)/1e6)
	for _, stage := range slices.Sorted(maps.Keys(stages)) {
		c.remark("  %-24s %s", stage, stages[stage].text("s"))
	}
	return c
}

// packByHand compresses and encrypts a snapshot on all processors, and waits until the result is on the disk.
func (to backupStore) packByHand(b *testing.B, snapshot string) execution {
	b.Helper()
	packed := snapshot + ".zst.age"
	defer remove(b, packed)
	return run(b, "bash", "-o", "pipefail", "-c", `zstd -q -T0 -c "$1" | age -r "$2" -o "$3" && sync "$3"`, "pack",
		snapshot, to.identity.Recipient().String(), packed)
}

func remove(b *testing.B, path string) {
	b.Helper()
	if err := os.Remove(path); err != nil {
		b.Fatal(err)
	}
}
