package backup

import (
	"context"
	"errors"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/storage/catalog"
)

// AgentFacts returns how a backup records the agents. It warns of programs about which a restore with these options
// would ask.
func AgentFacts(configured []agents.Configured, restore agents.Options) Agents {
	read := func(ctx context.Context, kv KeyReader) (catalog.Facts, []string, error) {
		facts, err := agents.Facts(ctx, kv, configured)
		decision, ghostErr := agents.Ghosts(kv, configured, restore)

		warnings := agents.Keyless(configured, kv.Keys)
		for _, r := range decision.Refusals {
			if r.Configurable {
				warnings = append(warnings, "a restore will ask: "+r.What+" (agents in the configuration answer that now)")
			}
		}
		return facts, warnings, errors.Join(err, ghostErr)
	}

	return Agents{Select: dbfile.Select(agents.Selection(configured)), Facts: read}
}
