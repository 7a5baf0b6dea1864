package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/setup"
)

// This file puts the new machines of members into a recovered configuration.

// findMachines returns the facts, after it has put the successors of lost machines into the configuration.
func (b *Rebuild) findMachines(ctx context.Context) (facts RebuildFacts, err error) {
	r := b.run
	if err := b.placeSuccessors(ctx, r.Successors); err != nil {
		return facts, err
	}
	r.Cluster.Reporter().Say("Asking the machines of %s ...", r.Cluster.Settings.Name)
	if facts, err = b.gather(ctx); err != nil || !facts.AreAllNew() || b.hasExternalControlPlane() {
		return facts, err
	}

	answers, err := b.askForSuccessors(ctx, facts)
	if err == nil && len(answers) > 0 {
		if err = b.placeSuccessors(ctx, answers); err == nil {
			facts, err = b.gather(ctx)
		}
	}
	if err != nil || !facts.AreAllNew() || b.isStacked() { // kubeadm installs etcd later
		return facts, err
	}

	// The etcd on a new machine knows its name and its address.
	var found []setup.Successor
	for _, m := range facts.Machines {
		i := slices.IndexFunc(r.Cluster.Settings.Members, func(c config.Member) bool { return c.Name == m.Member })
		if s, differs := setup.FindSuccessor(r.Cluster.Settings.Members[i], m.Name, m.PeerURLs); differs {
			found = append(found, s)
		}
	}
	if len(found) == 0 {
		return facts, nil
	}
	if err := b.editMembers(ctx, found); err != nil {
		return facts, err
	}
	return b.gather(ctx)
}

// askForSuccessors asks where the machines are that cannot be reached. It returns values of --successor.
func (b *Rebuild) askForSuccessors(ctx context.Context, facts RebuildFacts) (answers []string, err error) {
	r := b.run
	if !r.Console.CanAnswer() {
		return nil, nil
	}

	for _, m := range facts.Machines {
		if m.Unreached == "" {
			continue
		}
		r.Console.Say("The machine of %s is not reached: %s", m.Member, message.SafeLine(m.Unreached))

		address, err := r.Operator.AskSuccessor(ctx, m.Member)
		if err != nil {
			return nil, err
		}
		if address != "" {
			answers = append(answers, m.Member+"="+address)
		}
	}
	return answers, nil
}

// placeSuccessors applies the values of --successor that no earlier call has applied.
func (b *Rebuild) placeSuccessors(ctx context.Context, values []string) error {
	var successors []setup.Successor
	earlier := slices.Clone(b.note.Successors)
	for _, value := range values {
		s, err := setup.ParseSuccessor(value)
		if err == nil && b.isStacked() {
			err = checkNode(s)
		}
		switch {
		case err != nil:
			return message.Usage("--successor %s: %v", value, err)
		case b.hasExternalControlPlane():
			return message.Usage("--successor %s: Kubernetes with an external etcd needs the old names and addresses", value)
		case !slices.Contains(b.note.Successors, value):
			s.Old = findPresentName(s.Old, b.run.Cluster.Settings.Members, earlier)
			successors = append(successors, s)
			b.note.Successors = append(b.note.Successors, value)
		}
	}
	return b.editMembers(ctx, successors)
}

// findPresentName returns the name that a member has after the earlier values of --successor. So a command with a
// corrected address can name the lost member again.
func findPresentName(name string, members []config.Member, earlier []string) string {
	if slices.ContainsFunc(members, func(m config.Member) bool { return m.Name == name }) {
		return name
	}
	return cmp.Or(findNewNames(earlier)[name], name)
}

// refuseServingPredecessors returns an error if a machine that gets a successor still answers. Afterwards the
// configuration has only the new address, and a restore there would create a second cluster.
func (b *Rebuild) refuseServingPredecessors(ctx context.Context, successors []setup.Successor) error {
	var old []string
	for _, m := range b.run.Cluster.Settings.Members {
		if slices.ContainsFunc(successors, func(s setup.Successor) bool { return s.Moves(m) }) {
			old = append(old, string(m.ClientURL))
		}
	}

	serving := SiteOf(b.run.Cluster).FindServing(ctx, old)
	if len(serving) == 0 {
		return nil
	}
	return agents.Refusal{
		What: "the old machine still answers at " + strings.Join(serving, ", "),
		Risk: "a restore on its successor creates a second cluster, which lacks the last writes",
	}.Offering(message.Paste(b.run.Session.CommandLine.Repeat(nil, "successor")).OnlyIf("you keep the old machine"),
		message.After("take a backup, and stop etcd on the old machine for good"))
}

func (b *Rebuild) editMembers(ctx context.Context, successors []setup.Successor) error {
	r := b.run
	if err := b.refuseServingPredecessors(ctx, successors); err != nil {
		return err
	}

	here := setup.Machine{Name: cluster.Hostname(), HasAddress: func(address string) bool {
		return !network.IsLoopbackHost(address) && network.IsOwnAddress(address)
	}}
	text, err := setup.PlaceSuccessors(b.config.text, r.Cluster.Settings, successors, here)
	if err != nil {
		return message.Usage("--successor: %v", err)
	}
	if slices.Equal(text, b.config.text) {
		return nil
	}

	if _, err := config.ParseTolerant(b.config.file, text, os.LookupEnv); err != nil {
		return errors.Join(fmt.Errorf("with the new machines, %s would be invalid", b.config.file), err)
	}
	if !slices.Equal(b.startCommands(text), b.startCommands(b.config.text)) {
		b.note.HasNewCommands = true
	}
	if err := errors.Join(b.config.replace(text), b.config.saveNote()); err != nil {
		return err
	}
	for _, s := range successors {
		r.Console.Say("%s becomes %s.", s.Old, s.Describe())
	}
	return b.reload()
}

func (b *Rebuild) startCommands(configText []byte) []string {
	return config.NewEdit(configText, b.run.Cluster.Settings.Name).StartCommands()
}
