// Package onscreen gives an entry of the service's log other words for a person who watches it on a terminal. The JSON
// log and the detailed text log, which programs read, keep their own words.
package onscreen

import (
	"fmt"
	"log/slog"
)

// Words are shown instead of the message and the attributes of an entry. If they are empty, the entry is left out.
type Words string

// LogValue implements [slog.LogValuer]. It returns an empty group, which the standard handlers leave out.
func (Words) LogValue() slog.Value { return slog.GroupValue() }

// Say returns the attribute with the words for an entry.
func Say(format string, args ...any) slog.Attr {
	return slog.Any("", Words(fmt.Sprintf(format, args...)))
}

// A Message is a fuller form of a message that misleads people. Only the text log without -v has it. It contains the
// words of the message, because programs search for them.
type Message string

// LogValue implements [slog.LogValuer], like that of [Words].
func (Message) LogValue() slog.Value { return slog.GroupValue() }

// Reword returns the attribute with the [Message] for an entry.
func Reword(format string, args ...any) slog.Attr {
	return slog.Any("", Message(fmt.Sprintf(format, args...)))
}

// Hide returns the attribute of an entry that needs no attention. Unless it is a warning, the text log also has it only
// with -v.
func Hide() slog.Attr { return slog.Any("", Words("")) }
