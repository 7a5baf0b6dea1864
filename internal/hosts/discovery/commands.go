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
// has control characters, or no absolute config file or data dir, by which the commands find the process.
func repeatCommand(argv []string, program, cwd string) (s restore.Service) {
	set, _ := etcdflags.Parse(argv[1:], nil) // etcd has accepted them
	flag := "config-file"
	if set[flag] == "" {
		flag = "data-dir"
	}
	if !filepath.IsAbs(argv[0]) {
		argv = append([]string{program}, argv[1:]...)
	}
	argv = slices.DeleteFunc(slices.Clone(argv), forceFlag.MatchString) // it was meant for one start
	if all := cwd + strings.Join(argv, ""); !filepath.IsAbs(set[flag]) || safetext.Line(all) != all {
		return s
	}
	nextFlag := "--" // another path can begin with this one and a space
	if slices.ContainsFunc(argv, func(a string) bool { return len(a) > 1 && a[0] == '-' && a[1] != '-' }) {
		nextFlag = "--?[a-z]"
	}
	// The etcd of a container can have the same arguments.
	find := "pgrep --ns $$ --nslist pid " + safetext.Command("-U", strconv.Itoa(os.Geteuid()), "-f", "--",
		"(^|/)etcd[^ /]* (.* )?--?"+flag+"[= ]"+regexp.QuoteMeta(set[flag])+"( "+nextFlag+"|$)")
	return restore.Service{Start: safetext.Command("cd", cwd) + " && exec " + safetext.Command(argv...) + " &",
		Stop: "kill $(" + find + ")", Status: find}
}
