package ssh

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestTrustedPrograms shows which programs may run on hosts without being named in Options.Binaries.
func TestTrustedPrograms(t *testing.T) {
	dir := t.TempDir()
	self, path := filepath.Join(dir, "requorum"), filepath.Join(dir, "requorum-linux-arm64")
	for _, p := range []string{self, path} {
		if err := os.WriteFile(p, nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if !isTrustedProgram(path, self) {
		t.Error("a program of the same owner is not trusted")
	}
	if err := os.Chmod(path, 0o775); err != nil {
		t.Fatal(err)
	}
	if isTrustedProgram(path, self) {
		t.Error("a program that a group may write to is trusted")
	}
	if err := os.Chmod(path, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path, path+"2"); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(path+"2", path); err != nil {
		t.Fatal(err)
	}
	if isTrustedProgram(path, self) {
		t.Error("a symbolic link is trusted")
	}
	if os.Getuid() == 0 {
		if err := os.Chown(path+"2", 1500, 1500); err != nil {
			t.Fatal(err)
		}
		if isTrustedProgram(path+"2", self) {
			t.Error("another user's program is trusted")
		}
	}
}

// A program from elsewhere must not copy the package's builds to hosts, because their version may differ.
func TestOtherProgramDirs(t *testing.T) {
	for self, want := range map[string][]string{
		"/usr/bin/requorum":       {"/usr/lib/requorum", "/usr/bin"},
		"/usr/local/bin/requorum": {"/usr/local/bin"},
	} {
		if got := otherProgramDirs(self); !slices.Equal(got, want) {
			t.Errorf("%s searches %q, want %q", self, got, want)
		}
	}
}
