package message

import (
	"fmt"
	"strings"
)

// A UsageError is a mistake in a request, such as a wrong flag. Its exit code is 2.
type UsageError struct{ error }

func (e UsageError) Unwrap() error { return e.error }

// Usage returns a [UsageError].
func Usage(format string, args ...any) error { return UsageError{fmt.Errorf(format, args...)} }

// An UnconfirmedError is a usage error that --yes answers.
type UnconfirmedError struct{ error }

func (e UnconfirmedError) Unwrap() error { return e.error }

// NeedsYes returns a usage error, after which the same command is offered with --yes.
func NeedsYes(format string, args ...any) error { return UnconfirmedError{Usage(format, args...)} }

// JoinOr returns a list such as "a, b or c".
func JoinOr(items []string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	s := items[0]
	for _, item := range items[1 : len(items)-1] {
		s += ", " + item
	}
	return s + " or " + items[len(items)-1]
}
