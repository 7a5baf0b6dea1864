package restore

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// addDeletedFiles adds the members that serve from deleted files, and so would not survive a restart.
func (t *readinessTrial) addDeletedFiles(ctx context.Context) {
	for _, m := range t.Members {
		state, isReached := t.g.o.states[m.Name]
		serves := slices.Contains(t.g.o.healthy, m.ClientURL)
		hasBothFiles := state.DataBytes > 0 && !state.LastWrite.IsZero()
		if !isReached || !serves || state.Unseen || hasBothFiles {
			continue
		}

		read, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Log: true})
		if err != nil { // no answer is unknown
			continue
		}
		disk := diagnosis.Disk{State: diagnosis.NoData}
		if read.Log != nil {
			disk = diagnosis.Disk{State: diagnosis.Read, Disk: history.Disk{Log: history.RaftLog(*read.Log)}}
		}

		missing := findMissingFile(state, disk)
		if missing == "" {
			continue
		}
		found := message.Finding{Name: "data-files", Subject: m.Name, Severity: message.Critical,
			What: "etcd runs, but its " + string(missing) + " is deleted: do not stop or restart it"}
		t.add(diagnosis.SubjectHosts, found.Offering(message.Run("repair", t.Cluster).Noting("shows how to save the data")))
	}
}
