package local

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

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

// forecast reads the settings in the start command.
func (c commands) forecast(context.Context) (o startForecast) {
	words, plain := splitWords(c.member.Service.Start)
	for i, w := range words {
		if !isEtcd(w) {
			continue
		}
		program, err := exec.LookPath(w)
		if err != nil {
			return startForecast{} // an argument of something else, such as a unit's name
		}
		if info, err := os.Stat(program); err != nil || info.IsDir() {
			return startForecast{}
		}
		var env []string
		from := settingsOrigin{from: "start command", cwd: "/", program: program, complete: plain}
		for k, before := range words[:i] {
			switch {
			case strings.HasPrefix(before, "ETCD_"):
				env = append(env, before)
			case k == 1 && words[0] == "cd":
				from.cwd = filepath.Join("/", before)
			case !slices.Contains([]string{"cd", "&", "exec", "nohup", "setsid"}, before):
				from.prepared = true
			}
		}
		if !from.prepared { // another program, such as sudo, may not pass it on
			env = append(slices.DeleteFunc(os.Environ(), func(e string) bool { return !strings.HasPrefix(e, "ETCD_") }), env...)
		}
		args := words[i+1:]
		for k, a := range args {
			if a == ";" || a == "&" || a == "|" || strings.HasPrefix(a, ">") || strings.HasPrefix(a, "2>") {
				args = args[:k]
				break
			}
		}
		if len(args) == 0 && len(env) == 0 {
			return startForecast{}
		}
		o.addCommand(c.memberDirs, args, env, from)
		return o
	}
	return startForecast{}
}
