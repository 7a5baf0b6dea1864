package discovery

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/etcd/etcdflags"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

var forceFlag = regexp.MustCompile(`^--?force-new-cluster(=|$)`)

// repeatCommand returns commands for an etcd that was started by hand. It returns the zero value if the command line
// has control characters.
func repeatCommand(argv []string, program, cwd string) restore.Service {
	if all := cwd + program + strings.Join(argv, ""); safetext.Line(all) != all {
		return restore.Service{}
	}

	repeated := slices.DeleteFunc(slices.Clone(argv), forceFlag.MatchString) // it was meant for one start
	if !filepath.IsAbs(argv[0]) {
		repeated[0] = program
	}

	set, _ := etcdflags.Parse(argv[1:], nil) // etcd has accepted them
	flag := "config-file"
	if set[flag] == "" {
		flag = "data-dir"
	}
	find := findByDirectory(cwd, argv, repeated)
	if filepath.IsAbs(set[flag]) {
		find = findByFlag(repeated, flag, set[flag])
	}

	return restore.Service{Start: safetext.Command("cd", cwd) + " && exec " + safetext.Command(repeated...) + " &",
		Stop: "kill $(" + find + ")", Status: find}
}

// findByFlag returns a command that prints the process of the etcd whose flag has an absolute path.
func findByFlag(argv []string, flag, path string) string {
	nextFlag := "--" // another path can begin with this one and a space
	if slices.ContainsFunc(argv, func(a string) bool { return len(a) > 1 && a[0] == '-' && a[1] != '-' }) {
		nextFlag = "--?[a-z]"
	}
	return findByPattern("(^|/)etcd[^ /]* (.* )?--?" + flag + "[= ]" + regexp.QuoteMeta(path) + "( " + nextFlag + "|$)")
}

// findByDirectory returns a command that prints the process that runs in a working directory, with the arguments that
// were seen or those that are repeated.
func findByDirectory(cwd string, seen, repeated []string) string {
	// The program can be named in any way, but must be the first word.
	programs := []string{"([^ ]*/)?etcd([-_]?v?[0-9][^ /]*)?"}
	for _, program := range slices.Compact([]string{seen[0], repeated[0]}) {
		if strings.Contains(program, " ") {
			programs = append(programs, regexp.QuoteMeta(program))
		}
	}

	pattern := "^(" + strings.Join(programs, "|") + ")"
	for _, arg := range seen[1:] {
		if forceFlag.MatchString(arg) {
			pattern += "( " + regexp.QuoteMeta(arg) + ")?"
		} else {
			pattern += " " + regexp.QuoteMeta(arg)
		}
	}

	isThere := "[ /proc/$p/cwd -ef " + safetext.Command(cwd) + " ]"
	return "for p in $(" + findByPattern(pattern+"$") + "); do " + isThere + " && echo $p; done | grep ."
}

// findByPattern returns a command that prints this user's processes whose command line matches. It leaves out those of
// containers, which can have the same arguments.
func findByPattern(pattern string) string {
	return "pgrep --ns $$ --nslist pid " + safetext.Command("-U", strconv.Itoa(os.Geteuid()), "-f", "--", pattern)
}
