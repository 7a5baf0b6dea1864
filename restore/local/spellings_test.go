package local

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

const (
	urlFlags = " --listen-client-urls CLIENT --advertise-client-urls=CLIENT -listen-peer-urls PEER"
	urlKeys  = "\nlisten-client-urls: CLIENT\nadvertise-client-urls: 'CLIENT'\nlisten-peer-urls: \"PEER\" # a comment\n"
)

// spellings are start commands, each with a file etcd.yml. Some are wrong.
var spellings = []struct{ name, command, file string }{
	{"defaults", "ETCD" + urlFlags, ""},
	{"flags", "ETCD --enable-pprof -name a --name=b --data-dir 'DIR/x y' --wal-dir w --force-new-cluster=0" + urlFlags,
		""},
	{"environment", "ETCD_NAME=e ETCD_WAL_DIR= ETCD_DATA_DIR=DIR/d ETCD_FORCE_NEW_CLUSTER=T ETCD" + urlFlags, ""},
	{"file", "ETCD_DATA_DIR=DIR/no ETCD --name no --config-file etcd.yml",
		"name: a\ndata-dir: \"DIR/x\" # comment\nwal-dir: null\nforce-new-cluster: True" + urlKeys},
	{"other YAML", "ETCD_CONFIG_FILE=DIR/etcd.yml ETCD",
		"\ufeff---\r\nx: &n a\r\nName: *n\r\ndata-dir: >-\r\n  DIR/x\r\nforce-new-cluster: no" + urlKeys},
	{"JSON", "ETCD --config-file=DIR/etcd.yml", `{"name":"j","wal-dir":"DIR/w","listen-client-urls":"CLIENT",` +
		`"advertise-client-urls":"CLIENT","listen-peer-urls":"PEER"}`},
	{"capital scheme", "ETCD --listen-client-urls CLIENT --advertise-client-urls CAPITAL --listen-peer-urls PEER", ""},
	{"flag and variable", "ETCD_NAME=a ETCD --name a" + urlFlags, ""},
	{"truth value apart", "ETCD" + urlFlags + " --force-new-cluster false", ""},
	{"no number", "ETCD_QUOTA_BACKEND_BYTES=8G ETCD" + urlFlags, ""},
	{"no scheme", "ETCD" + urlFlags + " --initial-advertise-peer-urls 127.0.0.1:1", ""},
	{"unknown flag", "ETCD --name a --no-such=1" + urlFlags, ""},
	{"other number", "ETCD --snapshot-count 1e3" + urlFlags, ""},
	{"slow heartbeat", "ETCD --heartbeat-interval 500" + urlFlags, ""},
	{"no retention", "ETCD --auto-compaction-retention soon" + urlFlags, ""},
	{"no level", "ETCD --logger zap --log-level loud" + urlFlags, ""},
	{"log is lost", "ETCD --logger zap --log-outputs DIR/lost/log" + urlFlags, ""},
	{"nothing advertised", "ETCD --listen-client-urls CLIENT --listen-peer-urls PEER", ""},
	{"text as number", "ETCD --config-file DIR/etcd.yml", "snapshot-count: 10k" + urlKeys},
	{"number as text", "ETCD --config-file DIR/etcd.yml", "auto-compaction-retention: 1" + urlKeys},
	{"file is lost", "ETCD --config-file DIR/lost.yml", ""},
	{"file is no YAML", "ETCD --config-file DIR/etcd.yml", "name: [" + urlKeys},
	{"text as truth value", "ETCD --config-file DIR/etcd.yml", "force-new-cluster: 'true'" + urlKeys},
}

// The checks of a restore fail exactly if etcd does not start. Otherwise they and init see what the server uses.
func TestSettingsAgreeWithEtcd(t *testing.T) {
	need.Tier(t, need.Test)
	for _, version := range etcdtest.UsualVersions() {
		for _, spelling := range spellings {
			t.Run(version+" "+spelling.name, func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				url := func() string { return fmt.Sprint("http://127.0.0.1:", etcdtest.FreePort(t)) }
				client, peer := url(), url()
				fill := strings.NewReplacer("_DIR", "_DIR", "ETCD_", "ETCD_", "DIR", dir, "CLIENT", client, "PEER", peer,
					"CAPITAL", strings.ToUpper(client), "ETCD", "exec "+etcdtest.Binary(t, "etcd", version)).Replace
				if err := os.WriteFile(filepath.Join(dir, "etcd.yml"), []byte(fill(spelling.file)), 0o600); err != nil {
					t.Fatal(err)
				}
				start := "cd " + dir + " && " + fill(spelling.command)
				forecast := machine.LaunchOfCommand(start, dir, machine.AsFound)
				forecast.Problems = append(forecast.Problems, forecast.AskFlags(t.Context(), machine.Account{})...)
				log := filepath.Join(dir, "log")
				server := etcdtest.NewProgram(t, log)
				server.Start(t, "sh", "-c", start)
				member, started := awaitMember(t, server, client)
				if started == slices.ContainsFunc(forecast.Problems, func(p hostapi.Problem) bool { return !p.Warn }) {
					t.Fatalf("etcd has started: %t; problems: %v", started, forecast.Problems)
				}
				if !started {
					return
				}
				servers, err := Servers(t.Context())
				i := slices.IndexFunc(servers, func(s Server) bool { return s.PID == server.PID() })
				if i < 0 {
					t.Fatalf("the server is not found: %v", err)
				}
				output, _ := os.ReadFile(log) // the comparison fails without it
				f, would := servers[i].Flags, forecast.Flags
				wal := filepath.Join(f.DataDir, "member/wal")
				if f.WALDir != "" {
					wal = f.WALDir
				}
				logs, _ := filepath.Glob(wal + "/*.wal") // the pattern is well formed
				_, err = os.Stat(filepath.Join(f.DataDir, "member/snap/db"))
				if f.Name != member.Name || !slices.Equal(f.AdvertiseClient, member.ClientURLs) || err != nil || logs == nil ||
					!slices.Equal(f.ListenPeer, []string{peer}) || f.ForceNewCluster != isForced(string(output)) {
					t.Errorf("%+v is read of member %+v: %v\n%s", f, member, err, output)
				}
				if compareFlags(f, would) != nil || would.ForceNewCluster != f.ForceNewCluster || would.WALDir != f.WALDir {
					t.Errorf("the start command has %+v, the process %+v", would, f)
				}
			})
		}
	}
}

func TestStartCommandsWithShell(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"etcd": "", "on.env": "export ETCD_FORCE_NEW_CLUSTER='true'\n",
		"off.env": "# ETCD_FORCE_NEW_CLUSTER=true\nETCD_FORCE_NEW_CLUSTER=false\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for start, want := range map[string]string{
		`@/etcd --data-dir "$REQUORUM_DATA_DIR" --name ${REQUORUM_MEMBER}`: "/d a, complete: true",
		"@/etcd --data-dir /d \\\n --name a":                               "/d a, complete: true",
		"@/etcd --data-dir $HOME/d --name $(hostname -s)":                  " , complete: false",
		"set -a; . @/off.env; @/etcd --data-dir /d":                        "/d , complete: false",
		"set -a; . @/on.env; @/etcd --data-dir /d":                         "refused",
		"sh -c '@/etcd --force-new-cluster'":                               "refused",
	} {
		m := hostapi.Member{Name: "a", DataDir: "/d", Service: hostapi.Service{Start: strings.ReplaceAll(start, "@", dir)}}
		o, got := commands{&memberDirs{member: m}}.forecast(t.Context()), "refused"
		if len(o.Problems) == 0 {
			got = fmt.Sprint(o.Flags.DataDir, " ", o.Flags.Name, ", complete: ", o.Flags.Complete)
		}
		if got != want {
			t.Errorf("%s: %q, want %q: %v", start, got, want, o.Problems)
		}
	}
}

// isForced reports whether a server has logged force-new-cluster.
func isForced(log string) bool {
	return strings.Contains(log, `"force-new-cluster":true`) || strings.Contains(log, "force new cluster")
}

// awaitMember returns the only member of a server, once it has published itself. ok is false if the server ends.
func awaitMember(t *testing.T, server *etcdtest.Program, url string) (_ etcd.Member, ok bool) {
	t.Helper()
	client, err := etcd.Dial(etcd.Options{Endpoints: []string{url}, DialTimeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for deadline := time.Now().Add(2 * time.Minute); server.Running(); time.Sleep(100 * time.Millisecond) {
		if members, _ := client.Members(t.Context()); len(members) == 1 && len(members[0].ClientURLs) > 0 {
			return members[0], true
		}
		if time.Now().After(deadline) {
			t.Fatal("etcd neither serves nor ends")
		}
	}
	return etcd.Member{}, false
}
