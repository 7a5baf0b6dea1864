package machine

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore/hostapi"
)

// systemctlText is what systemctl show prints for a unit, before the values that a test adds.
const systemctlText = `Id=etcd.service
LoadState=loaded
NeedDaemonReload=no
UnitFileState=enabled
BoundBy=
PassEnvironment=
WorkingDirectory=
RootDirectory=
RootImage=
User=
Group=
DynamicUser=no
`

// How a unit would start etcd is read from its command, its environment and its environment files, as systemd expands
// them.
func TestUnitSettings(t *testing.T) {
	dir := t.TempDir()
	program := filepath.Join(dir, "etcd")
	files := map[string]string{
		program: etcdMain,
		filepath.Join(dir, "default"): "# settings\n; " +
			"more\nETCD_NAME=file\nETCD_DATA_DIR=\"/var/lib/file\"\nDAEMON_ARGS=\"--enable-pprof \\\n " +
			" --wal-dir=/wal\"\n" +
			"ETCD_LISTEN_PEER_URLS='https://10.0.0.1:2380'\nETCD_QUOTA_BACKEND_BYTES=8589934592\nnot an assignment\n",
	}
	for path, text := range files {
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	const rest = " ; ignore_errors=no ; start_time=[n/a] ; stop_time=[n/a] ; pid=0 ; code=(null) ; status=0/0 }\n"
	for _, c := range []struct {
		name, text string
		want       hostapi.Flags
	}{
		{"flags", "ExecStart={ path=" + program + " ; argv[]=" + program + " --name a --data-dir=/d " +
			"--force-new-cluster" +
			rest,
			hostapi.Flags{Name: "a", DataDir: "/d", ForceNewCluster: true, Complete: true}},
		{"etcd's own defaults", "WorkingDirectory=/var/lib/etcd\nExecStart={ path=" + program + " ; argv[]=" +
			program + rest,
			hostapi.Flags{Name: "default", DataDir: "/var/lib/etcd/default.etcd", Complete: true}},
		{"environment", "Environment=ETCD_NAME=e \"ETCD_DATA_DIR=/a b\" \"X=\\\"q\\\"\"\nExecStart={ path=" + program +
			" ; argv[]=" + program + rest,
			hostapi.Flags{Name: "e", DataDir: "/a b", Complete: true}},
		{"a file goes before the unit's environment",
			"Environment=ETCD_NAME=e ETCD_DATA_DIR=/e\nEnvironmentFiles=" + dir +
				"/missing (ignore_errors=yes)\nEnvironmentFiles=" + dir + "/default (ignore_errors=no)\n" +
				"ExecStart={ path=" + program + " ; argv[]=" + program + " $DAEMON_ARGS" + rest,
			hostapi.Flags{Name: "file", DataDir: "/var/lib/file", WALDir: "/wal",
				ListenPeer: []string{"https://10.0.0.1:2380"},
				QuotaBytes: 8 << 30, Complete: true}},
		{"a shell, as Red Hat has it", "EnvironmentFiles=" + dir + "/default (ignore_errors=no)\nExecStart={ " +
			"path=/bin/bash ; argv[]=/bin/bash -c GOMAXPROCS=$(nproc) " + program +
			rest,
			hostapi.Flags{Name: "file", DataDir: "/var/lib/file", ListenPeer: []string{"https://10.0.0.1:2380"},
				QuotaBytes: 8 << 30, Complete: true}},
		{"a dollar sign and an unset variable", "ExecStart={ path=" + program + " ; argv[]=" + program +
			" --name ${NOTHING}a$$b --data-dir /d" + rest,
			hostapi.Flags{DataDir: "/d"}},
		{"a variable of systemd", "ExecStart={ path=" + program + " ; argv[]=" + program +
			" --data-dir ${STATE_DIRECTORY} --name a" + rest, hostapi.Flags{Name: "a"}},
		{"variables that are unset, or set by env", "Environment=ETCD_NAME=a\nUnsetEnvironment=ETCD_NAME\n" +
			"ExecStart={ path=/usr/bin/env ; argv[]=/usr/bin/env ETCD_DATA_DIR=/d " + program + rest,
			hostapi.Flags{Name: "default", DataDir: "/d", Complete: true}},
		{"the environment of systemd", "ETCD_NAME=all\nExecStart={ path=" + program + " ; argv[]=" + program +
			" --data-dir /d" + rest, hostapi.Flags{Name: "all", DataDir: "/d", Complete: true}},
		{"bind mounts", "BindPaths=/srv:/var:rbind -/srv/e:/var/lib/etcd\nExecStart={ path=" + program + " ; argv[]=" +
			program + " --name a --data-dir /var/lib/etcd --wal-dir /var/wal" + rest,
			hostapi.Flags{Name: "a", DataDir: "/srv/e", WALDir: "/srv/wal", Complete: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			show(t, systemctlText+c.text)
			c.want.From, c.want.Program, c.want.WithoutV2 = "unit etcd.service", program, c.want.Complete
			o := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound)
			if o.Flags == nil || !reflect.DeepEqual(*o.Flags, c.want) {
				t.Errorf("%+v\nwant %+v", o.Flags, c.want)
			}
			if o.Owner == nil || o.Owner.UID != 0 {
				t.Errorf("a unit without User= runs as %+v", o.Owner)
			}
			for _, p := range o.Problems {
				if p.Check != "permissions" { // this machine need not have systemd
					t.Errorf("%+v", p)
				}
			}
		})
	}
	for name, text := range map[string]string{
		"a container": "ExecStart={ path=/usr/bin/docker ; argv[]=/usr/bin/docker run -v /var/lib/etcd:/data etcd " +
			"--data-dir /data" + rest,
		"a chroot": "RootDirectory=/srv\nExecStart={ path=" + program + " ; argv[]=" + program +
			" --data-dir /d" + rest,
		"a script": "ExecStart={ path=/opt/run ; argv[]=/opt/run etcdish" + rest,
	} {
		show(t, systemctlText+text)
		if o := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound); o.Flags != nil {
			t.Errorf("%s: flags that mean something else are taken for etcd's: %+v", name, o.Flags)
		}
	}
}

// What an old systemd does not show is read from the unit's files, or is unknown.
func TestUnitWithHiddenValues(t *testing.T) {
	dir := t.TempDir()
	program, unit := filepath.Join(dir, "etcd"), filepath.Join(dir, "etcd.service")
	etcdtest.WriteScript(t, program, etcdMain)
	const hidden = "Environment=ETCD_NAME=h1 [unprintable]\nBindPaths=[unprintable]\nLoadError=[unprintable]\n"
	const spaced = "Environment=ETCD_NAME=%H \\\n 'ARGS=--data-dir /d'\n"

	for _, c := range []struct {
		name, shown, written string
		dataDir              string // "": the settings are unknown
	}{
		{"an assignment with a space", hidden, spaced, "/d"},
		{"one that is replaced", hidden, `Environment="ARGS=--data-dir /old"` + "\n" + spaced, "/d"},
		{"a specifier", hidden, `Environment="ARGS=--data-dir /%H"`, ""},
		{"other files than systemd has read", hidden, "Environment=ETCD_NAME=h1", ""},
		{"mounts", hidden, spaced + "BindPaths=/srv:/d", ""},
		{"a drop-in with a space in its name", hidden + "DropInPaths=[unprintable]\n", spaced, ""},
		{"an environment file", "EnvironmentFiles=[unprintable]\n", "", ""},
	} {
		if err := os.WriteFile(unit, []byte("[Service]\n"+c.written+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		show(t, systemctlText+c.shown+"FragmentPath="+unit+"\nExecStart={ path="+program+" ; argv[]="+program+
			" $ARGS ; ignore_errors=no }\n")
		o := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound)

		problems := slices.DeleteFunc(o.Problems, func(p hostapi.Problem) bool { return p.Check == "permissions" })
		isUnknown := o.Flags == nil && len(problems) == 1 && problems[0].Warn
		isKnown := o.Flags != nil && o.Flags.Complete && o.Flags.Name == "h1" && len(problems) == 0
		isRight := isUnknown
		if c.dataDir != "" {
			isRight = isKnown && o.Flags.DataDir == c.dataDir
		}
		if !isRight {
			t.Errorf("%s: flags %+v, problems %+v; want data dir %q", c.name, o.Flags, problems, c.dataDir)
		}
	}

	show(t, strings.Replace(systemctlText, "\nUser=", "\nUser=[unprintable]", 1))
	if owner := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound).Owner; owner != nil {
		t.Errorf("a hidden user is taken for %+v", owner)
	}
}

// The settings of a container are not read from its unit, but force-new-cluster is found there.
func TestForcedClusterInQuadlet(t *testing.T) {
	const source = "/etc/containers/systemd/etcd.container"
	file := filepath.Join(t.TempDir(), "etcd.env")
	if err := os.WriteFile(file, []byte("ETCD_NAME=a\nETCD_FORCE_NEW_CLUSTER=true\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	for args, isForced := range map[string]bool{
		"quay.io/coreos/etcd etcd --name a --force-new-cluster":  true,
		"--env ETCD_FORCE_NEW_CLUSTER=true quay.io/coreos/etcd":  true,
		"--env-file " + file + " quay.io/coreos/etcd":            true,
		"--env ETCD_FORCE_NEW_CLUSTER=false quay.io/coreos/etcd": false,
		"quay.io/coreos/etcd etcd --force-new-cluster=false":     false,
	} {
		show(t, systemctlText+"SourcePath="+source+"\nExecStart={ path=/usr/bin/podman ; argv[]=/usr/bin/podman run "+
			args+" ; ignore_errors=no }\n")
		problems := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound).Problems
		isNamed := slices.ContainsFunc(problems, func(p hostapi.Problem) bool {
			return p.Check == "flags" && !p.Warn && strings.Contains(p.Detail, source)
		})
		if isNamed != isForced {
			t.Errorf("podman run %s: %+v", args, problems)
		}
	}
}

// What would keep a unit from being started is found before anything is stopped.
func TestUnitProblems(t *testing.T) {
	dir := t.TempDir()
	for _, c := range []struct {
		name, from, to string
		warn           bool
	}{
		{"no unit", "LoadState=loaded", "LoadState=not-found", false},
		{"is masked", "LoadState=loaded", "LoadState=masked", false},
		{"is bad-setting", "LoadState=loaded", "LoadState=bad-setting", false},
		{"daemon-reload", "NeedDaemonReload=no", "NeedDaemonReload=yes", false},
		{"is disabled", "UnitFileState=enabled", "UnitFileState=disabled", true},
		{"patroni.service are bound", "BoundBy=", "BoundBy=patroni.service", true},
		{"is not there: it would not start", "BoundBy=", "EnvironmentFiles=" + dir +
			"/missing (ignore_errors=no)", false},
		{"starts " + dir + "/etcd, which is not there", "BoundBy=", "ExecStart={ path=" + dir +
			"/etcd ; argv[]=" + dir +
			"/etcd --name a ; ignore_errors=no }", false},
	} {
		show(t, strings.Replace(systemctlText, c.from, c.to, 1))
		o := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound)
		if !slices.ContainsFunc(o.Problems, func(p hostapi.Problem) bool {
			return strings.Contains(p.Detail, c.name) &&
				p.Warn == c.warn
		}) {
			t.Errorf("%s: %+v", c.to, o.Problems)
		}
	}
}

func TestUnknownFlagNamesItsFile(t *testing.T) {
	program := etcdtest.Binary(t, "etcd", etcdtest.Latest)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"unit":    "[Service]\nExecStart=" + program + " $ARGS\n",
		"default": "ARGS=\"--name a --enable-v2=true\"\n",
		"later":   "# ARGS=--enable-v2\nOTHER=--enable-v2-too\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	show(t, "Id=etcd.service\nLoadState=loaded\nFragmentPath="+dir+"/unit\n"+
		"EnvironmentFiles="+dir+"/default (ignore_errors=no)\nEnvironmentFiles="+dir+"/later (ignore_errors=no)\n"+
		"ExecStart={ path="+program+" ; argv[]="+program+" $ARGS ; ignore_errors=no }\n")
	forecast := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound)
	problems := forecast.AskFlags(t.Context(), Account{})
	if len(problems) != 1 || !strings.HasSuffix(problems[0].Detail, " has it from "+dir+"/default") {
		t.Errorf("the problems are %+v", problems)
	}
}

// show puts a systemctl into the PATH that answers every call with a text.
func show(t *testing.T, text string) {
	t.Helper()
	dir := t.TempDir()
	etcdtest.WriteScript(t, filepath.Join(dir, "systemctl"), "#!/bin/sh\nprintf %s \"$SHOWN\"\n")
	t.Setenv("SHOWN", text)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}
