package wiring

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has the words and the commands with which a restore offers the later writes of another job.

// warn prints a warning that leads to the commands of a choice.
func (s storedState) warn(t *Target, warning string, useLater advice.Choice) {
	text := fmt.Sprintf("warning: %s:\n  %s\n", warning, useLater)
	if useLater.Then != nil {
		text += fmt.Sprintf("  %s\nThen delete %s, which is not encrypted.\n", useLater.Then, s.file())
	}
	fmt.Fprint(t.Prose(t.Err), text)
}

// offerRestore returns the present call for this state.
//
// The restore is recorded under the name in the call, and a service takes one without a record for a fault. So a call
// by flags changes to the name of a configured cluster. Any other job's state comes as a file, because that job need
// not fit the signers, the stores or the recorded history of this call.
func (s storedState) offerRestore(t *Target, plan restore.Plan) advice.Choice {
	var dropped []string
	if namesBackup(plan.Request.At) {
		dropped = []string{"at"}
	}

	isChosenByName := t.IsByFlags() && t.Cluster.Path == t.Cluster.Name && config.IsName(s.path)
	isStateOfConfigured := s.backup.IsFromConfiguration() && !s.isUnconfirmed
	renamed, canRename := t.RepeatWithOtherCluster(t.Cluster.Name, s.path, dropped...)
	if canRename && isChosenByName && isStateOfConfigured {
		return renamed
	}

	// A snapshot file does not show the version of etcd.
	version := plan.TargetVersion
	if version == "" && s.backup.Member != nil {
		version = s.backup.Member.ServerVersion
	}
	ofFile := []advice.Flag{advice.From("file:" + s.file()), {Name: "--target-version", Value: version}}
	return s.offerFile(t, t.Repeat(ofFile, "at"))
}

// offerOnHosts returns the choice to restore this state on the configured members.
func (s storedState) offerOnHosts(t *Target, isHealthy bool) advice.Choice {
	useFile := advice.Run("restore", t.Cluster.Name).With(advice.From("file:" + s.file()))
	if isHealthy {
		useFile = useFile.With(advice.Flag{Name: "--replace-healthy", Value: t.Cluster.Name})
	}
	return s.offerFile(t, t.Spell(useFile.Command))
}

// offerFile returns the choice to export this state, and then to run a command that restores the file.
func (s storedState) offerFile(t *Target, restoreFile string) advice.Choice {
	export := advice.Paste(s.export(t).String()).Noting("writes a file that is not encrypted; delete it after the restore")
	export.Then = new(advice.Paste(restoreFile))
	return export
}

// describe says where the state is, and how far it reaches.
func (s storedState) describe() string {
	switch s.likeness {
	case setup.AlikeOnLocalhost:
		return fmt.Sprintf("ignore this unless the host %q is etcd's machine under another name, or a container on it. "+
			"That host backs up its localhost as cluster %q, whose writes reach revision %d", s.backup.Host, s.path,
			s.revision)
	case setup.Alike:
		return fmt.Sprintf("cluster %q, which the machine %q backs up, has the same members, so it may be this etcd. Its "+
			"writes reach revision %d", s.path, s.backup.Host, s.revision)
	}
	return fmt.Sprintf("another job has stored later writes of this etcd, as cluster %q. They reach revision %d", s.path,
		s.revision)
}

func (s storedState) compareWithRestore(restored int64) string {
	return fmt.Sprintf("%s, and this restore only %d%s", s.describe(), restored, s.describeShrinking())
}

// describeShrinking returns a further sentence if the state may be that of an etcd which has started on a lost disk.
func (s storedState) describeShrinking() string {
	if s.shrunkFrom == 0 {
		return ""
	}
	return fmt.Sprintf(". But the later backup has only %s instead of %d, so it is probably from AFTER a loss of data",
		catalog.Count(s.backup.Keys, "key"), s.shrunkFrom)
}

// compareWithBackups is for a restore without a plan. Nothing is known then of the members, which can have more.
func (s storedState) compareWithBackups(t *Target) string {
	return fmt.Sprintf("%s, and the backups of %q only %d%s. Unless etcd or a member's disk still has these writes, run",
		s.describe(), t.Cluster.Name, t.ownRevision, s.describeShrinking())
}

// file returns the name for the exported state. It has the revision, so that no file of an earlier outage is restored.
func (s storedState) file() string { return fmt.Sprintf("revision-%d.db", s.revision) }

// export returns the command that writes the state to a file.
func (s storedState) export(t *Target) advice.Choice {
	name, flags := argumentsFor(s.path)
	command := advice.Run("export", name).With(flags...).With(advice.At(s.ref)).With(advice.Each("-f", s.file())...)
	for _, name := range t.Cluster.Stores {
		command = command.With(advice.Each("--store", t.Config.Stores[name].URL())...)
	}
	if !s.backup.Sealed() {
		return command
	}

	key := "KEY_FILE_OF_THAT_JOB"
	canDecrypt := func(r config.Recipient) bool { return slices.Contains(s.backup.Recipients, string(r)) }
	if t.Cluster.IdentityFile != "" && slices.ContainsFunc(t.Cluster.Recipients, canDecrypt) {
		key = string(t.Cluster.IdentityFile)
	}

	// A key file can name signers, and flags sign nothing.
	return command.With(advice.Each("--identity-file", key)...).With(advice.Switch("--allow-unsigned"))
}
