package machine

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

// unitEnvironment is the environment of a unit's processes.
type unitEnvironment map[string]string

// Add sets a variable by a text of the form NAME=VALUE.
func (e unitEnvironment) Add(assignment string) {
	if name, value, ok := strings.Cut(assignment, "="); ok {
		e[name] = value
	}
}

// List returns the variables in the form NAME=VALUE, in any order.
func (e unitEnvironment) List() []string {
	var all []string
	for name, value := range e {
		all = append(all, name+"="+value)
	}
	return all
}

var variable = regexp.MustCompile(`\$\$|\$\{(\w+)\}|\$(\w+)`)

// setBySystemd matches the variables that systemd itself gives to a unit.
var setBySystemd = regexp.MustCompile(`^((STATE|RUNTIME|CACHE|LOGS|CONFIGURATION|CREDENTIALS)_DIRECTORY|HOME|USER)$`)

// Expand replaces variables like systemd. Missing variables are empty, except that those of systemd stay.
func (e unitEnvironment) Expand(text string) string {
	return variable.ReplaceAllStringFunc(text, func(v string) string {
		if v == "$$" {
			return "$"
		}
		name := strings.Trim(v, "${}")
		if value, ok := e[name]; ok || !setBySystemd.MatchString(name) {
			return value
		}
		return v
	})
}

// unitPath is the PATH that systemd gives to a unit.
const unitPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// FindProgram returns the file that a unit runs for the name of a program, or "" if there is none. cwd is "" if the
// working directory is unknown.
func (e unitEnvironment) FindProgram(name, cwd string) string {
	dirs := filepath.SplitList(cmp.Or(e["PATH"], unitPath))
	if filepath.IsAbs(name) {
		dirs = []string{"/"}
	} else if strings.Contains(name, "/") {
		dirs = []string{cwd}
	}
	for _, dir := range dirs {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil && !info.IsDir() && filepath.IsAbs(dir) {
			return filepath.Join(dir, name)
		}
	}
	return ""
}

// splitAssignments splits assignments as systemctl show writes them: separated by spaces, and in double quotes if
// they contain special characters.
func splitAssignments(text string) (words []string) {
	var word strings.Builder
	quoted, started := false, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted, started = !quoted, true
		case c == '\\' && i+1 < len(text):
			i++
			word.WriteByte(text[i])
			started = true
		case c == ' ' && !quoted:
			if started {
				words = append(words, word.String())
				word.Reset()
				started = false
			}
		default:
			word.WriteByte(c)
			started = true
		}
	}
	if started {
		words = append(words, word.String())
	}
	return words
}

// parseFileSetting parses text such as "/etc/default/etcd (ignore_errors=yes)".
func parseFileSetting(line string) (path string, optional bool) {
	if path, ignoresErrors, ok := strings.CutLast(line, " (ignore_errors="); ok {
		return path, ignoresErrors == "yes)"
	}
	return strings.TrimPrefix(line, "-"), strings.HasPrefix(line, "-")
}

// variableName matches the name of a variable.
var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// ParseEnvironmentFile returns the assignments in an EnvironmentFile= of systemd.exec(5). Like systemd, it ignores
// lines whose name no variable can have, such as "export ETCD_NAME=m1".
func ParseEnvironmentFile(text string) (assignments []string) {
	for text != "" {
		line, rest, _ := strings.Cut(text, "\n")
		line = strings.TrimSpace(line)
		name, _, ok := strings.Cut(line, "=")
		if !ok || line[0] == '#' || line[0] == ';' {
			text = rest
			continue
		}
		_, text, _ = strings.Cut(text, "=")
		var value string
		value, text = cutEnvironmentValue(text)
		if name = strings.TrimSpace(name); variableName.MatchString(name) {
			assignments = append(assignments, name+"="+value)
		}
	}
	return assignments
}

// cutEnvironmentValue returns the value at the start of text, and what follows its line. Quotes count at the start of a
// value and after other quotes, and may contain several lines. A backslash at the end of a line continues the value on
// the next.
func cutEnvironmentValue(text string) (value, rest string) {
	var b strings.Builder
	end := 0 // of the value, without the white space after it
	quote, unquoted := byte(0), false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quote == 0 && c == '\n':
			return b.String()[:end], text[i+1:]
		case quote != 0 && c == quote:
			quote = 0
		case quote == 0 && !unquoted && (c == '"' || c == '\''):
			quote = c
		case c == '\\' && quote != '\'' && i+1 < len(text):
			i++
			if quote == '"' && !strings.ContainsRune("\"\\`$\n", rune(text[i])) {
				b.WriteByte(c)
			}
			if text[i] != '\n' {
				b.WriteByte(text[i])
			}
			end, unquoted = b.Len(), quote == 0
		case quote == 0 && (c == ' ' || c == '\t' || c == '\r'):
			if unquoted {
				b.WriteByte(c)
			}
		default:
			b.WriteByte(c)
			end, unquoted = b.Len(), quote == 0
		}
	}
	return b.String()[:end], ""
}
