package diagnosis

import (
	"strings"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

// An Action is what a remedy does.
type Action string

// The actions for which repair runs the command with this name.
const (
	Restore              = Action(decide.Restore)
	Rollback             = Action(decide.Rollback)
	ReplaceMember        = Action(decide.ReplaceMember)
	RestoreKeys   Action = "restore-keys"
	Defrag        Action = "defrag"
	Backup        Action = "backup"
)

// The actions that repair carries out itself.
const (
	StartMembers   Action = "start"     // starts etcd on the members of the cause
	EndAlarm       Action = "end alarm" // ends a CORRUPT alarm, if the members are proven equal
	GiveUpMachines Action = "give up"   // continues without the members of the cause
	ReinstateScope Action = "reinstate" // writes the keys of a removed Patroni scope, held, and releases it
)

// IsCommand reports whether repair runs another command for the action.
func (a Action) IsCommand() bool {
	return a != StartMembers && a != EndAlarm && a != GiveUpMachines && a != ReinstateScope
}

// A Purpose tells remedies with the same action apart. Most remedies need no purpose.
type Purpose int

// The purposes. All but the first are those of a restore.
const (
	ToFinishRun    Purpose = iota + 1 // the command continues an unfinished run, which has its plan and its source
	ToRebuild                         // no start brings the quorum back
	ToHoldAgents                      // a start would bring it back, but Patroni could promote the wrong node
	ToMove                            // the members have new addresses
	ToCompareDisks                    // the cluster went back, and a disk may have more than the backup
)

// NoLoss is [Remedy].Loses of a start that is proven to keep every write.
const NoLoss = "nothing"

// NoLossOfDisks is [Remedy].Loses of a start that brings the quorum back with every write on the disks. Until they
// serve, these are compared with the stores only by their revisions, which a reverted disk can have reached again.
const NoLossOfDisks = "nothing that the disks have"

// A Remedy is what repair does about a cause. Decisions read its fields. [Remedy.Command] and [Remedy.Choice] make the
// command line and the text from them, so that these two cannot disagree.
type Remedy struct {
	Action  Action
	Purpose Purpose
	Cluster string
	Member  string // for ReplaceMember
	Source  Source // for Restore and RestoreKeys

	Gone   []string       // members that are left out, because their machines stay off
	Fenced []string       // members whose etcd no longer runs at its old address
	Flags  []message.Flag // further ones, which are passed on unread, such as --replace-healthy

	// Condition is what a person must confirm first, or "". --yes does not answer it.
	Condition string
	// Keeps and Loses are the objects of these verbs, or "".
	Keeps, Loses string

	// These two are set only if the remedy was made from an offer; see [message.Choice].
	offeredNote string
	offeredNext *message.Choice
}

// A Source is the data that a remedy installs. With the zero value, a restore chooses the newest backup or disk.
type Source struct {
	At, From string // the values of these flags, or ""
	// IsRequested means that a person has named the source, in the place of the one that the diagnosis proposes.
	IsRequested bool
}

// WithSource returns a restore from the source that a person has named with --at or --from. What was known about the
// proposed source is dropped, because it is not true of this one. A store alone only says where a proposed backup is
// read.
func (r Remedy) WithSource(named Source) Remedy {
	proposesBackup := r.Source.At != "" && r.Source.From == ""
	if proposesBackup && named.At == "" && strings.HasPrefix(named.From, "store") {
		r.Source.From, r.Source.IsRequested = named.From, true
		return r
	}

	r.Source = Source{At: named.At, From: named.From, IsRequested: true}
	r.Keeps, r.Loses = oldDataDirs, "any writes that this source lacks"
	r.offeredNote, r.offeredNext = "", nil
	return r
}

// onlyIf returns the remedy with a condition, in addition to any that it has.
func (r Remedy) onlyIf(condition string) Remedy {
	if r.Condition != "" {
		condition = r.Condition + ", and " + condition
	}
	r.Condition = condition
	return r
}

func (r Remedy) losing(what string) Remedy {
	r.Loses = what
	return r
}

// adoptOffer returns a command that another package offers as a remedy. The offer's condition is left out.
func (f Facts) adoptOffer(action Action, offer message.Choice) Remedy {
	r := Remedy{Action: action, Cluster: f.Cluster, Keeps: offer.Keeps, Loses: offer.Loses,
		offeredNote: offer.Note, offeredNext: offer.Then}

	for _, flag := range offer.Command.Flags {
		switch flag {
		case message.At(flag.Value):
			r.Source.At = flag.Value
		case message.From(flag.Value):
			r.Source.From = flag.Value
		default:
			r.Flags = append(r.Flags, flag)
		}
	}
	return r
}
