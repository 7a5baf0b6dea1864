package command

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/schematest"
)

// checkSchema fails the test if the command is requorum, and accepts a configuration that the JSON Schema rejects. It
// cannot see a file on another machine of a lab.
func (c *Command) checkSchema(t testing.TB) {
	t.Helper()
	if c.Args[0] != "requorum" {
		return
	}
	text, err := c.readConfig()
	if err != nil {
		return
	}
	rejection := schematest.Check(text)
	if rejection == nil {
		return
	}

	copied := filepath.Join(t.TempDir(), "requorum.yaml") // the test may be changing the file
	if err := os.WriteFile(copied, text, 0o600); err != nil {
		t.Fatal(err)
	}
	if exec.Command(c.program, "-c", copied, "config", "check", "--file-only").Run() == nil {
		t.Errorf("requorum accepts a file that its JSON Schema rejects: %v\n%s", rejection, text)
	}
}

// readConfig returns the configuration that the command has read or written, if that is a regular file.
func (c *Command) readConfig() ([]byte, error) {
	file := "requorum.yaml"
	for _, variable := range c.cmd.Env {
		if named, ok := strings.CutPrefix(variable, "REQUORUM_CONFIG="); ok {
			file = named
		}
	}
	if i := max(slices.Index(c.Args, "-c"), slices.Index(c.Args, "--config")); i > 0 && i+1 < len(c.Args) {
		file = c.Args[i+1]
	}
	if !filepath.IsAbs(file) {
		file = filepath.Join(c.cmd.Dir, file)
	}

	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil, os.ErrNotExist
	}
	return os.ReadFile(file)
}
