package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/exitcode"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// offerAfter returns the commands that lead out of an error, each with its whole line, or nil.
func (a *App) offerAfter(err error) *message.Offer {
	if a.Flags == nil { // the error is about the syntax
		return nil
	}
	all := a.choicesAfter(err)
	if len(all) == 0 {
		return nil
	}
	choices := slices.DeleteFunc(slices.Clone(all), func(c message.Choice) bool {
		return c.Command.Repeats() && !a.takes(c.Command.Flags) // as when a drill meets the question of a restore
	})
	if len(choices) == 0 {
		choices = []message.Choice{message.Run("check").Noting("shows the state of the cluster")}
	}
	return message.Of(choices...).Map(func(c message.Command) message.Command {
		c = a.WithSource(a.WithCarried(c))
		c.Line = a.Spell(c)
		return c
	})
}

// choicesAfter returns the choices that an error has, or else those that follow from its kind.
func (a *App) choicesAfter(err error) []message.Choice {
	locked, _ := errors.AsType[*restore.LockedError](err)
	stopped, _ := errors.AsType[*restore.Stopped](err)
	misspelt, _ := errors.AsType[*cluster.StoreSpellingError](err)
	offers := cluster.FindOffers(err)
	switch {
	case misspelt != nil:
		return a.repeatReplacing(misspelt.Given, misspelt.Meant)
	case locked != nil && locked.Dead && a.Flags.Lookup("take-over") != nil:
		takeOver := message.Repeat(message.Flag{Name: "--take-over", Value: locked.Lock.Run})
		return []message.Choice{takeOver.Noting("continues in the place of the dead process")}
	case stopped != nil && stopped.Offer != nil:
		return stopped.Offer.Choices
	case errors.Is(err, context.Canceled), errors.Is(err, restore.ErrNothingToRollBack):
		return nil
	case errors.As(err, new(message.UnconfirmedError)):
		return []message.Choice{message.Repeat(message.Switch("--yes"))}
	case len(offers) > 0:
		if _, rest := agents.SplitRefusals(err); rest != nil && len(cluster.FindOffers(rest)) == 0 {
			offers = append(offers, message.Of(message.After("resolve the other error above")))
		}
		return message.Combine(offers...)
	}
	return a.choicesByKind(err)
}

// choicesByKind returns the choices for an error of a package that knows no commands.
func (a *App) choicesByKind(err error) []message.Choice {
	list := message.Run("list").Noting("shows the backups")
	ofStore, isOfStore := errors.AsType[*storage.Error](err)
	isPartlyDone := ExitCode(err, 0) == exitcode.Partly && !errors.As(err, new(checkError)) // check has codes of its own
	switch {
	case cluster.AdviceFor(err) != "":
		return nil
	case errors.Is(err, restore.ErrAgents):
		return []message.Choice{message.Run("check").After("do not restore again; repair what is marked NO")}
	case errors.Is(err, restore.ErrPartly), isOfStore && isPartlyDone: // it must not be repeated
		return []message.Choice{message.Run("check").Noting("shows what is left to do")}
	case errors.As(err, new(history.UnlistedError)):
		return []message.Choice{message.After(history.AdviseUnlisted(err))}
	case errors.As(err, new(cluster.NotInBackupsError)):
		return []message.Choice{list.Noting("shows the backups; --at also accepts the ID of one")}
	case errors.Is(err, restore.ErrNothingToRestore):
		return []message.Choice{list, a.offerFile().OnlyIf("you have a snapshot from elsewhere, as FILE")}
	case errors.Is(err, storage.ErrFull):
		return []message.Choice{message.After("make room in the store"),
			message.Run("expire").With(message.Switch("--now")).Losing("the backups that the retention does not keep")}
	case isOfStore && errors.Is(ofStore, syscall.EROFS):
		return []message.Choice{message.After("make the read-only file system of the store writable")}
	case isOfStore:
		return []message.Choice{message.After(cmp.Or(ofStore.Advice, message.FixCause))}
	case errors.As(err, new(*etcd.Unusable)):
		return []message.Choice{message.Run("check").Noting("shows the cause, and how to repair it")}
	}
	return nil
}

// offerFile returns the restore of a snapshot file. A restore into a data dir keeps its other flags, such as --plan.
func (a *App) offerFile() message.Choice {
	choice := message.Run("restore").With(message.From("file:FILE"))
	if writesDataDir := a.Flags.Lookup("decision") != nil && a.Flags.Changed("data-dir"); writesDataDir {
		choice.Command.Line = a.Repeat(choice.Command.Flags, "at", "before")
	}
	return choice
}

// Spell returns a command as it is typed, with the configuration and the cluster of this call.
func (a *App) Spell(c message.Command) string {
	if c.Repeats() {
		return a.Repeat(c.Flags)
	}
	if len(c.Args) == 0 && !c.IsGlobal {
		c.Args = a.meantCluster()
	}
	return a.Complete(c).String()
}

// Complete gives a suggested command the -c of this call, or the flags that replace it. It is an [message.Call].
func (a *App) Complete(c message.Command) message.Command {
	if a.ConfigFile != "" {
		c = c.Through(strings.TrimSpace(a.CommandPrefix()))
	}
	return a.WithSource(c)
}

// Mention returns a complete command for use in a sentence. words follow the verb.
func (a *App) Mention(verb string, words ...string) string {
	return message.Call(a.Complete).Mention(verb, words...)
}

// meantCluster returns the cluster of this call, or else the only configured one, or nothing.
func (a *App) meantCluster() []string {
	if a.Named != "" {
		return []string{a.Named}
	}
	if name := a.onlyCluster(); name != "" {
		return []string{name}
	}
	return nil
}
