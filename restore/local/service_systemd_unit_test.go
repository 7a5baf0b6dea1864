package local

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/restore"
)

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
	dirs := &memberDirs{member: restore.Member{Service: restore.Service{Systemd: "etcd"}}}
	problems := dirs.service().forecast(t.Context()).askFlags(t.Context(), account{})
	if len(problems) != 1 || !strings.HasSuffix(problems[0].Detail, " has it from "+dir+"/default") {
		t.Errorf("the problems are %+v", problems)
	}
}
