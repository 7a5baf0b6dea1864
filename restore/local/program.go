package local

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// checkProgram finds a start command that names a missing etcd, or another one than runs, as after an upgrade into a
// new directory. runs is nil if no etcd runs. Only a command that cannot work is in the way of a restore, because a
// person may want to restore with another version.
func (d *memberDirs) checkProgram(ctx context.Context, o machine.Launch, runs *hostapi.Flags,
	user machine.Account) []hostapi.Problem {
	if !d.member.ServiceProperties().IsScripted {
		return nil
	}
	runsHere := runs != nil && user.Root == "" // a container has programs of its own
	edit := "install it, or correct its path in service.start"
	if runsHere {
		if _, err := os.Stat(runs.Program); err == nil { // it can be deleted while it runs
			edit = "write " + runs.Program + " in service.start"
		}
	}
	if missing, isDirect := findMissingProgram(d.member.Service.Start); missing != "" && (isDirect || runsHere) {
		found := problem(hostapi.ProgramCheck, "the start command names %s, which is missing: %s", missing, edit)
		found.Warn = !isDirect
		return []hostapi.Problem{found}
	}
	if !runsHere || o.Flags == nil || disk.IsSameFile(o.Flags.Program, runs.Program) {
		return nil
	}
	// A copy or a wrapper of the program that runs has its version.
	named := machine.AskVersion(ctx, d.programAccount(o), o.Flags.Program)
	running := machine.AskVersion(ctx, user, runs.Program)
	if named == "" || running == "" || named == running {
		return nil
	}
	found := problem(hostapi.ProgramCheck, "etcd %s runs, but the start command names %s, which is etcd %s: %s", running,
		o.Flags.Program, named, edit)
	found.Warn = true
	return []hostapi.Problem{found}
}

// findMissingProgram returns the absolute path by which a command runs etcd, if there is no such file. isDirect
// reports that no other program runs before, which could install it or find it elsewhere.
func findMissingProgram(command string) (path string, isDirect bool) {
	words, _ := process.SplitWords(command)
	isDirect = true
	isProgram := true // the next word is one
	for i, w := range words {
		if isProgram && machine.IsEtcd(w) && filepath.IsAbs(w) && !strings.ContainsAny(w, "$`*?[") {
			if _, err := os.Stat(w); isMissing(err) {
				return w, isDirect
			}
			break
		}
		leadsOn := slices.Contains([]string{"&", ";", "exec", "nohup", "setsid"}, w)
		changesDir := i < 2 && words[0] == "cd"
		isProgram, isDirect = leadsOn || w == "--", isDirect && (leadsOn || changesDir)
	}
	return "", false
}
