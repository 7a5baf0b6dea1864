package machine

import (
	"path/filepath"
	"regexp"
)

// A Process is what another process shows of itself. Fields that this process may not read are empty.
type Process struct {
	Account
	PID          int
	Argv, Env    []string
	Cwd, Program string // as the process sees them
}

// ReadProcess returns a process if its user is root, is the user of this process, or owns the data dir. owns decides
// the last; nil means that there is no data dir. ok is also false for a setuid program and a process that has ended.
func ReadProcess(pid int, owns func(Process) bool) (_ Process, ok bool) {
	p, ok := readUnchecked(pid)
	if !ok || !p.IsPrivileged() && (owns == nil || !owns(p)) {
		return Process{}, false
	}
	return p, true
}

// Path returns the path on this machine of a path of the process.
func (p Process) Path(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(p.Cwd, name)
	}
	return p.Root + filepath.Clean(name)
}

var etcdProgram = regexp.MustCompile(`^etcd([-_]?v?\d[\w.-]*)?$`)

// IsEtcd reports whether a program has the name of the server, with or without a version.
func IsEtcd(program string) bool { return etcdProgram.MatchString(filepath.Base(program)) }
