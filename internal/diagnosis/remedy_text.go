package diagnosis

import (
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/message"
)

// This file turns a remedy into its command line, its words and its JSON.

// oldDataDirs is what every restore keeps.
const oldDataDirs = "the old data dirs"

// A CauseReport is a cause as it is printed. It is a part of the JSON of repair.
type CauseReport struct {
	Kind      Kind             `json:"kind"`
	Members   []string         `json:"members,omitempty"`
	What      string           `json:"what"`
	Remedy    *message.Choice  `json:"remedy,omitempty"`
	Otherwise []message.Choice `json:"otherwise,omitempty"`
}

// Report returns the cause as it is printed.
func (c Cause) Report() CauseReport {
	report := CauseReport{Kind: c.Kind, Members: c.Members, What: c.What, Otherwise: slices.Clone(c.Otherwise)}
	if c.Remedy != nil {
		report.Remedy = new(c.Remedy.Choice())
	}
	return report
}

// Choices returns the remedy and its alternatives.
func (c CauseReport) Choices() []message.Choice {
	if c.Remedy == nil {
		return c.Otherwise
	}
	return append([]message.Choice{*c.Remedy}, c.Otherwise...)
}

// Choice returns the remedy as advice for a person.
func (r Remedy) Choice() message.Choice {
	return message.Choice{Command: r.Command(), If: r.Condition, Note: r.describe(), Keeps: r.Keeps, Loses: r.Loses,
		Then: r.offeredNext}
}

// Command returns the command that carries the remedy out.
func (r Remedy) Command() message.Command {
	command := message.Command{Verb: string(r.Action), Args: []string{r.Cluster}}
	gone, fenced := message.Each("--gone", r.Gone...), message.Each("--fenced", r.Fenced...)

	var flags []message.Flag
	switch r.Action {
	case StartMembers, EndAlarm, GiveUpMachines, ReinstateScope:
		command.Verb, flags = "repair", gone
	case Restore:
		flags = slices.Concat(r.Source.flags(), r.Flags, fenced, gone)
	case Rollback:
		flags = message.Each("--without", r.Gone...)
	case ReplaceMember:
		command.Args = append(command.Args, r.Member)
		flags = slices.Concat(r.Flags, fenced)
	case RestoreKeys:
		flags = slices.Concat(r.Flags, r.Source.flags())
	case Defrag:
		flags = []message.Flag{message.Switch("--compact")}
	}
	return command.With(flags...)
}

func (s Source) flags() (flags []message.Flag) {
	if s.At != "" {
		flags = append(flags, message.At(s.At))
	}
	if s.From != "" {
		flags = append(flags, message.From(s.From))
	}
	return flags
}

// describe returns what the remedy does, beginning with a verb, or "".
func (r Remedy) describe() string {
	if r.Purpose == ToFinishRun {
		return "finishes it"
	}

	switch r.Action {
	case StartMembers:
		return "starts etcd there"
	case EndAlarm:
		return "ends the alarm if all members have the same hash"
	case ReinstateScope:
		return "brings the scope back with its last primary, while etcd continues to serve"
	case Defrag:
		return "takes a backup, and frees the space of old revisions"
	case Backup:
		return "finds out which keys were deleted, and when"
	case Rollback:
		if len(r.Gone) > 0 {
			return "undoes it on the other members, before the next remedy"
		}
		return "undoes it, while etcd continues to serve"
	case ReplaceMember:
		copies := "gives " + r.Member + " a copy of the others"
		if len(r.Fenced) > 0 {
			return "removes " + list(r.Fenced) + ", and " + copies
		}
		return copies
	case Restore:
		if r.Source.IsRequested {
			return r.describeRequestedRestore()
		}
		return r.describeProposedRestore()
	}
	return r.offeredNote
}

func (r Remedy) describeProposedRestore() string {
	switch r.Purpose {
	case ToRebuild:
		return "rebuilds the cluster from the newest backup, or from a newer data dir"
	case ToHoldAgents:
		return "starts etcd with the newest data, and waits for the last primary"
	case ToMove:
		return "rebuilds the cluster at the new addresses"
	case ToCompareDisks:
		return "compares the disks with the backup, and names the best source"
	}
	return r.offeredNote
}

func (r Remedy) describeRequestedRestore() string {
	source := r.Source.Describe()
	switch r.Purpose {
	case ToHoldAgents:
		return "rebuilds the cluster from " + source + ", and waits for the last primary"
	case ToMove:
		return "rebuilds the cluster at the new addresses from " + source
	}
	return "rebuilds the cluster from " + source
}

// Describe returns the name of a source that a person has asked for.
func (s Source) Describe() string {
	if s.At == "" {
		return describeFrom(s.From)
	}
	return describeFrom(s.From) + ", at " + s.At
}

// describeFrom returns the name of the source that a valid value of --from means.
func describeFrom(from string) string {
	kind, name, _ := strings.Cut(from, ":")
	switch {
	case kind == "file":
		return "the file " + name
	case kind == "survivor":
		return "the disk of " + name
	case name != "":
		return "the backups in store " + name
	}
	return "the backups"
}
