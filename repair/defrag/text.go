package defrag

import (
	"fmt"
	"strings"

	"github.com/requorum/requorum/storage/catalog"
)

// DescribePlan returns the plan for a person, in whole lines.
func (r Report) DescribePlan() string {
	var b strings.Builder
	fmt.Fprintf(&b, "Back up %s, then defragment one member at a time:\n", r.Cluster)
	for _, m := range r.Members {
		fmt.Fprintf(&b, "  %s: from %s to about %s\n", m.Name, catalog.Size(m.Size), catalog.Size(r.Expected(m)))
	}
	for _, name := range r.LeftOut {
		fmt.Fprintf(&b, "  %s: left out, because it does not serve at a configured endpoint\n", name)
	}
	if r.Compact {
		b.WriteString("The history is compacted first, up to the backup or an open mass deletion. The backup keeps it.\n")
	}
	if r.Compact && r.NoSpace {
		b.WriteString("The NOSPACE alarm is ended if every member then has room.\n")
	}
	if r.Pauses {
		fmt.Fprintf(&b, "With only %s serving, clients pause while a database is rewritten, and short leases can expire.\n",
			catalog.Count(len(r.Members), "member"))
	}
	for _, w := range r.Warnings {
		fmt.Fprintf(&b, "warning: %s\n", w)
	}
	return b.String()
}

// Freed returns by how many bytes all databases together have shrunk.
func (r Report) Freed() (bytes int64) {
	for _, m := range r.Members {
		if m.After > 0 {
			bytes += max(0, m.Size-m.After)
		}
	}
	return bytes
}
