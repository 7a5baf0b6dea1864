package machine

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// A word of a unit's command is etcd only if it is run. What another program could change is unknown.
func TestUnitsThatWrapEtcd(t *testing.T) {
	bin := t.TempDir()
	etcdtest.WriteScript(t, filepath.Join(bin, "etcd"), etcdMain)
	type settings struct {
		isEtcd, complete bool
		dataDir          string
	}
	for line, want := range map[string]settings{
		"/usr/bin/env etcd": {true, true, "/default.etcd"},
		"/bin/sh -c exec etcd --data-dir /d >/var/log/etcd 2>&1":   {true, true, "/d"},
		"/bin/bash -c GOMAXPROCS=$(nproc) etcd --data-dir /d":      {true, true, "/d"},
		"/usr/bin/ionice -c2 -n 0 BIN/etcd --data-dir /d":          {true, true, "/d"},
		"/usr/bin/snap run etcd":                                   {true, false, ""},
		"/usr/bin/env PATH=/nowhere etcd":                          {true, false, ""},
		"/bin/sh -c ETCD_DATA_DIR=$(pwd) etcd":                     {true, false, ""},
		"/bin/sh -c . /etc/default/etcd; exec etcd":                {true, false, ""},
		"/bin/sh -c cd /var/lib/etcd && exec etcd --data-dir data": {true, false, "/var/lib/etcd/data"},
		"/usr/bin/sudo -u etcd BIN/etcd --data-dir /d":             {true, false, "/d"},
		"/usr/bin/tar -cf /backup.tar /var/lib/etcd":               {},
		"/bin/sh -c systemctl stop etcd; cp -a /var/lib/etcd /b":   {},
		"/bin/sh -c docker run image BIN/etcd --data-dir /d":       {},
	} {
		show(t, systemctlText+"Environment=PATH="+bin+"\nExecStart={ path="+strings.Fields(line)[0]+" ; argv[]="+
			strings.ReplaceAll(line, "BIN", bin)+" ; ignore_errors=no }\n")
		o := LaunchOfUnit(t.Context(), Systemctl{}, "etcd.service", AsFound)
		var got settings
		if o.Flags != nil {
			got = settings{IsEtcd(o.Flags.Program), o.Flags.Complete, o.Flags.DataDir}
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", line, got, want)
		}
		for _, p := range o.Problems {
			if p.Check != "permissions" { // this machine need not have systemd
				t.Errorf("%s: %+v", line, p)
			}
		}
	}
}

func TestStartsContainer(t *testing.T) {
	for line, want := range map[string]bool{
		"/usr/bin/docker run --rm --name etcd image":    true,
		"/bin/sh -c docker run --name=etcd image":       true,
		"/usr/bin/docker start -a etcd":                 true,
		"/usr/bin/docker run --name etcd-backup etcd":   false,
		"/usr/bin/docker exec etcd etcdctl snapshot":    false,
		"/usr/local/bin/etcd --name etcd --data-dir /d": false,
	} {
		if got := startsContainer(strings.Fields(line), "etcd"); got != want {
			t.Errorf("%s: got %v", line, got)
		}
	}
}
