package check

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// findGoneMachines returns the names and addresses of each machine that a restore has given up with --gone, unless its
// member has served again since.
func findGoneMachines(restores []catalog.Run) (machines [][]string) {
	gone := map[string][]string{}
	for _, r := range restores {
		var report restore.Report
		if json.Unmarshal(r.Detail, &report) != nil { // DescribeUnproven reports it
			continue
		}
		for name, machine := range report.Gone {
			if !areReplaced([]string{name}, r, restores) {
				gone[name] = machine
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(gone)) {
		machines = append(machines, gone[name])
	}
	return machines
}
