package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/requorum/requorum/internal/message"
)

// This file accepts what people type for etcdctl.

// OwnFlagName returns our name for a flag of etcdctl.
func OwnFlagName(_ *pflag.FlagSet, name string) pflag.NormalizedName {
	return pflag.NormalizedName(cmp.Or(map[string]string{"cacert": "ca", "rev": "at"}[name], name))
}

// keyIsPrefix is the hidden flag that stands for --prefix without a value, in commands whose --prefix also takes one.
const keyIsPrefix = "key-is-prefix"

// AddKeyIsPrefix lets a command accept --prefix without a value; see MarkBarePrefix.
func AddKeyIsPrefix(cmd *cobra.Command, set *bool) {
	cmd.Flags().BoolVar(set, keyIsPrefix, false, "")
	cmd.Flag(keyIsPrefix).Hidden = true
}

// MarkBarePrefix replaces each --prefix that no value follows by keyIsPrefix, if the command has that flag.
func MarkBarePrefix(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil || cmd.Flag(keyIsPrefix) == nil {
		return args
	}
	args = slices.Clone(args)
	for i, arg := range args {
		if arg == "--prefix" && !slices.Contains(args[:i], "--") && (i+1 == len(args) || isFlag(cmd, args[i+1])) {
			args[i] = "--" + keyIsPrefix
		}
	}
	return args
}

// rejectClusterAsPrefix rejects "--prefix CLUSTER KEY", where the flag has taken the cluster for its value.
func (a *App) rejectClusterAsPrefix(cmd *cobra.Command, args []string) error {
	i := slices.Index(a.Args, "--prefix")
	if cmd.Flag(keyIsPrefix) == nil || len(args) != 1 || i < 0 || i+1 == len(a.Args) || isFlag(cmd, a.Args[i+1]) ||
		strings.Contains(a.Args[i+1], "/") {
		return nil
	}
	if clusters := a.ReadableConfig().Clusters; clusters[args[0]] != nil || clusters[a.Args[i+1]] == nil {
		return nil
	}
	moved := a.call
	moved.Args = slices.Concat(a.Args[:i], a.Args[i+1:])
	return message.Usage("--prefix has taken the cluster %s for its value. Write it after the key:\n  %s", a.Args[i+1],
		moved.Repeat([]message.Flag{message.Switch("--prefix")}))
}

// isFlag reports whether an argument is a flag of a command, or the end of the flags.
func isFlag(cmd *cobra.Command, arg string) bool {
	name, _, _ := strings.Cut(arg, "=")
	if long, isLong := strings.CutPrefix(name, "--"); isLong {
		return long == "" || cmd.Flag(long) != nil
	}
	return len(name) == 2 && name[0] == '-' && cmd.Flags().ShorthandLookup(name[1:]) != nil
}
