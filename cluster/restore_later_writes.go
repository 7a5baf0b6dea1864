package cluster

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
)

// This file keeps a restore from losing later writes: those under the other one of the names default and etcd, and
// those in a queue that this user cannot read.

// refuseLaterWrites is [restore.Review.CheckPlan]. A user who has typed the revision has chosen it.
func (c *Cluster) refuseLaterWrites(ctx context.Context, plan restore.Plan, r RunRequest) error {
	place, err := c.OpenPlace(ctx)
	if err != nil {
		return err
	}
	c.warnOfClosedQueue(ctx, place, plan)

	later, err := place.FindLaterWrites(ctx, plan)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if plan.HasNoted(err) {
		err = names.ErrPartnerUnread
	}
	if err != nil {
		c.Session.Operator.Warn(progress.FailureNotef("%v", err).InOneLine())
	}
	if later == nil || later.NamesRevision && !r.ByRepair {
		return nil
	}

	// The other name can be a twin of this etcd, so the command that stays within this name comes first.
	return agents.Refusal{What: later.String(), Risk: "if that is this etcd, these writes are lost"}.Offering(
		message.Repeat(message.At(later.OwnRef)).OnlyIf("cluster "+later.Path+" is another etcd").
			Losing(message.WritesAfter(plan.Source.Revision)),
		c.offerLater(later.StoredState, plan).OnlyIf("cluster "+later.Path+" is this etcd").
			Keeping(fmt.Sprint("the writes up to revision ", later.Revision)),
	)
}

// warnOfClosedQueue warns if a call by flags may not read the queue of this machine's service. That is no reason to
// refuse, because the queue is usually empty, and it is kept.
func (c *Cluster) warnOfClosedQueue(ctx context.Context, place names.Place, plan restore.Plan) {
	if !c.IsByFlags() || plan.Source.Kind != history.KindStore || plan.Source.Past || plan.Elsewhere != "" {
		return
	}
	queue := c.queueOfService(config.SystemSpool)
	if !queue.IsClosed() {
		return
	}

	latest, _ := place.ReadLatest(ctx) // the plan reports a store that fails
	if latest.ID == plan.Source.ID && latest.IsFromConfiguration() && latest.Host == Hostname() {
		c.Session.Operator.Warn(progress.FailureNotef("you may not read %s, where the service keeps the writes "+
			"that it could not store. If the store was unreachable before the outage, restore as root, or those writes "+
			"are missing.", queue))
	}
}

// offerLater returns the present call for the state of another job.
//
// The restore is recorded under the name in the call, and a service takes one without a record for a fault. So a call
// by flags changes to the name of a configured cluster. Any other job's state comes as a file, because that job need
// not fit the signers, the stores or the recorded history of this call.
func (c *Cluster) offerLater(s names.StoredState, plan restore.Plan) message.Choice {
	var dropped []string
	if ref, _ := history.ParseRef(plan.Request.At, plan.Started); ref.Moment.IsZero() {
		dropped = []string{"at"}
	}

	isChosenByName := c.IsByFlags() && c.Settings.Path == c.Settings.Name
	isStateOfConfigured := s.Backup.IsFromConfiguration() && !s.IsUnconfirmed
	renamed, canRename := c.Session.CommandLine.Rename(c.Settings.Name, s.Path, dropped...)
	if canRename && isChosenByName && isStateOfConfigured {
		return renamed
	}

	ofFile := []message.Flag{message.From("file:" + fileFor(s))}
	if plan.Hostless { // a snapshot file does not show the version of etcd
		ofFile = append(ofFile, message.Flag{Name: "--target-version", Value: plan.TargetVersion})
	}
	export := message.Paste(c.offerExport(s).String())
	export.Then = new(message.Paste(c.Session.CommandLine.Repeat(ofFile, "at")))
	return export.Noting("writes a file that is not encrypted; delete it after the restore")
}

// fileFor names an exported state after its revision, so that no file of an earlier outage is restored.
func fileFor(s names.StoredState) string { return fmt.Sprintf("revision-%d.db", s.Revision) }

// offerExport returns the command that writes a state to a file.
func (c *Cluster) offerExport(s names.StoredState) message.Choice {
	command := message.Run("export", s.Path).With(message.At(s.Ref)).With(message.Each("-f", fileFor(s))...)
	for _, name := range c.Settings.Stores {
		command = command.With(message.Each("--store", c.Config.Stores[name].URL())...)
	}
	if !s.Backup.Sealed() {
		return command
	}

	key := "KEY_FILE_OF_THAT_JOB"
	canDecrypt := func(r config.Recipient) bool { return slices.Contains(s.Backup.Recipients, string(r)) }
	if c.Settings.IdentityFile != "" && slices.ContainsFunc(c.Settings.Recipients, canDecrypt) {
		key = string(c.Settings.IdentityFile)
	}

	// A key file can name signers, and flags sign nothing.
	return command.With(message.Each("--identity-file", key)...).With(message.Switch("--allow-unsigned"))
}
