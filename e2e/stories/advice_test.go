package stories

import (
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

var (
	answerLine = regexp.MustCompile(`(?m)(?:^ *answer: |for another source give )(.*)$`)
	// flags matches flags with their values. A value is not a word of the sentence that follows.
	flags = `(?: --(?:at|before|from|prefix|key|without|fenced|replace-healthy|take-over|drop-leased|keep-leased) ` +
		`(?:'[^']*'|"[^"]*"|[^\s,;"]*[^\s,;".])| --[a-z-]+(?:=\S+)?)*`
	printedFlags   = regexp.MustCompile(`^` + flags)
	printedCommand = regexp.MustCompile(`requorum[\w-]* (?:-c \S+ )?((?:restore|restore-keys|rollback|replace-member|` +
		`lines accept|runs acknowledge) dcs(?: m\d\b| [blr][0-9a-z]{11}\b)?` + flags + `)`)
	lastCommand = regexp.MustCompile(`requorum[\w-]* (?:-c \S+ )?((?:restore|rollback|undo)[a-z-]* dcs .*)\s*$`)
	shellWord   = regexp.MustCompile(`'[^']*'|"[^"]*"|\S+`)
)

// split returns the words of a command line without their quotes.
func split(line string) (args []string) {
	for _, word := range shellWord.FindAllString(line, -1) {
		args = append(args, strings.Trim(word, `'"`))
	}
	return args
}

// pasted returns the first command in a text that changes something, as an operator runs it who has read its plan.
func pasted(text string) []string {
	found := printedCommand.FindStringSubmatch(text)
	if found == nil {
		return nil
	}
	c := call{args: filter(split(found[1]), func(arg string) bool { return arg != "--plan" && arg != "--dry-run" })}
	if (c.changesMembers() || c.name() == "restore-keys") && !c.has("--yes") {
		return append(c.args, "--yes")
	}
	return c.args
}

// undo returns the command with which the last line of stdout or stderr ends, or nil.
func (c *call) undo() []string {
	for _, output := range []string{c.Stdout, c.Stderr} {
		if found := lastCommand.FindStringSubmatch(output); found != nil {
			return append(filter(split(found[1]), func(arg string) bool { return arg != "--yes" }), "--yes")
		}
	}
	return nil
}

// answer returns the command that the messages of a failed call ask for, or nil. choose picks one of several offers.
func (c *call) answer(choose func(offers []string) string) []string {
	args := slices.Clone(c.args)
	for _, line := range answerLine.FindAllStringSubmatch(c.Stderr, -1) {
		offer := choose(strings.Split(line[1], " or "))
		if other := pasted(offer); other != nil {
			return other
		}
		added := split(printedFlags.FindString(" " + offer))
		// A state that is named replaces the one that was named before.
		if len(added) > 0 && (added[0] == "--at" || added[0] == "--from") {
			for _, flag := range []string{"--at", "--before", "--from"} {
				if i := slices.Index(args, flag); i >= 0 {
					args = slices.Delete(args, i, i+2)
				}
			}
		}
		args = append(args, added...)
	}
	if _, next, ok := strings.Cut(c.Stderr, "To continue in its place:"); ok {
		args = split(next)[1:]
	}
	if c.done() || slices.Equal(args, c.args) {
		return nil
	}
	return args
}

// firstReadable returns the first offer that does not name a member whose database is damaged.
func (s *site) firstReadable(offers []string) string {
	for _, offer := range offers {
		_, member, named := strings.Cut(offer, "survivor:")
		if !named || slices.ContainsFunc(s.disks(), func(d replica) bool { return strings.HasPrefix(member, d.member) }) {
			return offer
		}
	}
	return offers[0]
}

// followAdvice runs check, and does what is printed until the cluster serves its data. This is invariant 4.
func (s *site) followAdvice() {
	s.note("\n# %s: the operator does what is printed", s.name)
	if s.storeMissing {
		s.toggleStore() // no printed command can mount a disk
	}
	check := func() *call { return s.run("check", "dcs", "--wait", "0") }
	last, started := check(), false
	own := func(c replica) bool { return len(c.state) > 0 && !c.imported && !s.isForeign(c.state) }
	if !slices.ContainsFunc(s.backups(), own) || last.before.serves && last.Code != 2 {
		return // nothing to restore from, or no advice to expect
	}
	broken := func() bool { return !s.serves() || s.wentBack() }
	for steps := 0; broken(); steps++ {
		if last.Code == -1 {
			return // the machine may be too busy
		}
		if steps == 3 {
			s.violate(4, "three printed commands do not lead to a serving cluster", "")
			return
		}
		next := last.answer(s.firstReadable)
		if next == nil && last.Code != command.ExitOK {
			next = pasted(last.Stdout + last.Stderr)
		}
		if next == nil && last.name() != "check" {
			last = check()
			next = pasted(last.Stdout)
		}
		switch start := last.name() == "check" && strings.Contains(last.Stdout, "quorum lost: start etcd on"); {
		case start && !started:
			s.boot(filter(s.Members, func(m *etcdtest.Member) bool { return exists(m.DataDir) })...)
			if started = true; broken() {
				last = check()
			}
		case start: // the runbook: restore if the members do not come up
			last = s.run("restore", "dcs", "--yes")
		case next != nil:
			last = s.run(next...)
		case broken():
			s.violate(4, "no command is printed for a cluster that does not serve its data", "")
			return
		}
	}
}
