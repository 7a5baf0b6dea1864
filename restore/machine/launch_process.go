package machine

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// FindServerProcesses returns the processes whose command line is that of an etcd server.
func FindServerProcesses() ([]hostapi.Process, error) {
	return FindPrograms(func(argv []string) string {
		if IsEtcd(argv[0]) && etcd.IsServerCommand(argv[1:]) {
			return "is etcd"
		}
		return ""
	})
}

// IsServerProcess reports whether a process is an etcd server. A wrapper such as sudo or timeout is not, whatever
// flags it passes on. For a program of another name, it reads the program's file.
func IsServerProcess(p Process) bool {
	switch {
	case !etcd.IsServerCommand(p.Argv[1:]):
		return false
	case IsEtcd(p.Argv[0]), IsEtcd(p.Program):
		return true
	case strings.HasPrefix(filepath.Base(p.Program), "requorum"): // it contains the text by which it recognizes etcd
		return false
	}
	return p.Program != "" && isEtcdBinary(p.Account, p.Root+p.Program)
}

// SettingsOf returns the settings of an etcd server that runs, and so has accepted them.
func SettingsOf(p Process) etcd.Settings {
	if !etcd.IsServerCommand(p.Argv[1:]) {
		return nil
	}
	set, _ := etcd.ParseFlags(p.Argv[1:], p.Env)
	return set
}

// FlagsOfProcess returns the settings of an etcd process. Its config file may have changed since its start, so the
// files that it has open decide about its directories.
func FlagsOfProcess(proc Process, nameDir DirNamer) *hostapi.Flags {
	f, _ := FlagsOf(SettingsOf(proc), originOf(proc), nameDir) // it has read its file before

	var data, wal string
	OpenFiles(proc.PID, func(_, target string) bool {
		if dir, ok := strings.CutSuffix(target, "/member/snap/db"); ok {
			data = dir
		} else if strings.HasSuffix(target, ".wal") {
			wal = filepath.Dir(target)
		}
		return data != "" && wal != ""
	})

	differs := func(open, named string) bool {
		return f.DataDir != "" && open != "" && !disk.IsSameFile(proc.Root+open, named) &&
			!disk.IsSameFile(proc.Root+open, proc.Root+named)
	}
	if data != "" && differs(data+"/member", f.DataDir+"/member") { // member can be a link
		f.DataDir = nameDir(proc.Root, data)
	}
	if differs(wal, WALDirOf(f.DataDir, f.WALDir)) {
		f.WALDir = ""
		if differs(wal, WALDirOf(f.DataDir, "")) {
			f.WALDir = nameDir(proc.Root, wal)
		}
	}
	return f
}

// originOf returns where the settings of a process are found.
func originOf(p Process) SettingsOrigin {
	return SettingsOrigin{From: fmt.Sprintf("process %d", p.PID), Complete: true, Defaults: true, Cwd: p.Cwd,
		Program: p.Root + p.Program, Account: p.Account}
}

// OwnsNamedDirs reports whether the user of an etcd process owns the data dir and the WAL dir that it names.
func OwnsNamedDirs(proc Process) bool {
	f := FlagsOfProcess(proc, AsFound)
	return f.DataDir != "" && proc.Owns(proc.Path(f.DataDir)) && (f.WALDir == "" || proc.Owns(proc.Path(f.WALDir)))
}

// dropUnreadable removes the TLS files that an account cannot read from its settings, because init connects with them.
func dropUnreadable(user Account, f *hostapi.Flags) {
	unreadable := func(file string) bool {
		_, err := user.ReadFile(file)
		return err != nil
	}
	f.TLSFiles = slices.DeleteFunc(f.TLSFiles, unreadable)
	f.KeyPairs = slices.DeleteFunc(f.KeyPairs, func(p hostapi.KeyPair) bool {
		return unreadable(p.Cert) || unreadable(p.Key)
	})
	if unreadable(f.ClientCA) {
		f.ClientCA = ""
	}
}
