package local

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

// commands are the operator's own shell commands.
type commands struct{ *memberDirs }

func (c commands) status(ctx context.Context) (serviceStatus, error) {
	code, output, err := c.runShell(ctx, "status", c.member.Service.Status)
	return serviceStatus{active: err == nil && code == 0, output: output}, err
}

func (c commands) apply(ctx context.Context, a restore.Action) error {
	s := c.member.Service
	text := map[restore.Action]string{restore.ActInhibit: s.Inhibit, restore.ActStop: s.Stop, restore.ActAllow: s.Allow,
		restore.ActStart: s.Start}[a]
	if text == "" {
		return nil
	}
	if a != restore.ActStop {
		return c.mustRunShell(ctx, string(a), text)
	}
	code, output, err := c.runShell(ctx, "stop", text)
	if err != nil || code == 0 {
		return err
	}
	if u, err := c.findUse(ctx); err != nil || u.stopped() {
		return err // that there is nothing to stop is no failure
	}
	return c.exitError("stop", code, output)
}

var _ loggingService = commands{}

// redirection matches a file that a command writes its output to.
var redirection = regexp.MustCompile(`>\s*['"]?(/[^\s'";&|]+)`)

// lastRun reads the output of the start command, the files that it is redirected to, and etcd's own log files.
func (c commands) lastRun(ctx context.Context) endedRun {
	files := []string{c.logPath("start")}
	for _, found := range redirection.FindAllStringSubmatch(c.expandStart(), -1) {
		files = append(files, found[1])
	}
	return c.readLogFiles(c.forecast(ctx), files...)
}

// expandStart returns the start command on one line, with the values of requorum's own variables.
func (c commands) expandStart() string {
	m := c.member
	return strings.NewReplacer("$REQUORUM_MEMBER", m.Name, "${REQUORUM_MEMBER}", m.Name, "\\\n", "",
		"$REQUORUM_DATA_DIR", m.DataDir, "${REQUORUM_DATA_DIR}", m.DataDir).Replace(m.Service.Start)
}

// forcesNewCluster matches the flag or the variable in a text for a shell, outside of comments.
var forcesNewCluster = regexp.MustCompile(
	`(?im)^[^#\n]*(-force-new-cluster([^=\w-]|$)|force[-_]new[-_]cluster=['"]?(1|t|true)\b)`)

// forecast reads the settings in the start command. What a shell or another program may change is unknown, but must
// not mention force-new-cluster.
func (c commands) forecast(context.Context) startForecast {
	start := c.expandStart()
	words, plain := splitWords(start)
	for i := 1; i < len(words); i++ {
		if words[i-1] == "." || words[i-1] == "source" {
			sourced, _ := disk.ReadFile(words[i]) // without it, less is known
			start, plain = start+"\n"+string(sourced), false
		}
	}
	o := c.readStart(words, plain)
	if (o.flags == nil || !o.flags.Complete) && forcesNewCluster.MatchString(start) {
		o.problem("flags", "force-new-cluster is in the start command, or in a file that it reads: the member would "+
			"leave the others behind at its start; remove it")
	}
	return o
}

// readStart reads the settings of the first etcd in the words of a command. plain reports that a shell changes none.
func (c commands) readStart(words []string, plain bool) (o startForecast) {
	for i, w := range words {
		if !isEtcd(w) {
			continue
		}
		program, err := exec.LookPath(w)
		if err != nil {
			continue // a directory, or the name of a unit
		}
		var env []string
		from := settingsOrigin{from: "start command", cwd: "/", program: program, complete: plain, shell: true}
		for k, before := range words[:i] {
			switch {
			case strings.HasPrefix(before, "ETCD_"):
				env = append(env, before)
			case k == 1 && words[0] == "cd":
				from.cwd = filepath.Join("/", before)
				if _, err := os.Stat(from.cwd); plain && isMissing(err) && !disk.IsInside(from.cwd, c.data) {
					o.problem("service", "the start command changes to a directory that is gone: %s",
						safetext.Command("mkdir", "-p", from.cwd))
				}
			case !slices.Contains([]string{"cd", "&", "exec", "nohup", "setsid"}, before):
				from.prepared = true
			}
		}
		if !from.prepared { // another program, such as sudo, may not pass it on
			env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return !strings.HasPrefix(e, "ETCD_") }), env...)
		}
		args := untilEndOfCommand(words[i+1:])
		if len(args) == 0 && len(env) == 0 {
			return startForecast{}
		}
		o.addCommand(c.memberDirs, args, env, from)
		if keeper := findKeeper(c.data); !from.prepared && os.Geteuid() == 0 && !keeper.isPrivileged() {
			o.warn("service", "the start command would run etcd as root, but %s belongs to user %d, who then cannot use it: "+
				"run requorum as that user, or start etcd with runuser", c.data, keeper.uid)
		}
		return o
	}
	return startForecast{}
}
