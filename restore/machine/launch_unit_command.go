package machine

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/process"
)

// An etcdCall is the part of a unit's command that runs etcd.
type etcdCall struct {
	program string   // as it is written
	args    []string // of etcd
	env     []string // the assignments before it
	dir     string   // that the command changes to, or ""

	isWrapped bool // another program runs first
	isHidden  bool // that program can change etcd's settings
}

// launchers run their arguments as a program, and change neither these nor the environment. Each has the pattern of
// its own arguments.
var launchers = map[string]*regexp.Regexp{
	"sh": shellOption, "bash": shellOption, "dash": shellOption, "exec": endOfOptions, "env": endOfOptions,
	"nice": anyOption, "ionice": anyOption, "chrt": anyOption, "taskset": anyOption, "numactl": anyOption,
}

var (
	shellOption  = regexp.MustCompile(`^-[ceux]+$`)
	endOfOptions = regexp.MustCompile(`^--$`)
	anyOption    = regexp.MustCompile(`^[-0-9]`)
)

// findEtcdCall finds etcd in the words of a unit's command. A word is etcd only in the place of a program, or as the
// path of etcd's binary: a directory, a user and a unit can have the same name. The unit's own program may also be a
// script whose name begins with etcd.
func findEtcdCall(words []string) (call etcdCall, found bool) {
	isProgram, option := true, endOfOptions
	for i, w := range words {
		name, _, isAssignment := strings.Cut(w, "=")
		switch base := filepath.Base(w); {
		case i == 0 && strings.HasPrefix(base, "etcd"):
			return etcdCall{program: w, args: words[1:]}, true
		case isRuntime(w):
			return etcdCall{}, false
		case process.EndsCommand(w):
			isProgram, call.isHidden = true, true
		case isAssignment && variableName.MatchString(name):
			call.env = append(call.env, w)
		case i == 2 && filepath.Base(words[0]) == "snap" && words[1] == "run" && IsEtcd(w):
			return etcdCall{program: "/snap/bin/" + w, args: words[3:], isWrapped: true, isHidden: true}, true
		case IsEtcd(w) && (isProgram || filepath.IsAbs(w) && isEtcdBinary(Account{}, w)):
			call.program, call.args, call.isWrapped = w, process.UntilEndOfCommand(words[i+1:]), true
			return call, true
		case i > 0 && words[i-1] == "cd":
			call.dir = w
		case isProgram && launchers[base] != nil:
			option = launchers[base]
		case !option.MatchString(w):
			isProgram, call.isHidden = false, true
		}
	}
	return etcdCall{}, false
}

// isPlain reports whether a shell would leave etcd's arguments and variables as they are.
func (c etcdCall) isPlain() bool {
	own := slices.DeleteFunc(slices.Clone(c.env), func(e string) bool { return !strings.HasPrefix(e, "ETCD_") })
	return process.IsPlainCommand(strings.Join(append(own, c.args...), " "))
}

// runtimes start etcd in a file system of its own, whose paths a unit's text does not explain.
var runtimes = map[string]bool{"docker": true, "podman": true, "nerdctl": true, "ctr": true, "rkt": true,
	"systemd-nspawn": true, "machinectl": true}

func isRuntime(word string) bool { return runtimes[filepath.Base(word)] }

// startsContainer reports whether the words of a command create or start the container with a name.
func startsContainer(words []string, name string) bool {
	if !slices.ContainsFunc(words, isRuntime) {
		return false
	}
	if slices.Contains(words, "start") {
		return words[len(words)-1] == name
	}
	line := strings.Join(words, " ") + " "
	return strings.Contains(line, " --name "+name+" ") || strings.Contains(line, " --name="+name+" ")
}
