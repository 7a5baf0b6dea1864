package wiring

import (
	"github.com/spf13/cobra"

	"github.com/requorum/requorum/internal/history"
)

// PointJSON returns the fields of a point in JSON. backup is empty if the state is from the running cluster.
func PointJSON(p history.Point) map[string]any {
	fields := map[string]any{"revision": p.Revision, "backup": p.Backup.ID, "exact": p.Exact()}
	if p.Partial() {
		fields["partial"] = true
	}
	return fields
}

// AddAt adds --at, for a command that reads one state.
func AddAt(cmd *cobra.Command, at *string) {
	cmd.Flags().StringVar(at, "at", "",
		"`REVISION`, moment such as \"2h ago\", or backup ID (default: the newest backup with its captured changes)")
}
