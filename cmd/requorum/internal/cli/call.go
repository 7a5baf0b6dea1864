package cli

import (
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
)

// A call is the command line of this process.
type call struct {
	Args  []string
	Flags *pflag.FlagSet // of the command, once they are parsed
	Began time.Time
}

// MoveToFlag continues as if an argument had been given as a flag with a value, so that offers keep or replace it.
func MoveToFlag(a *App, arg, flag, value string) error {
	for i, word := range slices.Backward(a.Args) {
		if word == arg && !a.takesValue(a.Args[i-1]) { // the command precedes the argument
			a.Args = slices.Replace(slices.Clone(a.Args), i, i+1, "--"+flag, value)
			break
		}
	}
	return a.Flags.Set(flag, value)
}

// repeatReplacing returns the choice to repeat the call with another value of a flag. There is none if a variable has
// given the old value.
func (c call) repeatReplacing(old, value string) []message.Choice {
	i := slices.IndexFunc(c.Args, func(arg string) bool { return arg == old || strings.HasSuffix(arg, "="+old) })
	if i < 0 {
		return nil
	}
	c.Args = slices.Replace(slices.Clone(c.Args), i, i+1, strings.TrimSuffix(c.Args[i], old)+value)
	return []message.Choice{message.Paste(c.Repeat(nil))}
}

// takesValue reports whether a word is a flag whose value is the next word.
func (c call) takesValue(word string) bool {
	name, isFlag := strings.CutPrefix(word, "--")
	f := c.Flags.Lookup(name)
	return isFlag && f != nil && f.NoOptDefVal == ""
}

// replacedBy returns the names of the flags of the call that further flags replace.
func (c call) replacedBy(more []message.Flag) (names []string) {
	from, _ := c.Flags.GetString("from")
	for _, flag := range more {
		f := c.Flags.Lookup(strings.TrimPrefix(flag.Name, "--"))
		if f == nil {
			continue
		}
		if _, repeatable := f.Value.(pflag.SliceValue); !repeatable {
			names = append(names, f.Name)
		}
		if f.Name == "at" {
			names = append(names, "before")
			if strings.HasPrefix(flag.Value, "b") && !strings.HasPrefix(from, "store") { // only a store has backups
				names = append(names, "from")
			}
		}
	}
	return names
}

// takes reports whether the command has all these flags.
func (c call) takes(flags []message.Flag) bool {
	return !slices.ContainsFunc(flags, func(f message.Flag) bool {
		return c.Flags.Lookup(strings.TrimPrefix(f.Name, "--")) == nil
	})
}

// lists reports whether the call has a flag that can be repeated, with this value.
func (c call) lists(flag message.Flag) bool {
	f := c.Flags.Lookup(strings.TrimPrefix(flag.Name, "--"))
	if f == nil {
		return false
	}
	values, repeatable := f.Value.(pflag.SliceValue)
	return repeatable && slices.Contains(values.GetSlice(), flag.Value)
}

// Repeat returns the command line with more flags, and without dropped or replaced ones. It never has a password,
// and a time such as "5m ago" keeps the meaning that it had when the call began.
func (c call) Repeat(more []message.Flag, dropped ...string) string {
	flags, args := c.Flags, c.Args
	more = slices.DeleteFunc(slices.Clone(more), c.lists)
	keepsAt := !slices.Contains(dropped, "at") && !slices.Contains(c.replacedBy(more), "at")
	if at := flags.Lookup("at"); at != nil && keepsAt {
		if ref, _ := history.ParseRef(at.Value.String(), c.Began); !ref.Moment.IsZero() {
			more = append(more, message.At(ref.Moment.Truncate(time.Millisecond).Format(time.RFC3339Nano)))
		}
	}
	if user, _ := flags.GetString("user"); strings.Contains(user, ":") {
		name, _, _ := strings.Cut(user, ":")
		dropped, more = append(dropped, "user"), append(more, message.Flag{Name: "--user", Value: name})
	}
	dropped = slices.Concat(dropped, []string{"password"}, c.replacedBy(more))
	kept := []string{os.Args[0]}
	for ; len(args) > 0 && args[0] != "--"; args = args[1:] {
		name, _, hasValue := strings.Cut(args[0], "=")
		name, isFlag := strings.CutPrefix(name, "--")
		if f := flags.Lookup(name); !isFlag || f == nil || !slices.Contains(dropped, f.Name) {
			kept = append(kept, args[0])
		} else if !hasValue && f.NoOptDefVal == "" && len(args) > 1 {
			args = args[1:]
		}
	}
	line := message.QuoteCommand(kept...)
	for _, flag := range more {
		line += " " + flag.String()
	}
	return strings.TrimSpace(line + " " + message.QuoteCommand(args...))
}
