package stories

import (
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// This file reads the advice of earlier commits, which print no whole commands. Only WITH=COMMIT uses it.

var (
	answerLine = regexp.MustCompile(`(?m)(?:^ *answer: |for another source give )(.*)$`)
	// flags matches flags with their values. A value is not a word of the sentence that follows.
	flags = `(?: --(?:at|before|from|prefix|key|without|fenced|replace-healthy|take-over|drop-leased|keep-leased) ` +
		`(?:'[^']*'|"[^"]*"|[^\s,;"]*[^\s,;".])| --[a-z-]+(?:=\S+)?)*`
	printedFlags   = regexp.MustCompile(`^` + flags)
	printedCommand = regexp.MustCompile(`requorum[\w-]* (?:-c \S+ )?((?:restore|restore-keys|rollback|replace-member|` +
		`lines accept) dcs(?: m\d\b| [blr][0-9a-z]{11}\b)?` + flags + `)`)
)

// advisesStartByHand reports whether check has told the operator to start etcd, in the place of a command.
func (c *call) advisesStartByHand() bool {
	return c.name() == "check" && strings.Contains(c.Stdout, "quorum lost: start etcd on")
}

// offersInProse returns the call with the first answer to each refusal, or else the first command in its output.
func (c *call) offersInProse() []command.Offer {
	args := slices.Clone(c.args)
	for _, line := range answerLine.FindAllStringSubmatch(c.Stderr, -1) {
		if strings.HasPrefix(line[1], "--at ") || strings.HasPrefix(line[1], "--from ") { // it replaces the named state
			for _, flag := range words("--at --before --from") {
				if i := slices.Index(args, flag); i >= 0 {
					args = slices.Delete(args, i, i+2)
				}
			}
		}
		args = append(args, command.Split(printedFlags.FindString(" "+line[1]))...)
	}
	if !slices.Equal(args, c.args) {
		return []command.Offer{{Args: args}}
	}
	if found := printedCommand.FindStringSubmatch(c.Stdout + c.Stderr); found != nil {
		return []command.Offer{{Args: command.Split(found[1])}}
	}
	return nil
}
