package restore

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

// This file turns the intent of a call into a request for the rules, and into the commands that messages name.

// requestFor returns what the person has asked for, as package decide reads it.
func (c *call) requestFor(action decide.Action) decide.Request {
	q := decide.Request{Action: action, Cluster: c.Cluster, Program: c.Command, Call: c.Call}
	if e := c.Elsewhere; e != nil {
		q.Target = append([]string{e.Cluster}, e.Flags...)
	}
	q.Flags = append(message.Each("--without", c.without...), message.Each("--fenced", c.answers.Fenced...)...)
	add := func(isGiven bool, name, value string) {
		if isGiven {
			q.Flags = append(q.Flags, message.Flag{Name: name, Value: value})
		}
	}
	key, isKey := strings.CutPrefix(c.At, BeforeKey)
	add(isKey, "--before", key)
	add(c.At != "" && !isKey, "--at", c.At)
	add(c.From != "", "--from", c.From)
	add(c.ReplaceHealthy != "", "--replace-healthy", c.ReplaceHealthy)
	add(c.OtherCluster, "--other-cluster", "")
	add(c.DiscardBackups, "--discard-backups", "")
	add(c.DiscardWrites, "--discard-writes", "")
	add(c.answers.SetPassword, passwordFlag, "")
	add(slices.Contains(c.answers.AcceptUnverified, decide.V2Scope), acceptFlag, decide.V2Scope)
	add(c.PruneUnproven, "--unproven", "")
	return q
}

// assess applies the rules of an action to facts.
func (c *call) assess(action decide.Action, f decide.Facts) decide.Decision {
	return decide.Assess(f, c.requestFor(action))
}

// action returns the command that makes this kind of plan.
func (k PlanKind) action() decide.Action {
	switch k {
	case PlanRollback:
		return decide.Rollback
	case PlanReplace:
		return decide.ReplaceMember
	}
	return decide.Restore
}

// command returns a call of this program for this cluster.
func (c *call) command(verb string, args ...string) message.Command {
	return c.requestFor(decide.Restore).Command(verb, args...)
}

// commandLine returns a command for a sentence. The arguments are quoted already.
func (c *call) commandLine(verb string, args ...string) string {
	return strings.Join(append([]string{c.Call.Complete(c.command(verb)).String()}, args...), " ")
}

// replaceCommand returns the command that rebuilds a member.
func (c *call) replaceCommand(member string, flags ...string) string {
	return c.commandLine("replace-member", message.QuoteCommand(append([]string{member}, flags...)...))
}

// resumeCommand returns the command that resumes an unfinished run.
func (c *call) resumeCommand(plan Plan) string {
	return plan.resumedBy(c.requestFor(decide.Restore)).String()
}

// resumedBy returns the command that resumes the plan, for the cluster of a request.
func (p Plan) resumedBy(q decide.Request) message.Command {
	action, member := p.finishingAction()
	if action == decide.ReplaceMember {
		return q.Command(string(action), member)
	}
	return q.Command(string(action))
}

// finishingAction returns the action that finishes the run of a plan, and the member if that is a replacement.
func (p Plan) finishingAction() (_ decide.Action, member string) {
	switch {
	case p.Kind == PlanRollback || p.Abandoned:
		return decide.Rollback, ""
	case p.Kind == PlanReplace:
		return decide.ReplaceMember, p.Replace.Member
	}
	return decide.Restore, ""
}

// unfinishedError is the error of a command that cannot begin because of an unfinished run.
func (c *call) unfinishedError(last *HostRun) error {
	err := fmt.Errorf("run %s, a %s of %s begun at %s, is unfinished (%d of %d steps done): continue with %q",
		last.Plan.Run, last.Plan.Kind, last.Plan.Source.ID, stamp(last.Plan.Started), last.Plan.progress(),
		len(last.Plan.Steps), c.resumeCommand(last.Plan))
	choices := []message.Choice{{Command: last.Plan.resumedBy(c.requestFor(decide.Restore)), Note: "finishes that run"}}
	if undo := c.commandLine("rollback"); undo != c.resumeCommand(last.Plan) {
		err = fmt.Errorf("%w, or undo it with %q", err, undo)
		choices = append(choices, message.Choice{Command: c.command("rollback"), Note: "undoes that run"})
	}
	if last.Lock != nil && !last.LockDead {
		return &LockedError{Member: last.Members[0], Lock: *last.Lock, Age: c.Now().Sub(last.Lock.Heartbeat)}
	}
	return &message.Error{Err: err, Offer: message.Of(choices...)}
}

const passwordFlag = "--set-password"

const acceptFlag = "--accept-unverified"

// or returns the answers, and those of b that a lacks.
func (a Answers) or(b Answers) Answers {
	first := func(a, b []string) []string {
		if len(a) > 0 {
			return a
		}
		return b
	}
	return Answers{
		Fenced:           first(a.Fenced, b.Fenced),
		KeepLeased:       first(a.KeepLeased, b.KeepLeased),
		DropLeased:       first(a.DropLeased, b.DropLeased),
		PatroniSync:      cmp.Or(a.PatroniSync, b.PatroniSync),
		OpenPaused:       a.OpenPaused || b.OpenPaused,
		AcceptUnverified: first(a.AcceptUnverified, b.AcceptUnverified),
		SetPassword:      a.SetPassword || b.SetPassword,
	}
}

// agentOptions returns the options of the agents, with the run's answers.
func (c *call) agentOptions() agents.Options {
	o := c.agentOptionsWith(c.answers)
	o.Later = c.later
	return o
}

// agentOptionsWith returns the options of the agents for a call that prepares a restore with these answers.
func (c *call) agentOptionsWith(a Answers) agents.Options {
	return agents.Options{
		KeepPrefixes: c.KeepPrefixes, PatroniNodes: c.PatroniNodes, Elsewhere: c.isCopy,
		KeepLeased: a.KeepLeased, DropLeased: a.DropLeased, AcceptUnverified: a.AcceptUnverified,
		PatroniSync: a.PatroniSync, OpenPaused: a.OpenPaused,
		Gone: c.Gone, PatroniConfig: c.PatroniConfig,
	}
}

// repeatFlags returns the answers as flags, for commands that are printed.
func (c *call) repeatFlags() (flags []message.Flag) {
	a := c.answers
	for _, name := range c.ControlPlane.Flags() {
		flags = append(flags, message.Switch(name))
	}
	add := func(flag string, values ...string) { flags = append(flags, message.Each(flag, values...)...) }
	add("--without", c.without...)
	add("--fenced", a.Fenced...)
	if c.OtherCluster {
		flags = append(flags, message.Switch("--other-cluster"))
	}
	if a.PatroniSync != "" {
		add("--patroni-sync", a.PatroniSync)
	}
	if a.OpenPaused {
		flags = append(flags, message.Switch("--open-paused"))
	}
	if a.SetPassword {
		flags = append(flags, message.Switch(passwordFlag))
	}
	add("--keep-leased", a.KeepLeased...)
	add("--drop-leased", a.DropLeased...)
	add(acceptFlag, c.AcceptUnverified...) // it gives rows up, so it counts for one call
	return flags
}
