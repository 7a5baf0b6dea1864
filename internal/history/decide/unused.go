package decide

import (
	"strings"

	"github.com/requorum/requorum/internal/text/advice"
)

// UnusedDataCheck is the check of a host that fails if the configured data dir has writes which the member's container
// has left behind.
const UnusedDataCheck = "unused data"

// UnusedDataRisk is why no command passes over such a data dir.
const UnusedDataRisk = "the old directory can have writes that no backup has"

// AdviseUnusedData returns the choices for data dirs that their containers have left behind, the least loss first.
func AdviseUnusedData(cluster string) []advice.Choice {
	repair := advice.Run("repair", cluster)
	return []advice.Choice{
		repair.After("mount the old directory as before, and run docker compose up --no-start").
			OnlyIf("its data was left behind by mistake").
			Keeping("all that is in the old directory").Losing("what only the container's new data dir has"),
		repair.After("rename the old directory").OnlyIf("no one needs its writes").
			Losing("what only the old directory has"),
	}
}

func findUnusedData(f Facts, r Request) []Finding {
	if len(f.Cluster.UnusedData) == 0 {
		return nil
	}
	return []Finding{{
		What:    strings.Join(f.Cluster.UnusedData, "; "),
		Risk:    UnusedDataRisk,
		instead: AdviseUnusedData(r.Cluster),
	}}
}
