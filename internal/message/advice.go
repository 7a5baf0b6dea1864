package message

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
)

// The code in advice*.go describes what a person can do next. Advice stays a value from the decision to the terminal,
// to JSON, an alert or a page. It becomes text only there, and no one reads it back.

// A Flag is a flag of requorum, with its value if it takes one.
type Flag struct {
	Name  string `json:"name"` // with its dashes
	Value string `json:"value,omitempty"`
}

// Switch returns a flag without a value.
func Switch(name string) Flag { return Flag{Name: name} }

// Each returns a flag once for each value.
func Each(name string, values ...string) (flags []Flag) {
	for _, value := range values {
		flags = append(flags, Flag{name, value})
	}
	return flags
}

// At returns the flag that names a state.
func At(ref string) Flag { return Flag{"--at", ref} }

// From returns the flag that names a source.
func From(source string) Flag { return Flag{"--from", source} }

// NamesState reports whether the flag chooses the state or its source. It replaces an earlier choice.
func (f Flag) NamesState() bool { return f.Name == "--at" || f.Name == "--from" }

// String returns the flag as it is typed in a shell.
func (f Flag) String() string {
	if f.Value == "" {
		return f.Name
	}
	return QuoteCommand(f.Name, f.Value)
}

// A Command is a call of requorum. Without a Verb, it is the present call again, with further flags.
type Command struct {
	Program string   `json:"-"`              // as typed in a shell, such as "requorum -c FILE"; default "requorum"
	Verb    string   `json:"verb,omitempty"` // such as "restore" or "lines accept"
	Args    []string `json:"args,omitempty"` // the cluster first; without any, that of the present call is meant
	Flags   []Flag   `json:"flags,omitempty"`
	// Line is the whole command as it is typed in a shell. If it is set, the command is final.
	Line string `json:"line,omitempty"`
	// IsGlobal means that the command takes no cluster, as "config check".
	IsGlobal bool `json:"-"`
	// Inherits applies if flags, such as --store, replace the configuration in the present call.
	Inherits Inheritance `json:"-"`
}

// An Inheritance selects the flags that a suggested command gets from a call without a configuration.
type Inheritance int

// The kinds of [Inheritance].
const (
	AllFlags    Inheritance = iota
	NoEndpoints             // the command finds a stopped etcd on its machine
	NoFlags                 // the command uses a configuration
)

// Repeats reports whether the command is the present call again.
func (c Command) Repeats() bool { return c.Verb == "" && c.Line == "" }

// With returns the command with those of the flags that it lacks.
func (c Command) With(flags ...Flag) Command {
	c.Flags = slices.Clone(c.Flags)
	for _, f := range flags {
		if !slices.Contains(c.Flags, f) {
			c.Flags = append(c.Flags, f)
		}
	}
	return c
}

// String returns the command as it is typed in a shell. Of the present call, it returns only the further flags.
func (c Command) String() string {
	var words []string
	if !c.Repeats() {
		words = []string{cmp.Or(c.Program, "requorum"), c.Verb}
	}
	if !c.Repeats() && !c.IsGlobal {
		words = append(words, cmp.Or(QuoteCommand(c.Args...), "CLUSTER"))
	}
	for _, f := range c.Flags {
		words = append(words, f.String())
	}
	return cmp.Or(c.Line, strings.Join(words, " "), "the same command")
}

// A Choice is one thing that a person can do. Its texts have no capital at the start, and no full stop.
type Choice struct {
	Command Command `json:"command"`
	// If is what must be true, and only a person can know: "m2 is powered off, and stays off".
	If string `json:"if,omitempty"`
	// First is what the person does before the command: "mount the store".
	First string `json:"first,omitempty"`
	// Keeps and Loses are the objects of these verbs: "revision 7 of the disk of m1".
	Keeps string `json:"keeps,omitempty"`
	Loses string `json:"loses,omitempty"`
	// Note is what else the command does, with its verb: "continues from here".
	Note string `json:"note,omitempty"`
	// Then is what the person runs once the command has ended well, or nil.
	Then *Choice `json:"then,omitempty"`
}

// Repeat returns the choice to repeat the present call with further flags.
func Repeat(flags ...Flag) Choice { return Choice{Command: Command{Flags: flags}} }

// After returns the choice to do something by hand, and then to repeat the present call.
func After(step string) Choice { return Choice{First: step} }

// FixCause is the condition for repeating a command that has failed.
const FixCause = "fix the cause above"

// String returns what the person does, without its condition and its result.
func (c Choice) String() string {
	switch {
	case c.First == "":
		return c.Command.String()
	case c.Command.Repeats() && len(c.Command.Flags) == 0:
		return c.First
	}
	return c.First + ", then " + c.Command.String()
}

// An Offer has the choices that answer one question. The choice that loses least comes first. In JSON it is their list.
type Offer struct{ Choices []Choice }

// Of returns an offer of choices.
func Of(choices ...Choice) *Offer { return &Offer{choices} }

// String returns the choices in one line.
func (o *Offer) String() string {
	var texts []string
	for _, c := range o.Choices {
		texts = append(texts, c.String())
	}
	return strings.Join(texts, " or ")
}

// MarshalJSON implements [json.Marshaler].
func (o *Offer) MarshalJSON() ([]byte, error) { return json.Marshal(o.Choices) }

// UnmarshalJSON implements [json.Unmarshaler].
func (o *Offer) UnmarshalJSON(data []byte) error { return json.Unmarshal(data, &o.Choices) }

// An Error is a failure with the choices that lead out of it. Its text is that of Err alone.
type Error struct {
	Err   error
	Offer *Offer
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }
