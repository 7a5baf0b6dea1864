package application

import (
	"context"
	"time"

	"github.com/requorum/requorum/agents"
)

// HookName is the key of the hook in the configuration, and the name of its verdict.
const HookName = "after_restore"

// HookHint is the note of a restore that had no hook. It needs no action during an outage.
const HookHint = "the setting " + HookName + " can restart applications after each restore"

// A Hook is a command that runs once when a restored etcd is healthy.
type Hook struct {
	Command  string // for /bin/sh
	Deadline time.Duration
}

func (h Hook) verify(ctx context.Context, done Restored) agents.Verdict {
	v := verdictOf(HookName, run(ctx, h.Command, h.Deadline), done)
	if !v.OK {
		v.Next = "etcd is restored; run the command of " + HookName + " by hand"
	}
	return v
}
