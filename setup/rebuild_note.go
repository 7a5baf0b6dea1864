package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/storage/catalog"
)

// A RebuildNote lies beside a recovered configuration until repair has completed the rebuild. It has what neither the
// configuration nor the machines show.
type RebuildNote struct {
	BackupTime time.Time `json:"backup_time"` // of the backup that had the configuration
	OldMembers []string  `json:"old_members"`

	NewSigner  config.Signer `json:"new_signer,omitempty"` // of this machine
	IsFromPod  bool          `json:"from_pod,omitempty"`   // a pod has taken the backup
	ChartSigns bool          `json:"chart_signs,omitempty"`
	// ChartNamespace is that of the StatefulSet which the chart protects, or "".
	ChartNamespace string `json:"chart_namespace,omitempty"`

	IsInRepair     bool     `json:"in_repair,omitempty"`    // repair has worked with it
	HasNewMachines bool     `json:"new_machines,omitempty"` // repair has begun to rebuild the cluster on them
	Successors     []string `json:"successors,omitempty"`   // the values of that flag which are in the configuration

	HasNewCommands  bool   `json:"new_commands,omitempty"`     // successors have changed the start commands
	RestoredCluster string `json:"restored_cluster,omitempty"` // etcd's id after a restore by repair

	Endpoint kube.Endpoint `json:"endpoint,omitzero"` // of a kubeadm control plane with successors
}

// newRebuildNote returns the note for the configuration in a manifest.
func newRebuildNote(m catalog.Manifest, keys RecoveredKeys) RebuildNote {
	note := RebuildNote{BackupTime: m.Time, NewSigner: keys.NewSigner,
		IsFromPod:  strings.Contains(string(m.Config), podSecrets),
		ChartSigns: strings.Contains(string(m.Config), podSigningKey), ChartNamespace: findChartNamespace(m.Config)}
	for _, member := range m.Members {
		if !member.Learner && member.Name != "" { // one that has never started has no name
			note.OldMembers = append(note.OldMembers, member.Name)
		}
	}
	slices.Sort(note.OldMembers)
	return note
}

func rebuildNotePath(configFile string) string { return configFile + ".rebuild" }

// ReadRebuildNote returns the note beside a configuration, or nil.
func ReadRebuildNote(configFile string) (*RebuildNote, error) {
	text, err := os.ReadFile(rebuildNotePath(configFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	var note RebuildNote
	if err == nil {
		err = json.Unmarshal(text, &note)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w; without this file, repair takes no further steps for new machines",
			rebuildNotePath(configFile), err)
	}
	return &note, nil
}

// Write puts the note beside a configuration.
func (n RebuildNote) Write(configFile string) error {
	text, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return ReplaceFile(rebuildNotePath(configFile), append(text, '\n'))
}

// RemoveRebuildNote ends the rebuild with a configuration.
func RemoveRebuildNote(configFile string) error { return os.Remove(rebuildNotePath(configFile)) }

// IsServiceActive reports whether the service of the package runs.
func IsServiceActive(ctx context.Context) bool {
	_, err := systemctl(ctx, "is-active")
	return err == nil
}
