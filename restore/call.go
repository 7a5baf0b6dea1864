package restore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// A call is what a person has asked of a [Restorer]. It never changes the options. What is decided for the run, by the
// request or by the plan of an unfinished run, is in the other fields.
type call struct {
	*Options
	intent
	Progress *stageClock // forwards to the one in Options

	// rehearsal is set if the plan is only shown, and names its files in the spool. Such a plan is complete even if the
	// cluster serves, which a restore refuses before it fetches anything.
	rehearsal      string
	triesReadiness bool // see [TryReadiness]

	without []string // members that the run does not touch
	answers Answers
	later   *agents.Options // of this call, if it resumes a run

	asked time.Time // when the call began; a relative moment counts from here

	isCopy bool // the run has begun with Elsewhere

	isLive bool // a new plan is that of a live drill

	isHostless bool // no host is reached: a person takes the database to the members, and starts them

	lacksQuorum bool // of the cluster that retired members are to be added to
}

func newCall(o *Options, in intent) *call {
	clock := &stageClock{Progress: o.Progress, now: o.Now}
	return &call{Options: o, intent: in, Progress: clock, without: in.Without, answers: in.Answers,
		isCopy: o.Elsewhere != nil}
}

// adopt takes over the decisions of an unfinished run. It returns an error if the configuration does not fit its plan.
func (c *call) adopt(plan Plan) error {
	without, err := c.fit(plan)
	if err != nil {
		return err
	}
	later := c.agentOptions()
	c.without, c.answers, c.later = without, c.answers.or(plan.Request.Answers), &later
	return nil
}

// fit returns which members an unfinished run does not touch, or an error if the configuration does not fit its plan.
func (c *call) fit(plan Plan) (without []string, err error) {
	if plan.Format > planFormat {
		return nil, fmt.Errorf("run %s was planned by a newer requorum (format %d): continue with that version",
			plan.Run, plan.Format)
	}
	if without = c.without; len(without) == 0 {
		without = plan.Without
	}
	var now []hostapi.Member
	for _, m := range except(c.Members, without) {
		now = append(now, m.Member)
	}
	then := slices.DeleteFunc(slices.Clone(plan.Members), func(m hostapi.Member) bool {
		return slices.Contains(plan.Lost, m.Name)
	})
	if slices.ContainsFunc(then, func(m hostapi.Member) bool { return slices.Contains(without, m.Name) }) {
		var flags []string
		for _, name := range without {
			flags = append(flags, "--without", name)
		}
		return nil, fmt.Errorf("run %s is unfinished, and can continue only with all its members; if some are lost, undo "+
			"it with %q, and then repeat this command", plan.Run, c.commandLine("rollback", flags...))
	}
	if len(now) != len(then) || slices.ContainsFunc(now, func(m hostapi.Member) bool {
		return !slices.Contains(then, m)
	}) {
		return nil, fmt.Errorf("run %s is unfinished, and the configured members of cluster %s have changed "+
			"since it was planned: continue with the earlier configuration and --without, or undo the run "+
			"with them: %q",
			plan.Run, c.Cluster, c.commandLine("rollback"))
	}
	return without, nil
}

// targets returns the members that the run works on.
func (c *call) targets() []hostapi.Placed { return except(c.Members, c.without) }

// member returns the configured member with a name, which must exist.
func (c *call) member(name string) hostapi.Placed {
	return c.Members[slices.IndexFunc(c.Members, func(m hostapi.Placed) bool { return m.Name == name })]
}

func except(members []hostapi.Placed, names []string) []hostapi.Placed {
	return slices.DeleteFunc(slices.Clone(members), func(m hostapi.Placed) bool { return slices.Contains(names, m.Name) })
}

func namesOf(members []hostapi.Placed) (names []string) {
	for _, m := range members {
		names = append(names, m.Name)
	}
	return names
}

func clientURLs(members []hostapi.Placed) (urls []string) {
	for _, m := range members {
		urls = append(urls, m.ClientURL)
	}
	return urls
}

// each calls f for all members at the same time and waits. It joins their errors; an error does not cancel the other
// calls.
func each(ctx context.Context, members []hostapi.Placed, f func(ctx context.Context, i int, m hostapi.Placed) error,
) error {
	errs := make([]error, len(members))
	var group errgroup.Group
	for i, m := range members {
		group.Go(func() error {
			errs[i] = f(ctx, i, m)
			return nil
		})
	}
	_ = group.Wait() // f's errors are in errs
	return errors.Join(errs...)
}

func joinMap(errs map[string]error) error {
	var all []error
	for _, name := range slices.Sorted(maps.Keys(errs)) {
		all = append(all, errs[name])
	}
	return errors.Join(all...)
}

// backupRepository returns the repository with the backups to restore.
func (c *call) backupRepository() Repository {
	if c.Elsewhere != nil {
		return c.Elsewhere.Repository
	}
	return c.Repository
}

// isDrill reports whether the run is the restore of a drill. [TryReadiness] without hosts is in a sandbox too.
func (c *call) isDrill() bool { return c.Sandbox && !c.triesReadiness }

// goneMachines returns the names and addresses of each machine that --gone gives up, by its member.
func (c *call) goneMachines(plan *Plan) map[string][]string {
	gone := map[string][]string{}
	for _, name := range c.Gone {
		gone[name] = fencedMachines(c.Members, plan.memberNames(), []string{name})
	}
	return gone
}

// fencedMachines returns the names and addresses of the fenced members that are not rebuilt. An address that another
// member shares is left out, because that machine can run.
func fencedMachines(members []hostapi.Placed, rebuilt, fenced []string) (machines []string) {
	var others []string
	for _, m := range members {
		known := []string{m.Name}
		for _, address := range []string{m.PeerURL, m.ClientURL, m.Host} {
			if u, err := url.Parse(address); err == nil && u.Hostname() != "" {
				known = append(known, u.Hostname())
			}
		}
		if slices.Contains(fenced, m.Name) && !slices.Contains(rebuilt, m.Name) {
			machines = append(machines, known...)
		} else {
			others = append(others, known...)
		}
	}

	// A member that the configuration no longer has is known only by its name.
	for _, name := range fenced {
		if !slices.Contains(machines, name) {
			machines = append(machines, name)
		}
	}
	return slices.DeleteFunc(machines, func(machine string) bool { return slices.Contains(others, machine) })
}

// servesClients reports whether the plan opens a new cluster for the clients of the old one.
func (c *call) servesClients(p *Plan) bool {
	return !c.Sandbox && p.Elsewhere == "" && p.step(StepAgents) != nil
}

// commandsOf returns the operator's commands that a plan runs.
func (c *call) commandsOf(p *Plan) agents.Commands {
	if !c.servesClients(p) {
		return agents.Commands{}
	}
	return c.Commands
}

// orEmpty returns an empty list for nil, which JSON would write as null.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// filesCommand returns the command that writes the files of a state, or of the newest one if at is empty.
func (c *call) filesCommand(at string) string {
	words := []string{"restore-files", c.Cluster}
	if at != "" {
		words = append(words, "--at", at)
	}
	return c.Command + " " + message.QuoteCommand(words...)
}
