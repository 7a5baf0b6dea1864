package config

import (
	"os"
	"path/filepath"
	"reflect"
	"syscall"
	"testing"
)

// dropRoot lets the process be an ordinary user until the end of a test, which must not be parallel.
func dropRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		return
	}

	const nobody = 65534
	if err := syscall.Setresuid(nobody, nobody, 0); err != nil {
		t.Skipf("there is no other user than root: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Setresuid(0, 0, 0); err != nil {
			t.Fatal(err)
		}
	})
}

func TestSpoolOfOrdinaryUser(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", "/cache")
	dropRoot(t)

	const own = "/cache/requorum/spool"
	ofService := filepath.Join(t.TempDir(), "spool")
	for system, want := range map[string]string{"/absent/spool": own, "/usr/spool": own, ofService: ofService} {
		if got := defaultSpool("requorum.yaml", system); got != want {
			t.Errorf("beside %s, the spool is %s, want %s", system, got, want)
		}
	}

	const system = "/var/lib/requorum/spool"
	for text, want := range map[string]Path{small: own, small + "spool_dir: " + system: system} {
		c, err := parseChecked("requorum.yaml", []byte(text), os.LookupEnv)
		if err != nil {
			t.Fatal(err)
		}
		if c.SpoolDir != want {
			t.Errorf("the spool is %s, want %s, for:\n%s", c.SpoolDir, want, text)
		}
	}
}

// A struct tag cannot name the constant.
func TestSystemSpoolIsTheDefault(t *testing.T) {
	field, _ := reflect.TypeFor[Config]().FieldByName("SpoolDir")
	if got := field.Tag.Get("default"); got != SystemSpool {
		t.Errorf("spool_dir has the default %s, want %s", got, SystemSpool)
	}
}
