package daemon

import (
	"log/slog"
	"time"

	"github.com/requorum/requorum/internal/text/onscreen"
)

// This file has the words in which a terminal shows runs.

// runNouns name the kinds of runs.
var runNouns = map[Kind]string{
	Snapshot: "the backup",
	Expire:   "the deletion of old backups",
	Copy:     "the copying between stores",
	Verify:   "the verification of backups",
	Drill:    "the drill",
	Defrag:   "the defragmentation",
}

// isHousekeeping reports whether runs of a kind mostly find nothing to do, and log their changes themselves.
func (k Kind) isHousekeeping() bool { return k == Expire || k == Copy }

func sayStart(run Run) slog.Attr {
	switch kind := run.Kind; {
	case run.extra == forCapture:
		return onscreen.Say("taking a backup, as the starting point for saving new writes")
	case run.extra != "":
		return onscreen.Say("starting an extra backup, because %s", run.extra)
	case kind.isHousekeeping():
		return onscreen.Hide()
	case kind == Drill:
		return onscreen.Say("starting a drill, which rehearses a restore in a temporary cluster")
	default:
		return onscreen.Say("starting %s", runNouns[kind])
	}
}

// markExtra returns the reason for a backup outside the schedule, or an attribute that logs leave out.
func markExtra(run Run) slog.Attr {
	if run.extra == "" {
		return slog.Attr{}
	}
	return slog.String("why", string(run.extra))
}

func sayEnd(kind Kind, r Result, took time.Duration) slog.Attr {
	switch noun := runNouns[kind]; {
	case r.Outcome == Skipped && r.Reason == Held: // the alert names the restore
		return onscreen.Say("%s is skipped, because a restore is in progress", noun)
	case r.Outcome == Skipped:
		return onscreen.Say("%s is skipped: %v", noun, r.Err)
	case r.Outcome == Failed:
		return onscreen.Say("%s has failed: %v", noun, r.Err)
	case r.Outcome != OK:
		return onscreen.Say("%s has ended with an error: %v", noun, r.Err)
	case kind.isHousekeeping(), kind == Drill: // a drill logs its result itself
		return onscreen.Hide()
	case kind == Snapshot && r.Backup != "":
		return onscreen.Say("stored backup %s (%s)", r.Backup, took)
	default:
		return onscreen.Say("%s is done (%s)", noun, took)
	}
}

// An extraReason is why a backup is taken outside the schedule. It is a clause that can follow "because".
type extraReason string

const (
	onRequest  extraReason = "it was requested"
	forCapture extraReason = "saving new writes needs a starting point"
	forMembers extraReason = "the newest backup does not have the present members"
)
