package main

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
)

// The Makefile sets both when it links the program. main sets version for other builds. They must stay in package main,
// because the linker ignores -X main.version without such a variable.
var (
	version string
	commit  string
)

// moduleVersion returns the version that Go recorded. For go install …@VERSION, it is that of the module; for a build
// in a clone, it has time and commit. Without a version, as in tests, moduleVersion returns "dev".
func moduleVersion(info *debug.BuildInfo) string {
	if info == nil || info.Main.Version == "" || info.Main.Version == "(devel)" {
		return "dev"
	}
	return info.Main.Version
}

// thisBuild returns the description of this program.
func thisBuild() wiring.Build {
	v := wiring.Build{Version: version, Commit: commit, Go: runtime.Version(), Target: runtime.GOOS + "/" +
		runtime.GOARCH}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return v
	}
	for _, dep := range info.Deps {
		if dep.Path == "go.etcd.io/etcd/server/v3" {
			v.Etcd = dep.Version
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && v.Commit == "" {
			v.Commit = s.Value
		}
	}
	return v
}

func newVersionCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Say which requorum and which etcd library this is",
		Args:  a.ExactArgs(),
		RunE: func(*cobra.Command, []string) error {
			v := thisBuild()
			if a.JSON() {
				return a.PrintJSON(v)
			}
			fmt.Fprintf(a.Out, "requorum %s (commit %s, etcd library %s, %s, %s)\n", v.Version, cli.OrUnknown(v.Commit),
				cli.OrUnknown(v.Etcd), v.Go, v.Target)
			return nil
		},
	}
}
