package repair

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// A Remedy is a step of a rebuild that another workflow does. It is a [FilesRemedy], a [RestoreRemedy], a
// [ServiceRemedy] or a [BackupRemedy].
type Remedy interface {
	// Command returns the command that does the same.
	Command() message.Command
}

// A Mode is how a remedy is confirmed.
type Mode int

// The modes.
const (
	Asking    Mode = iota // the workflow shows its plan, and asks
	Confirmed             // as with --yes
	Planning              // as with --plan
)

func (m Mode) flags() []message.Flag {
	switch m {
	case Confirmed:
		return []message.Flag{message.Switch("--yes")}
	case Planning:
		return []message.Flag{message.Switch("--plan")}
	}
	return nil
}

// A FilesRemedy writes the certificates and keys of a backup to the machines.
type FilesRemedy struct {
	Cluster string
	Without []string // the members that are left out
	At      string   // "" means the newest backup
	Mode    Mode
}

// Command implements [Remedy].
func (f FilesRemedy) Command() message.Command {
	command := message.Run("restore-files", f.Cluster).Command.With(message.Each("--without", f.Without...)...)
	if f.At != "" {
		command = command.With(message.At(f.At))
	}
	return command.With(f.Mode.flags()...)
}

// A RestoreRemedy restores etcd on new machines. The rebuild reports itself whether the clients are back.
type RestoreRemedy struct {
	Cluster       string
	Source        diagnosis.Source
	Gone          []string
	Answers       RebuildAnswers
	ReplacesEmpty bool // an etcd without keys serves, and is set aside
	Mode          Mode
}

// Command implements [Remedy].
func (r RestoreRemedy) Command() message.Command {
	flags := slices.Concat(r.Answers.Flags(), r.Mode.flags())
	if r.ReplacesEmpty {
		flags = append(flags, message.Flag{Name: "--replace-healthy", Value: r.Cluster})
	}
	return diagnosis.Remedy{Action: diagnosis.Restore, Cluster: r.Cluster, Gone: r.Gone, Source: r.Source,
		Flags: flags}.Command()
}

// A ServiceRemedy takes a backup and starts the service, as init does. It must ask nothing.
type ServiceRemedy struct {
	Cluster      string
	ShareSecrets bool
	DailyCheck   bool
}

// Command implements [Remedy].
func (s ServiceRemedy) Command() message.Command {
	command := message.Run("init", s.Cluster).Command
	if s.ShareSecrets {
		command = command.With(message.Switch("--share-secrets"))
	}
	if s.DailyCheck {
		command = command.With(message.Switch("--daily-check"))
	}
	return command
}

// A BackupRemedy takes a backup.
type BackupRemedy struct{ Cluster string }

// Command implements [Remedy].
func (b BackupRemedy) Command() message.Command { return message.Run("backup", b.Cluster).Command }

// apply has a remedy applied, adds it to the steps of the run, and returns its exit code.
func (b *Rebuild) apply(ctx context.Context, remedy Remedy) (code int, _ error) {
	step, err := b.run.Apply(ctx, remedy)
	step.Cause = b.Cause
	b.run.Steps = append(b.run.Steps, step)
	return step.Code, err
}
