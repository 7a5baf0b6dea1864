package wiring

import (
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
)

// This file lets the commands that read keys take them from a snapshot file.

// AddFile adds --from, which [Env.TargetToRead] and [SourceFlags.UseFile] apply.
func (f *SourceFlags) AddFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.file, "from", "", "read a snapshot file instead of the backups, as `file:PATH`")
}

// HasFile reports whether the keys come from a snapshot file.
func (f *SourceFlags) HasFile() bool { return f.file != "" }

// UseFile makes the snapshot file, if there is one, the source of all states of t.
func (f *SourceFlags) UseFile(t *Target) error {
	if !f.HasFile() {
		return nil
	}
	path, isFile := strings.CutPrefix(f.file, "file:")
	if !isFile {
		return message.Usage("--from %s: write file:PATH", f.file)
	}
	info, err := os.Stat(path)
	if err != nil {
		return message.Usage("--from: %v", err)
	}
	t.File = history.FileSource(path, info.Size())
	return nil
}

// TargetToRead is [Env.TargetOr] for a command that writes nothing. With a snapshot file, it asks no store.
func (env *Env) TargetToRead(f *SourceFlags, name string) (*Target, error) {
	if !f.HasFile() {
		return env.TargetOr(f, name)
	}
	t, err := TargetOrStoreless(env, f, name)
	if err != nil {
		return nil, err
	}

	t.Stores = map[string]storage.Store{}
	for _, store := range t.Settings.Stores {
		t.Stores[store] = memory.New(cli.Now)
	}
	return t, f.UseFile(t)
}
