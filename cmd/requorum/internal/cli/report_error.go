package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage"
)

// Finish reports the error of a command, unless it is printed already. It returns the error for the exit code.
func (a *App) Finish(ctx context.Context, cmd *cobra.Command, err error) error {
	if err == nil || errors.Is(err, ErrReported) {
		return err
	}
	if cmd.CommandPath() == "requorum check" {
		err = checkError{err}
	}
	if !isBrokenPipe(err) {
		a.report(ctx, err)
	}
	return err
}

// report writes an error to stderr, and as JSON to stdout with -o json.
func (a *App) report(ctx context.Context, err error) {
	a.Reporter.Close()
	var s signalError
	wasSignalled := errors.As(context.Cause(ctx), &s)
	refusals, rest := agents.SplitRefusals(err)
	switch {
	case wasSignalled && !errors.Is(err, s):
		fmt.Fprintf(a.Prose(a.Err), "requorum: %v: %s\n", s, a.describeError(err, nil))
	case rest != nil:
		fmt.Fprintf(a.Prose(a.Err), "requorum: %s\n", a.describeError(rest, a.offerAfter(err)))
	}
	isCombined := len(slices.Compact(cluster.FindOffers(err))) > 1
	for _, r := range refusals {
		fmt.Fprintf(a.Prose(a.Err), "requorum: refused: %s\n  risk:   %s\n", r.What, r.Risk)
		if a.IsDetailed() || isCombined { // the commands below do not show every combination
			fmt.Fprintf(a.Prose(a.Err), "  answer: %s\n", a.describeAnswer(r, a.offerAfter(err)))
		}
	}
	var unknown checkError
	wouldRepeat := IsScreen(a) && IsTerminal(a.session.stderr)
	if errors.As(err, &unknown) && !a.JSON() && !wouldRepeat {
		first, _, _ := strings.Cut(err.Error(), "\n")
		fmt.Fprintf(a.Out, "UNKNOWN: %s\n", first)
	}
	if text := cluster.AdviceFor(err); text != "" {
		fmt.Fprintf(a.Prose(a.Err), "  %s\n", text)
	}
	offer := a.printOffer(err)
	if a.JSON() {
		fields := map[string]any{"what": err.Error(), "where": whereOf(err), "advice": cluster.AdviceIn(err),
			"code": ExitCode(err, s.Signal)}
		if offer != nil {
			fields["advice"], fields["choices"] = cmp.Or(cluster.AdviceIn(err), offer.Sentence()), offer
		}
		if rules := rulesOf(refusals); len(rules) > 0 {
			fields["rules"] = rules
		}
		if failed, ok := errors.AsType[*restore.ChecksError](err); ok {
			hasPassed := func(c message.Finding) bool { return c.Severity != message.Critical }
			fields["checks"] = restore.Checks(slices.DeleteFunc(slices.Clone(failed.Checks), hasPassed))
		}
		_ = a.PrintJSON(map[string]any{"error": fields})
	}
}

// rulesOf returns the names of the rules that have refused, each once.
func rulesOf(refusals []agents.Refusal) (rules []message.Code) {
	for _, r := range refusals {
		if r.Rule != "" && !slices.Contains(rules, r.Rule) {
			rules = append(rules, r.Rule)
		}
	}
	return rules
}

// describeAnswer returns the ways past one refusal. It does not repeat the steps of the first offered choice. offered
// can be nil.
func (a *App) describeAnswer(r agents.Refusal, offered *message.Offer) string {
	if r.Offer == nil || r.SharesOffer {
		return r.Flag
	}

	choices := slices.Clone(r.Offer.Choices)
	for i, c := range choices {
		if offered != nil && c.First != "" && c.First == offered.Choices[0].First {
			choices[i].First = "the steps below"
		}
	}
	return message.SafeLine(message.Of(choices...).Map(a.Complete).String())
}

// printOffer prints and returns the commands that lead out of an error, if there are any.
func (a *App) printOffer(err error) *message.Offer {
	offer, isPrinted := a.offerAfter(err), true
	if a.step != nil {
		offer, isPrinted = a.step.adaptOffer(offer, ExitCode(err, 0))
	}
	if offer != nil && isPrinted {
		fmt.Fprint(a.Err, offer.TableIn(a.Width(a.Err)))
	}
	return offer
}

// describeError returns the text of an error. An unfinished run's error lacks its step and its commands, and a store's
// error lacks the advice with which the offer below it begins. below can be nil.
func (a *App) describeError(err error, below *message.Offer) string {
	text := err.Error()

	if stopped, isUnfinished := errors.AsType[*restore.Stopped](err); isUnfinished {
		brief := *stopped
		brief.Step, brief.Next = "", nil
		text = strings.Replace(text, stopped.Error(), brief.Error(), 1)
	}

	note := progress.FailureNote{Text: text, Err: err}
	if below == nil || a.failures == nil {
		return a.Shorten(note)
	}
	return a.failures.ShortenAbove(note, below.Choices[0].First)
}

// whereOf returns the key, endpoint or store that an error is about, or "".
func whereOf(err error) string {
	var problem config.Problem
	var problems config.Problems
	var member *etcd.Error
	var store *storage.Error
	switch {
	case errors.As(err, &problem):
		return problem.Key
	case errors.As(err, &problems) && len(problems) > 0:
		return problems[0].Key
	case errors.As(err, &member):
		return member.Endpoint
	case errors.As(err, &store):
		return store.Store
	}
	return ""
}

// isBrokenPipe reports whether an error means that the reader of stdout has ended, as with | head.
func isBrokenPipe(err error) bool {
	var path *fs.PathError
	return errors.As(err, &path) && path.Path == os.Stdout.Name() && errors.Is(err, syscall.EPIPE)
}
