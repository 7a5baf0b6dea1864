package repair

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// newFilesRemedy returns the remedy that writes the certificates and keys of a backup to the machines.
func (r *Run) newFilesRemedy(m mode) Remedy {
	request := cluster.FilesRequest{Plan: m == planning, Yes: m == confirmed, Without: r.Gone}
	command := message.Run("restore-files", r.Cluster.Settings.Name).Command.With(message.Each("--without", r.Gone...)...)

	source := r.RestoreFrom
	if isStored := source.From == "" || strings.HasPrefix(source.From, "store"); isStored && source.At != "" {
		request.At, command = source.At, command.With(message.At(source.At))
	}
	return Remedy{Request: request, Command: command.With(m.flags()...)}
}

// newRebuildRemedy returns the remedy that restores etcd on new machines, and sets aside an etcd without keys.
func (r *Run) newRebuildRemedy(plan RebuildPlan, answers RebuildAnswers, m mode) Remedy {
	name := r.Cluster.Settings.Name
	request := r.newRestoreRequest(r.RestoreFrom, r.Gone, m)
	request.Fenced, request.AcceptUnverified = union(answers.Fenced), union(answers.GivenUp)

	flags := slices.Concat(answers.Flags(), m.flags())
	if len(plan.SetAside) > 0 {
		request.ReplaceHealthy, flags = name, append(flags, message.Flag{Name: "--replace-healthy", Value: name})
	}
	shown := diagnosis.Remedy{Action: diagnosis.Restore, Cluster: name, Gone: r.Gone, Source: r.RestoreFrom, Flags: flags}
	return Remedy{Request: request, Command: shown.Command(), IsOnNewMachines: true}
}

// newServiceRemedy returns the remedy that starts the service.
func (r *Run) newServiceRemedy(request ServiceRequest) Remedy {
	if s := r.Source; len(s.Stores) == 0 {
		request.Overrides = cluster.Source{SpoolDir: s.SpoolDir, AllowTmpfsSpool: s.AllowTmpfsSpool,
			Recipients: s.Recipients}
	}

	command := message.Run("init", r.Cluster.Settings.Name).Command
	if request.ShareSecrets {
		command = command.With(message.Switch("--share-secrets"))
	}
	if request.DailyCheck {
		command = command.With(message.Switch("--daily-check"))
	}
	return Remedy{Request: request, Command: command}
}

// newBackupRemedy returns the remedy that takes a backup.
func (r *Run) newBackupRemedy() Remedy {
	return Remedy{Request: cluster.BackupRequest{}, Command: message.Run("backup", r.Cluster.Settings.Name).Command}
}
