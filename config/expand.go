package config

import (
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/setting"
)

var (
	variable     = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	soleVariable = regexp.MustCompile(`^\$\{[A-Za-z_][A-Za-z0-9_]*\}$`)
)

// expand replaces ${VAR} by the environment variable, and $$ by $. Any other $ has no special meaning.
func (r *reader) expand(text string) (string, *setting.Error) {
	if !strings.Contains(text, "$") {
		return text, nil
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(text, "$")
		b.WriteString(before)
		switch {
		case !found:
			return b.String(), nil
		case strings.HasPrefix(rest, "$"):
			b.WriteByte('$')
			text = rest[1:]
			continue
		case !strings.HasPrefix(rest, "{"):
			b.WriteByte('$')
			text = rest
			continue
		}
		name, after, closed := strings.Cut(rest[1:], "}")
		if !closed {
			return "", setting.NewError("${ without }", "write ${NAME}, or $$ for one dollar sign")
		}
		if !variable.MatchString(name) {
			return "", setting.NewError(quote("${"+name+"}")+" names no environment variable",
				"write ${NAME}, or $${ for the text itself")
		}
		value, ok := r.lookup(name)
		if !ok {
			return "", setting.NewError("the environment has no variable "+name,
				"set it where requorum is started, or write $${ for the text itself")
		}
		b.WriteString(value)
		text = after
	}
}
