//go:build linux

package local

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

// A data_dir that names another program's folder is refused; an empty one, and one whose member was lost, are not.
func TestForeignDataDir(t *testing.T) {
	for _, tc := range []struct {
		name    string
		files   []string
		refused bool
	}{
		{"nothing", nil, false},
		{"a new file system", []string{"lost+found/"}, false},
		{"another program's", []string{"PG_VERSION", "base/"}, true},
		{"the home of etcd's user", []string{".bashrc", ".cache/"}, false},
		{"the certificates of --auto-tls", []string{"fixtures/"}, false},
		{"the home of another program's user", []string{".bashrc", "PG_VERSION"}, true},
		{"a lost member next to its configuration", []string{"config", "member/"}, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRig(t, t.TempDir())
			for _, f := range tc.files {
				path := filepath.Join(r.member.DataDir, f)
				err := os.MkdirAll(path, 0o700)
				if err == nil && !strings.HasSuffix(f, "/") {
					err = errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600))
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			s, err := r.h.Inspect(t.Context(), hostapi.InspectRequest{Member: r.member, Deep: true})
			if err != nil {
				t.Fatal(err)
			}
			refused := slices.ContainsFunc(s.Problems, func(p hostapi.Problem) bool {
				return !p.Warn &&
					strings.Contains(p.Detail, "another program's")
			})
			if refused != tc.refused {
				t.Errorf("refused: %v, problems %+v", refused, s.Problems)
			}
		})
	}
}
