package cli

import (
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
)

// A FilePlace reports whether argument i of n can be a snapshot file. The name of the cluster is not counted.
type FilePlace func(i, n int) bool

// FirstArgument is the place of the file for a command whose first argument is never a key.
func FirstArgument(i, _ int) bool { return i == 0 }

// BesideKey is the place of the file for a command that takes one key. A single argument is that key.
func BesideKey(_, n int) bool { return n == 2 }

// AcceptFile lets an argument that is an existing file mean --from file:PATH, as for etcdutl. It must follow
// [App.ImplyCluster].
func AcceptFile(a *App, cmd *cobra.Command, place FilePlace) {
	validate, run := cmd.Args, cmd.RunE
	var rest []string
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		rest = args
		if i := findFile(a, cmd, args, place); i >= 0 {
			a.Flags = cmd.Flags() // arguments are checked before begin
			if err := MoveToFlag(a, args[i], "from", "file:"+args[i]); err != nil {
				return err
			}
			rest = slices.Delete(slices.Clone(args), i, i+1)
		}
		return validate(cmd, rest)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return run(cmd, rest) }
}

// findFile returns the index of the last argument that can be a snapshot file, or -1.
func findFile(a *App, cmd *cobra.Command, args []string, place FilePlace) int {
	if cmd.Flags().Changed("from") || cmd.Flags().Changed("path") || !slices.ContainsFunc(args, isFile) {
		return -1
	}
	names, err := a.ClusterNames(cmd)
	if err != nil { // the command reports a store that fails
		return -1
	}

	first := 0
	if slices.Contains(names, args[0]) {
		first = 1
	}
	for i, arg := range slices.Backward(args[first:]) {
		if isFile(arg) && place(i, len(args)-first) {
			return first + i
		}
	}
	return -1
}

// isFile reports whether a word is an existing file or data dir, and cannot be a cluster, an ID or a revision. A file
// such as the binary ./etcd must not change what a command means.
func isFile(word string) bool {
	info, err := os.Stat(word)
	if err == nil && info.IsDir() {
		_, _, err = dbfile.UserFile{Path: word}.Stat()
	}
	return err == nil && (info.Mode().IsRegular() || info.IsDir()) && !config.IsName(word)
}
