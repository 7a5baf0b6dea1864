package machine

import (
	"cmp"
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
)

// surroundings are the settings of a unit that decide what its command means. Each has a property of the same name.
var surroundings = []string{"Environment", "PassEnvironment", "UnsetEnvironment", "BindPaths", "BindReadOnlyPaths",
	"WorkingDirectory", "RootDirectory", "RootImage"}

// LaunchOfUnit returns how a unit would start etcd, as systemd has loaded the unit.
func LaunchOfUnit(ctx context.Context, manager Systemctl, unit string, nameDir DirNamer) (o Launch) {
	p, err := manager.Show(ctx, unit, append([]string{"Id", "LoadState", "LoadError", "NeedDaemonReload", "UnitFileState",
		"BoundBy", "ExecStart", "ExecStartPre", "EnvironmentFiles", "User", "Group", "DynamicUser", "FragmentPath",
		"DropInPaths", "SourcePath"}, surroundings...)...)
	if err != nil {
		o.AddProblem(hostapi.ServiceCheck, "%v", err)
		return o
	}

	switch load := p.Get("LoadState"); load {
	case "loaded":
	case "not-found":
		o.AddProblem(hostapi.ServiceCheck, "this machine has no unit %s: correct service.systemd of member %s", unit,
			manager.Member)
		return o
	case "masked":
		o.AddProblem(hostapi.ServiceCheck, "unit %s is masked, so it cannot be started: systemctl unmask %s", unit, unit)
		return o
	default:
		o.AddProblem(hostapi.ServiceCheck, "unit %s is %s %s: see systemctl status %s", unit, load, p.Get("LoadError"), unit)
		return o
	}

	if p.Get("NeedDaemonReload") == "yes" {
		o.AddProblem(hostapi.ServiceCheck, "the files of unit %s were changed since systemd read them, so nobody knows how "+
			"it would be started: systemctl daemon-reload", unit)
	}
	if p.Get("UnitFileState") == "transient" {
		o.AddProblem(hostapi.ServiceCheck, "unit %s is transient, so it is gone once it has stopped: give it a unit file",
			unit)
	}
	if state := p.Get("UnitFileState"); state == "disabled" || state == "enabled-runtime" {
		o.AddWarning(decide.BootCheck, "unit %s is %s, so nothing starts it after a reboot: systemctl enable %[1]s",
			unit, state)
	}
	if bound := p.Get("BoundBy"); bound != "" {
		o.AddWarning(hostapi.ServiceCheck, "%s are bound to %s: systemd stops them with it, and does not start them again",
			bound, unit)
	}
	if err := unix.Access(UnitDir, unix.W_OK|unix.X_OK); err != nil {
		o.AddProblem(hostapi.PermissionsCheck, "%s cannot be written to: %v; run requorum as root, or with sudo", UnitDir,
			err)
	}

	if p.Get("DynamicUser") != "yes" && len(p.ListHidden("DynamicUser", "User", "Group")) == 0 {
		o.Owner = ownerOfUnit(p.Get("User"), p.Get("Group"))
	}
	p.CompleteFromFiles(surroundings...)
	loadedUnit{unit, p, manager, nameDir}.addExecStart(ctx, &o)
	return o
}

// A loadedUnit is a unit whose properties have been read.
type loadedUnit struct {
	name    string
	shown   UnitProperties
	manager Systemctl
	nameDir DirNamer
}

// shownCommand matches a command as systemctl show writes it.
var shownCommand = regexp.MustCompile(`path=(\S+) ; argv\[\]=(.*?) ; ignore_errors=`)

// addExecStart adds the settings of the first command of the unit that runs etcd.
func (u loadedUnit) addExecStart(ctx context.Context, o *Launch) {
	o.files = strings.Fields(u.shown.Get("FragmentPath") + " " + u.shown.Get("DropInPaths"))
	env, isComplete := u.readEnvironment(ctx, o)

	hidden := u.shown.ListHidden(append([]string{"ExecStart", "EnvironmentFiles"}, surroundings...)...)
	if len(hidden) > 0 {
		o.AddWarning(hostapi.ServiceCheck,
			"systemd does not show %s of unit %s, so the settings with which it starts etcd are "+
				"unknown: compare them yourself", strings.Join(hidden, ", "), u.name)
	}
	hasOwnRoot := u.shown.Get("RootDirectory") != "" || u.shown.Get("RootImage") != ""
	isReadable := len(hidden) == 0 && !hasOwnRoot

	for _, line := range u.shown.Lines("ExecStart") {
		m := shownCommand.FindStringSubmatch(line)
		if m == nil {
			continue
		}

		words, _ := process.SplitWords(env.Expand(m[2]))
		words = append([]string{m[1]}, words[min(1, len(words)):]...)
		o.Words = append(o.Words, words...)

		call, found := findEtcdCall(words)
		if found && isReadable {
			call.isHidden = call.isHidden || !isComplete
			u.addCall(call, env, o)
			break
		}
	}

	where := "unit " + u.name
	if source := u.shown.Get("SourcePath"); source != "" { // such as a quadlet
		where += ", which is made from " + source
	}
	o.refuseForcedCluster(slices.Concat(o.Words, env.List(), readContainerEnvironment(o.Words)), "unit "+u.name, where)
}

// readContainerEnvironment returns the text of the files that the words of a command name with --env-file.
func readContainerEnvironment(words []string) (texts []string) {
	for i, word := range words {
		file, isFile := strings.CutPrefix(word, "--env-file=")
		if i > 0 && words[i-1] == "--env-file" {
			file, isFile = word, true
		}
		if isFile {
			text, _ := disk.ReadFile(file) // without it, less is known
			texts = append(texts, string(text))
		}
	}
	return texts
}

// readEnvironment returns the environment of the unit's commands, and whether all of it is known. It adds the
// environment files and their problems to the forecast.
func (u loadedUnit) readEnvironment(ctx context.Context, o *Launch) (env unitEnvironment, isComplete bool) {
	env = unitEnvironment{}
	all, _ := u.manager.Run(ctx, "show-environment") // without it, less is known
	for line := range strings.Lines(all) {
		if strings.HasPrefix(line, "ETCD_") { // every unit gets these
			env.Add(strings.TrimSpace(line))
		}
	}
	for _, e := range splitAssignments(u.shown.Get("Environment")) {
		env.Add(e)
	}

	isComplete = u.shown.Get("PassEnvironment") == ""
	for _, line := range u.shown.Lines("EnvironmentFiles") {
		pattern, optional := parseFileSetting(line)
		files, err := filepath.Glob(pattern)
		if err == nil && len(files) == 0 && !optional {
			o.AddProblem(hostapi.ServiceCheck, "%s, which unit %s reads its environment from, is not there: it would not start",
				pattern, u.name)
		}

		o.files = append(o.files, files...)
		for _, file := range files {
			data, err := disk.ReadFile(file)
			if err != nil {
				isComplete = false
				o.AddWarning(hostapi.ServiceCheck, "the environment of unit %s: %v", u.name, err)
				continue
			}
			for _, e := range ParseEnvironmentFile(string(data)) {
				env.Add(e)
			}
		}
	}

	for _, unset := range splitAssignments(u.shown.Get("UnsetEnvironment")) {
		name, value, hasValue := strings.Cut(unset, "=")
		if !hasValue || env[name] == value {
			delete(env, name)
		}
	}
	return env, isComplete
}

// addCall adds the settings that a unit's command gives to etcd.
func (u loadedUnit) addCall(call etcdCall, env unitEnvironment, o *Launch) {
	for _, assignment := range call.env {
		env.Add(assignment)
	}
	cwd := cmp.Or(call.dir, strings.TrimPrefix(u.shown.Get("WorkingDirectory"), "!"), "/")
	if !filepath.IsAbs(cwd) { // such as a user's home
		cwd = ""
	}

	// A wrapper may install the program, or find it elsewhere.
	program := env.FindProgram(call.program, cwd)
	hasFixedPath := !call.isHidden && filepath.IsAbs(call.program)
	mustExist := !call.isWrapped || hasFixedPath
	if program == "" && mustExist {
		o.AddProblem(hostapi.ServiceCheck, "unit %s starts %s, which is not there", u.name, call.program)
	}

	complete := !call.isHidden && call.isPlain() && isEtcdBinary(Account{}, program) // a script can set anything
	o.addCommand(call.args, env.List(), SettingsOrigin{
		From: "unit " + u.name, Program: cmp.Or(program, call.program), Cwd: cwd, HostPath: u.shown.BoundPaths(),
		Complete: complete, Defaults: complete, Shell: !call.isPlain(),
		Prepared: call.isWrapped || len(u.shown["ExecStartPre"]) > 0 || len(u.shown["ExecStart"]) > 1,
	}, u.nameDir)
}
