package restore

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/history/diagnosis"
	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/history/readiness"
	"github.com/requorum/requorum/internal/text/advice"
)

// addDeletedFiles adds the members that serve from deleted files, and so would not survive a restart.
func (s *survey) addDeletedFiles(ctx context.Context) {
	for _, m := range s.Members {
		state, isReached := s.g.o.states[m.Name]
		serves := slices.Contains(s.g.o.healthy, m.ClientURL)
		hasBothFiles := state.DataBytes > 0 && !state.LastWrite.IsZero()
		if !isReached || !serves || state.Unseen || hasBothFiles {
			continue
		}

		read, err := m.On.Inspect(ctx, InspectRequest{Member: m.Member, Log: true})
		if err != nil { // no answer is unknown
			continue
		}
		disk := diagnosis.Disk{State: diagnosis.NoData}
		if read.Log != nil {
			disk = diagnosis.Disk{State: diagnosis.Read, Disk: lineage.Disk{Log: lineage.Log(*read.Log)}}
		}

		missing := findMissingFile(state, disk)
		if missing == "" {
			continue
		}
		found := readiness.Finding{Check: "data-files", Member: m.Name, State: readiness.Failed,
			What: "etcd runs, but its " + string(missing) + " is deleted: do not stop or restart it"}
		s.add(readiness.Hosts, found.Offering(advice.Run("repair", s.Cluster).Noting("shows how to save the data")))
	}
}
