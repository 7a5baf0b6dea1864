package wiring

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/memory"
)

// This file lets the commands that read keys take them from a [dbfile.UserFile].

// AddFile adds --from, which [Env.ClusterToRead] and [SourceFlags.UseFile] apply.
func (f *SourceFlags) AddFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.file, "from", "",
		"instead of the backups, read `file:PATH`: a snapshot, the copy of a data dir, or keys as JSON")
}

// HasFile reports whether the keys come from a snapshot file.
func (f *SourceFlags) HasFile() bool { return f.file != "" }

// HasKeyList reports whether the keys come from a file with JSON.
func (f *SourceFlags) HasKeyList() bool {
	path, isFile := strings.CutPrefix(f.file, "file:")
	return isFile && dbfile.UserFile{Path: path}.IsKeyList()
}

// UseFile makes the snapshot file, if there is one, the source of all states of c.
func (f *SourceFlags) UseFile(c *cluster.Cluster) error {
	if !f.HasFile() {
		return nil
	}
	path, isFile := strings.CutPrefix(f.file, "file:")
	if !isFile {
		return message.Usage("--from %s: write file:PATH", f.file)
	}
	file := dbfile.UserFile{Path: path, AcceptsKeyList: true}
	size, _, err := file.Stat()
	if err != nil {
		return message.Usage("--from: %v", err)
	}
	c.File = history.UserFileSource(file, size)
	return nil
}

// ClusterToRead is [Env.Cluster] for a command that writes nothing. With a snapshot file, it asks no store.
func (env *Env) ClusterToRead(f *SourceFlags, name string) (*cluster.Cluster, error) {
	if !f.HasFile() {
		return env.Cluster(f, name)
	}
	c, err := ClusterOrStoreless(env, f, name)
	if err != nil {
		return nil, err
	}

	c.Stores = map[string]storage.Store{}
	for _, store := range c.Settings.Stores {
		c.Stores[store] = memory.New(cli.Now)
	}
	return c, f.UseFile(c)
}
