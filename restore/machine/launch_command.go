package machine

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
)

// startCommand is [SettingsOrigin].From of the settings in a shell command.
const startCommand = "start command"

// forcesNewCluster matches the flag or the variable in a text for a shell, outside of comments.
var forcesNewCluster = regexp.MustCompile(
	`(?im)^[^#\n]*(-force-new-cluster([^=\w-]|$)|force[-_]new[-_]cluster=['"]?(1|t|true)\b)`)

// LaunchOfCommand returns how a shell command would start the etcd of a data dir. What a shell or another program may
// change is unknown, but must not mention force-new-cluster.
func LaunchOfCommand(start, dataDir string, nameDir DirNamer) Launch {
	words, plain := process.SplitWords(start)
	for i := 1; i < len(words); i++ {
		if words[i-1] == "." || words[i-1] == "source" {
			sourced, _ := disk.ReadFile(words[i]) // without it, less is known
			start, plain = start+"\n"+string(sourced), false
		}
	}

	o := readStart(words, plain, dataDir, nameDir)
	o.refuseForcedCluster([]string{start}, startCommand, "the "+startCommand)
	return o
}

// refuseForcedCluster adds a problem if some settings are unknown, and a text that may become one has
// force-new-cluster. origin is [SettingsOrigin].From; where describes it in a sentence.
func (l *Launch) refuseForcedCluster(texts []string, origin, where string) {
	isAllKnown := l.Flags != nil && l.Flags.Complete
	if isAllKnown || !slices.ContainsFunc(texts, forcesNewCluster.MatchString) {
		return
	}

	l.Problems = append(l.Problems, hostapi.Problem{Check: hostapi.FlagsCheck, Origin: origin,
		Detail: "force-new-cluster is in " + where + ", or in a file that it reads: the member would " +
			"leave the others behind at its start; remove it"})
}

// readStart reads the settings of the first etcd in the words of a command. plain reports that a shell changes none.
func readStart(words []string, plain bool, dataDir string, nameDir DirNamer) (o Launch) {
	for i, w := range words {
		if !IsEtcd(w) {
			continue
		}
		program, err := exec.LookPath(w)
		if err != nil {
			continue // a directory, or the name of a unit
		}

		var env []string
		from := SettingsOrigin{From: startCommand, Cwd: "/", Program: program, Complete: plain, Shell: true}
		for k, before := range words[:i] {
			switch {
			case strings.HasPrefix(before, "ETCD_"):
				env = append(env, before)
			case k == 1 && words[0] == "cd":
				from.Cwd = filepath.Join("/", before)
				if _, err := os.Stat(from.Cwd); plain && errors.Is(err, fs.ErrNotExist) && !disk.IsInside(from.Cwd, dataDir) {
					o.AddProblem(hostapi.ServiceCheck, "the start command changes to a directory that is gone: %s",
						message.QuoteCommand("mkdir", "-p", from.Cwd))
				}
			case !slices.Contains([]string{"cd", "&", "exec", "nohup", "setsid"}, before):
				from.Prepared = true
			}
		}
		if !from.Prepared { // another program, such as sudo, may not pass it on
			isOther := func(e string) bool { return !strings.HasPrefix(e, "ETCD_") }
			env = append(slices.DeleteFunc(process.EnvForMembers(), isOther), env...)
		}

		args := process.UntilEndOfCommand(words[i+1:])
		from.Defaults = plain && !from.Prepared && words[0] == "cd" && isEtcdBinary(Account{}, program)
		if len(args) == 0 && len(env) == 0 && !from.Defaults {
			return Launch{}
		}
		o.addCommand(args, env, from, nameDir)
		if keeper := FindKeeper(dataDir); !from.Prepared && os.Geteuid() == 0 && !keeper.IsPrivileged() {
			o.AddWarning(hostapi.ServiceCheck,
				"the start command would run etcd as root, but %s belongs to user %d, who then cannot "+
					"use it: run requorum as that user, or start etcd with runuser", dataDir, keeper.UID)
		}
		return o
	}
	return Launch{}
}
