package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file has the commands that follow a run that has stopped.

// repeatCommand returns the choice to call a command with the answers of this run.
func (x *execution) repeatCommand(verb, note string) message.Choice {
	return message.Choice{Command: x.command(verb).With(x.repeatFlags()...), Note: note}
}

// nextOfRestore returns the commands for a restore that has stopped.
func (x *execution) nextOfRestore(begun bool) []message.Choice {
	if !begun {
		return []message.Choice{x.repeatCommand("restore", "begins anew; nothing was changed")}
	}
	back := x.repeatCommand("rollback", "puts everything back as it was; no new member has run")
	switch {
	case x.opened() && x.plan.Disks != nil && !x.plan.KeepsUsableData():
		return x.offerResume("restore")
	case x.opened():
		back.Note = "restores what was there before; it says first which writes that would discard"
	case x.plan.holdsAgents():
		back.Note = "puts the old data dirs back; a stopped etcd stays down until a restore"
		back.Then = &message.Choice{Command: x.command("repair"), Note: "starts etcd safely, if it is down"}
	}
	return append(x.offerResume("restore"), back)
}

// nextWithout returns the commands for a restore that has lost the way to some hosts.
func (x *execution) nextWithout(lost []string, states map[string]hostapi.State) []message.Choice {
	next := []message.Choice{x.repeatCommand("rollback", "undoes it on the others")}
	if x.plan.opened(states) { // whose old dirs may have been lost before the run
		next = append(next, x.repeatCommand("restore", "ends this run, and plans anew without it"))
	}
	for i, c := range next {
		next[i] = c.With(message.Each("--without", lost...)...).OnlyIf(strings.Join(lost, ", ") + " is lost")
	}
	return next
}

// nextOfRollback returns the commands for a restore from old data dirs that has stopped.
func (x *execution) nextOfRollback(begun bool) []message.Choice {
	switch {
	case !begun:
		return []message.Choice{x.repeatCommand("rollback", "begins anew; nothing was changed")}
	case x.DiscardWrites:
		return x.offerResume("rollback", message.Switch("--discard-writes"))
	}
	return x.offerResume("rollback")
}

// offerResume returns the commands that resume the run. A cluster that may still serve is asked about again. If agents
// wait for what cannot come, the command with their flags is the first.
func (x *execution) offerResume(verb string, flags ...message.Flag) (next []message.Choice) {
	resume := x.repeatCommand(verb, "continues from here").With(flags...)
	if s := x.plan.step(StepStop); s != nil && s.Done.IsZero() && x.ReplaceHealthy == x.Cluster {
		resume = resume.With(message.Flag{Name: "--replace-healthy", Value: x.Cluster})
	}
	if x.opened() { // the next call could give up other rows with it; an agent that needs it says so
		givesUp := func(f message.Flag) bool { return f.Name == acceptFlag }
		resume.Command.Flags = slices.DeleteFunc(resume.Command.Flags, givesUp)
	}
	var offers []*message.Offer
	for _, v := range x.verdicts {
		if v.Offer != nil {
			offers = append(offers, v.Offer)
		}
	}
	for _, c := range message.Combine(offers...) {
		next = append(next, resume.With(c.Command.Flags...).OnlyIf(c.If).Losing(c.Loses))
	}
	if len(next) > 0 {
		resume = resume.After("start the missing nodes, but not the old etcd on their machines")
	}
	return append(next, resume)
}

// nextOfRevert returns the command for a rollback by renames that has stopped.
func (x *execution) nextOfRevert(bool) []message.Choice {
	return []message.Choice{x.repeatCommand("rollback", "continues to put the old data dirs back")}
}

// nextOfRetirement returns the command for a retirement that has stopped.
func (x *execution) nextOfRetirement(bool) []message.Choice {
	return []message.Choice{{Command: x.command("rollback"), Note: "continues to put the old data dir back"}}
}

// nextOfReplacement returns the commands for a replacement that has stopped.
func (x *execution) nextOfReplacement(bool) []message.Choice {
	back := "starts what was there before; the cluster has not removed it yet"
	if x.plan.isRemovalBegun() {
		back = "abandons the replacement, and removes its learner"
	}
	return []message.Choice{{Command: x.command("replace-member", x.plan.Replace.Member), Note: "continues from here"},
		{Command: x.command("rollback"), Note: back}}
}

// nextOfAbandonment returns the command for an abandonment that has stopped.
func (x *execution) nextOfAbandonment(bool) []message.Choice {
	return []message.Choice{{Command: x.command("rollback", x.plan.Run).With(message.Each("--without", x.plan.Lost...)...),
		Note: "continues to abandon the replacement"}}
}

// The rest of this file has what follows from members that a restore leaves out.

// newControlPlane is the remark on the members of a control plane that are left out.
const newControlPlane = "; a new machine needs kubectl delete node and kubeadm join --control-plane instead"

// offerAdding returns the error of a run that lacks only these members, with the one way to add them.
func (x *execution) offerAdding(names []string) error {
	var next *message.Choice
	for _, name := range slices.Backward(names) {
		next = &message.Choice{Command: x.command("replace-member", name), Then: next}
	}
	step := "install etcd on new machines, leave it stopped, and list them in members"
	if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(x.Gone, name) }) {
		step = "bring each machine back, or put a new one into the configuration"
	}
	err := fmt.Errorf("%w: %s left out", ErrPartly, strings.Join(names, ", "))
	if x.stopsControlPlane() {
		err = fmt.Errorf("%w; add them with replace-member%s", err, newControlPlane)
	}
	return &message.Error{Err: err, Offer: message.Of(next.After(step))}
}
