package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// This file finds what an error tells the operator to try.

// AdviceIn returns the advice for the JSON of an error: the result of AdviceFor, or else the error's own advice.
func AdviceIn(err error) string {
	if text := AdviceFor(err); text != "" {
		return text
	}
	var flags []string
	refusals, _ := agents.SplitRefusals(err)
	for _, r := range refusals {
		flags = append(flags, r.Flag)
	}
	var stopped *restore.Stopped
	var problems config.Problems
	var member *etcd.Error
	var store *storage.Error
	switch {
	case len(flags) > 0:
		return strings.Join(slices.Compact(flags), " ")
	case errors.As(err, &stopped) && len(stopped.Next) > 0:
		return strings.Join(stopped.Next, "; or ")
	case errors.As(err, &problems) && len(problems) > 0:
		return problems[0].Advice
	case errors.As(err, &member):
		return member.Advice
	case errors.As(err, &store):
		return store.Advice
	}
	return ""
}

// AdviceFor returns advice that has no command, and that the error itself does not know.
func AdviceFor(err error) string {
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, restore.ErrNothingToRollBack):
		return ""
	case errors.Is(err, restore.ErrDeclined):
		return "nothing was changed; to continue, the name of the cluster must be typed as in the configuration"
	case errors.Is(err, ErrNoKeyFile):
		return "put your copy of the key at that path, or give --identity-file FILE"
	case errors.Is(err, archive.ErrCannotDecrypt) && !offersKey(err):
		return "give the key that fits as identity_file in the configuration, or as --identity-file FILE"
	}
	return ""
}

// offersKey reports whether an error has a command with [KeyFlag], whatever its value.
func offersKey(err error) bool {
	isKey := func(f message.Flag) bool { return f.Name == KeyFlag.Name }
	hasKey := func(c message.Choice) bool { return slices.ContainsFunc(c.Command.Flags, isKey) }
	return slices.ContainsFunc(message.Combine(FindOffers(err)...), hasKey)
}

// FindOffers returns the offers of all errors in the tree of err.
func FindOffers(err error) (offers []*message.Offer) {
	switch e := any(err).(type) { // not errors.As, which finds only the first
	case agents.Refusal:
		offers = append(offers, cmp.Or(e.Offer, message.Of(message.After(e.Flag))))
	case *message.Error:
		if e.Offer != nil {
			offers = append(offers, e.Offer)
		}
		offers = append(offers, FindOffers(e.Err)...)
	case interface{ Unwrap() error }:
		offers = FindOffers(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, part := range e.Unwrap() {
			offers = append(offers, FindOffers(part)...)
		}
	}
	return offers
}

// KeyFlag stands for the key of the backups in a suggested command.
var KeyFlag = message.Flag{Name: "--identity-file", Value: "FILE"}
