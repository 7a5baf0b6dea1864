package local

import (
	"cmp"
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/sys/disk"
)

// command is one as systemctl show writes it.
var command = regexp.MustCompile(`path=(\S+) ; argv\[\]=(.*?) ; ignore_errors=`)

// execStart reads etcd's settings in the unit and its environment files.
func (s systemd) execStart(ctx context.Context, p properties, o *startForecast) {
	env := environment{}
	all, _ := s.systemctl(ctx, s.timeout(), "show-environment") // without it, less is known
	for line := range strings.Lines(all) {
		if strings.HasPrefix(line, "ETCD_") { // every unit gets these
			env.add(strings.TrimSpace(line))
		}
	}
	for _, e := range unquote(p.get("Environment")) {
		env.add(e)
	}
	o.files = strings.Fields(p.get("FragmentPath") + " " + p.get("DropInPaths"))
	complete := p.get("PassEnvironment") == ""
	for _, line := range p["EnvironmentFiles"] {
		pattern, optional := environmentFile(line)
		files, err := filepath.Glob(pattern)
		if err == nil && len(files) == 0 && !optional {
			o.problem("service", "%s, which unit %s reads its environment from, is not there: it would "+
				"not start", pattern,
				s.unit)
		}
		o.files = append(o.files, files...)
		for _, file := range files {
			data, err := disk.ReadFile(file)
			if err != nil {
				complete = false
				o.warn("service", "the environment of unit %s: %v", s.unit, err)
				continue
			}
			for _, e := range parseEnvironmentFile(string(data)) {
				env.add(e)
			}
		}
	}
	for _, unset := range unquote(p.get("UnsetEnvironment")) {
		if name, value, ok := strings.Cut(unset, "="); !ok || env[name] == value {
			delete(env, name)
		}
	}
	for _, line := range p["ExecStart"] {
		m := command.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		words, _ := splitWords(env.expand(m[2]))
		words = append([]string{m[1]}, words[min(1, len(words)):]...)
		o.words = append(o.words, words...)
		if call, found := findEtcdCall(words); found {
			call.isHidden = call.isHidden || !complete
			s.addCall(call, p, env, o)
			return
		}
	}
}

// addCall adds the settings that a unit's command gives to etcd.
func (s systemd) addCall(call etcdCall, p properties, env environment, o *startForecast) {
	for _, assignment := range call.env {
		env.add(assignment)
	}
	cwd := cmp.Or(call.dir, strings.TrimPrefix(p.get("WorkingDirectory"), "!"), "/")
	if !filepath.IsAbs(cwd) { // such as a user's home
		cwd = ""
	}
	program := env.findProgram(call.program, cwd)
	if program == "" && (!call.isWrapped || !call.isHidden && filepath.IsAbs(call.program)) {
		o.problem("service", "unit %s starts %s, which is not there", s.unit, call.program)
	}
	complete := !call.isHidden && call.isPlain() && account{}.isEtcdBinary(program) // a script can set anything
	o.addCommand(s.memberDirs, call.args, env.list(), settingsOrigin{
		from: "unit " + s.unit, program: cmp.Or(program, call.program), cwd: cwd, host: boundPaths(p),
		complete: complete, defaults: complete, shell: !call.isPlain(),
		prepared: call.isWrapped || len(p["ExecStartPre"]) > 0 || len(p["ExecStart"]) > 1,
	})
}

// describeFileOf returns in which file of its service a flag is written, as the end of a sentence, or "".
func (o startForecast) describeFileOf(flag string) string {
	if file := o.findFileWith(flag); file != "" {
		return "; " + o.flags.From + " has it from " + file
	}
	return ""
}

// findFileWith returns the file of the service that has the first of these flags or variables that any has, or "".
func (o startForecast) findFileWith(flags ...string) string {
	for _, flag := range flags {
		written := regexp.MustCompile(`(?m)^\s*([^#;\s].*[\s"'=])?` + regexp.QuoteMeta(flag) + `([\s"'=\\]|$)`)
		for _, file := range slices.Backward(o.files) {
			if data, err := disk.ReadFile(file); err == nil && written.Match(data) {
				return file
			}
		}
	}
	return ""
}

// boundPaths returns a function that finds the paths of a unit on this machine, or nil if they are the same.
func boundPaths(p properties) func(string) string {
	mounts := strings.Fields(p.get("BindPaths") + " " + p.get("BindReadOnlyPaths")) // SOURCE:TARGET[:rbind]
	if len(mounts) == 0 {
		return nil
	}
	return func(path string) string {
		found, longest := path, ""
		for _, mount := range mounts {
			source, rest, _ := strings.Cut(strings.TrimPrefix(mount, "-"), ":")
			if target, _, _ := strings.Cut(rest, ":"); len(target) > len(longest) && disk.IsInside(path, target) {
				found, longest = filepath.Join(source, strings.TrimPrefix(path, target)), target
			}
		}
		return found
	}
}

// environment is the environment of a unit's processes.
type environment map[string]string

func (e environment) add(assignment string) {
	if name, value, ok := strings.Cut(assignment, "="); ok {
		e[name] = value
	}
}

func (e environment) list() []string {
	var all []string
	for name, value := range e {
		all = append(all, name+"="+value)
	}
	return all
}

var variable = regexp.MustCompile(`\$\$|\$\{(\w+)\}|\$(\w+)`)

// setBySystemd matches the variables that systemd itself gives to a unit.
var setBySystemd = regexp.MustCompile(`^((STATE|RUNTIME|CACHE|LOGS|CONFIGURATION|CREDENTIALS)_DIRECTORY|HOME|USER)$`)

// expand replaces variables like systemd. Missing variables are empty, except that those of systemd stay.
func (e environment) expand(text string) string {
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

// unquote splits assignments as systemctl show writes them: separated by spaces, and in double quotes if they contain
// special characters.
func unquote(text string) (words []string) {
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

// environmentFile parses text such as "/etc/default/etcd (ignore_errors=yes)".
func environmentFile(line string) (path string, optional bool) {
	if i := strings.LastIndex(line, " (ignore_errors="); i >= 0 {
		return line[:i], strings.HasSuffix(line, "=yes)")
	}
	return strings.TrimPrefix(line, "-"), strings.HasPrefix(line, "-")
}

var variableName = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// parseEnvironmentFile returns the assignments in an EnvironmentFile= of systemd.exec(5). Like systemd, it ignores
// lines whose name no variable can have, such as "export ETCD_NAME=m1".
func parseEnvironmentFile(text string) (assignments []string) {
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

// ownerOf returns the user that a unit runs as, or nil if it is unknown. It asks the system, which may know users that
// are not in /etc/passwd.
func (s systemd) ownerOf(ctx context.Context, user, group string) *owner {
	var o owner
	var ok bool
	if user != "" && user != "root" {
		if o.uid, ok = s.lookup(ctx, "passwd", user, 2); !ok {
			return nil
		}
		if o.gid, ok = s.lookup(ctx, "passwd", user, 3); !ok && group == "" {
			return nil
		}
	}
	if group != "" {
		if o.gid, ok = s.lookup(ctx, "group", group, 2); !ok {
			return nil
		}
	}
	return &o
}

// lookup returns a number in the entry of a user or a group. A number without an entry is returned as it is.
func (s systemd) lookup(ctx context.Context, database, name string, field int) (int, bool) {
	if out, err := s.runProgram(ctx, s.timeout(), "getent", database, name); err == nil {
		if fields := strings.Split(strings.TrimSpace(out), ":"); len(fields) > field {
			n, err := strconv.Atoi(fields[field])
			return n, err == nil
		}
	}
	n, err := strconv.Atoi(name)
	return n, err == nil && field == 2
}
