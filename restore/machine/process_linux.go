package machine

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
)

// readUnchecked reads a process for Read. It reads the user before and after the rest, because a process can
// start another program meanwhile, and its number can be used again.
func readUnchecked(pid int) (p Process, ok bool) {
	started := StartTime(pid)
	before, ok := readAccount(pid)
	if !ok || started == "" {
		return p, false
	}
	p = Process{Account: before, PID: pid, Argv: cmdline(pid), Env: readList(pid, "environ")}
	p.Cwd, _ = os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid))
	p.Program, _ = os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	p.Program = strings.TrimSuffix(p.Program, " (deleted)") // it was upgraded
	if HasOtherNamespace(pid, "mnt") {
		p.Root = fmt.Sprintf("/proc/%d/root", pid)
	}
	after, ok := readAccount(pid)
	return p, ok && len(p.Argv) > 0 && after.Owner == before.Owner && StartTime(pid) == started
}

// readAccount returns the real user of a process; ok is false for a setuid program. The owner of /proc/PID is of no
// use, because a process can make its files there root's by prctl(PR_SET_DUMPABLE). procfs omits the groups.
func readAccount(pid int) (a Account, ok bool) {
	ids := map[string][]int{}
	for line := range strings.Lines(string(readProc(pid, "status"))) {
		if name, values, _ := strings.Cut(line, ":"); name == "Uid" || name == "Gid" || name == "Groups" {
			for field := range strings.FieldsSeq(values) {
				id, err := strconv.Atoi(field)
				if err != nil {
					return a, false
				}
				ids[name] = append(ids[name], id)
			}
		}
	}
	uids := slices.Compact(ids["Uid"]) // real, effective, saved, and for the file system
	if len(uids) != 1 || len(ids["Gid"]) == 0 || wasSetuid(readProc(pid, "auxv")) {
		return a, false
	}
	return Account{Owner: Owner{uids[0], ids["Gid"][0]}, groups: ids["Groups"]}, true
}

// wasSetuid reports whether the real and the effective user differed when a program was started, by its auxiliary
// vector (getauxval(3)). A program such as sudo makes root its real user, and still has the arguments of its caller.
func wasSetuid(auxv []byte) bool {
	const atUID, atEUID = 11, 12
	for _, size := range []int{4, 8} { // of a word of that program
		word := func(i int) uint64 {
			if size == 4 {
				return uint64(binary.NativeEndian.Uint32(auxv[i*size:]))
			}
			return binary.NativeEndian.Uint64(auxv[i*size:])
		}
		for i := 0; (i+4)*size <= len(auxv); i += 2 {
			if word(i) == atUID && word(i+2) == atEUID {
				return word(i+1) != word(i+3)
			}
		}
	}
	return false
}

// HasOtherNamespace reports whether a process is known to be in another namespace of a kind than this process.
func HasOtherNamespace(pid int, kind string) bool {
	ours, err := os.Readlink("/proc/self/ns/" + kind)
	theirs, terr := os.Readlink(fmt.Sprintf("/proc/%d/ns/%s", pid, kind))
	return err == nil && terr == nil && ours != theirs
}

// IsInContainerOfRoot reports whether the process is in a container that root has made. Other users need a user
// namespace to make one.
func (p Process) IsInContainerOfRoot() bool {
	return p.Root != "" && HasOtherNamespace(p.PID, "pid") && !HasOtherNamespace(p.PID, "user")
}

// Unit returns the system unit of the process, or "".
func (p Process) Unit() string {
	proc, err := procfs.NewProc(p.PID)
	if err != nil {
		return ""
	}
	return unitOf(proc)
}

// Serves reports whether a URL has an address of this machine, and the process has all sockets that listen there.
func (p Process) Serves(ctx context.Context, url string) bool {
	addrs, port, err := hostPort(ctx, url)
	if err != nil || len(addrs) == 0 {
		return false
	}
	all, _ := listeners() // without them nothing is proven
	all = slices.DeleteFunc(all, func(l listener) bool { return l.port != port || !listensOn(l.ip, addrs) })
	if len(all) == 0 {
		return false
	}
	OpenFiles(p.PID, func(_, target string) bool {
		all = slices.DeleteFunc(all, func(l listener) bool { return l.socket == target })
		return len(all) == 0
	})
	return len(all) == 0
}

// unitOf returns the system unit of a process by its cgroups, or "".
func unitOf(proc procfs.Proc) string {
	groups, _ := proc.Cgroups() // a process that has ended is in no unit
	for _, group := range groups {
		if len(group.Controllers) > 0 && !slices.Contains(group.Controllers, "name=systemd") {
			continue
		}
		parent, unit := path.Split(group.Path)
		isUserManager := strings.HasPrefix(unit, "user@")
		if strings.HasSuffix(unit, ".service") && !isUserManager && isOfSystemManager(parent) {
			return unit
		}
	}
	return ""
}

// isOfSystemManager reports whether the system's service manager makes the units in a cgroup. The manager of a user or
// of another machine is itself in a unit, so the path to its units has a part that is no slice.
func isOfSystemManager(group string) bool {
	if strings.HasPrefix(group, "/system.slice/") { // also as a container without a cgroup namespace sees its own units
		return true
	}

	parts := strings.FieldsFunc(group, func(r rune) bool { return r == '/' })
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.HasSuffix(part, ".slice") })
}
