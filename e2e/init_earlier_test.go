package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Backups by flags have the cluster name default. The retention of init may delete them only if a person agrees.
func TestInitAfterBackupsByFlags(t *testing.T) {
	t.Parallel()
	const question = "also manage that backup"
	const serveBriefly = `requorum serve $flags 2>served &
for i in $(seq 600); do ls b/default/runs | grep -q watch && break; sleep .1; done; kill $!; wait $!`

	for name, c := range map[string]struct {
		backupFlags, then, initFlags, answers string
		asks, warns                           bool
		listed                                string
	}{
		"yes":            {answers: "y yes", asks: true, listed: `2 backups of cluster "default"`},
		"no":             {answers: "y no", asks: true, listed: "2 backups of 2 clusters"},
		"only Enter":     {answers: "y ''", asks: true, listed: "2 backups of 2 clusters"},
		"a script":       {initFlags: "--encrypt", answers: "yes", listed: "2 backups of 2 clusters"},
		"a name":         {initFlags: "etcd", answers: "y yes", listed: "2 backups of 2 clusters"},
		"another etcd":   {backupFlags: "--endpoints 127.0.0.1:2479", answers: "y yes", listed: "2 backups of 2 clusters"},
		"an earlier key": {backupFlags: "--recipient $key", answers: "y yes", listed: "2 backups of 2 clusters"},
		"cron":           {then: "requorum backup $flags", answers: "y yes", warns: true, listed: "3 backups of 2 clusters"},
		"serve":          {then: serveBriefly, answers: "y yes", warns: true, listed: "backups of 2 clusters"},
		"cron of the same name": {then: "requorum backup $flags", initFlags: "default", answers: "y", warns: true,
			listed: `3 backups of cluster "default"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			need.Programs(t, "script")

			r := inPrivate(t, `
up one 2379; up two 2479; flags='--store b --spool-dir s --allow-tmpfs-spool'
key=$(requorum keygen -f other.key 2>&1 | grep -o -m 1 'age1[a-z0-9]*')
requorum backup $flags `+c.backupFlags+`
`+c.then+`
printf '%s\n' `+c.answers+` |
	script -qec "stty cols 80; REQUORUM_DETAIL= requorum init $flags --endpoints 127.0.0.1:2379 `+c.initFlags+`" /dev/null
requorum list --store b`).Exits(t, command.ExitOK, c.listed)

			if strings.Contains(r.Stdout, question) != c.asks {
				t.Errorf("whether init asks must be %v:\n%s", c.asks, r.Stdout)
			}
			if strings.Contains(r.Stdout, "earlier backups of this etcd") != c.warns {
				t.Errorf("whether init warns must be %v:\n%s", c.warns, r.Stdout)
			}
			if strings.Contains(r.Stdout, "--allow-unsigned") {
				t.Errorf("init shows a note that needs no action:\n%s", r.Stdout)
			}
		})
	}
}

// A cron job from before init goes on, and the new service was never started.
func TestRestoreNamesNewerBackupsByFlags(t *testing.T) {
	t.Parallel()
	r := inPrivate(t, `
PATH=$PATH:`+filepath.Dir(etcdtest.Binary(t, "etcdctl", etcdtest.Latest))+`; flags='--store b --spool-dir s --allow-tmpfs-spool'
up one 2379; etcdctl put changed before; requorum backup $flags; $init
etcdctl put changed later; etcdctl put new later; requorum backup $flags
kill $!; wait $! || true; rm -r one
requorum repair --yes >shown 2>&1; cat shown
$(grep 'requorum restore-keys' shown | sed 's/URL/b/') --spool-dir s --allow-tmpfs-spool --yes
echo values: $(etcdctl get --prefix '' --print-value-only)
requorum restore dcs --plan --replace-healthy dcs 2>&1`).Exits(t, command.ExitOK, "values: later later")

	if n := strings.Count(r.Stdout, "has stored later writes"); n != 1 {
		t.Errorf("the warning is shown %d times, and only the repair needs it:\n%s", n, r.Stdout)
	}
}
