package wiring

import (
	"github.com/spf13/pflag"
)

// AddDataDir adds --data-dir, for the search on this machine.
func AddDataDir(flags *pflag.FlagSet, dir *string) {
	flags.StringVar(dir, "data-dir", "", "data `DIR` of the etcd on this machine, if no unit or manifest names it")
}
