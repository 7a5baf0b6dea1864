package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// otherDirPoll is how often the data dir of a running etcd is compared while the start command has not returned.
const otherDirPoll = 2 * time.Second

// findOtherDir returns the data dir of an etcd that serves the member's URLs, if it differs from the configured one. It
// returns "" without such a directory, or if that is unknown.
func (d *memberDirs) findOtherDir(ctx context.Context, u placeUse) string {
	if len(u.processes) > 0 {
		return ""
	}
	for _, port := range u.ports {
		proc, ok := machine.ReadProcess(port.PID, func(proc machine.Process) bool {
			return d.isUserOf(ctx, proc) && machine.OwnsNamedDirs(proc)
		})
		if !ok || proc.PID == os.Getpid() { // this program opens databases too, but is no member
			continue
		}
		flags := machine.FlagsOfProcess(proc, d.configuredPath)
		if flags.DataDir == "" || filepath.Clean(flags.DataDir) == filepath.Clean(d.member.DataDir) {
			continue
		}
		if _, err := os.Stat(filepath.Join(flags.DataDir, "member")); err == nil { // else it may be a container's path
			return flags.DataDir
		}
	}
	return ""
}

// runStart starts the member. It does not wait for a start command whose etcd runs on another data dir.
func (d *memberDirs) runStart(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- d.service().apply(ctx, hostapi.ActStart) }()
	for {
		select {
		case err := <-ended:
			return err
		case <-time.After(otherDirPoll):
		}
		hasOwnPorts := d.child != nil || d.member.ServiceProperties().HasDockerNetwork
		u, err := d.findProcesses(ctx, serviceStatus{hasOwnPorts: hasOwnPorts})
		if err != nil {
			continue // the command reports what is wrong
		}
		if dir := d.findOtherDir(ctx, u); dir != "" {
			cancel()
			<-ended
			return d.hostError(hostapi.HostCommand, "correct data_dir or the start command, and run the same "+
				"command again",
				"start: its etcd runs on data dir %s, and not on %s", dir, d.member.DataDir)
		}
	}
}

// findMisplaced returns a directory beside the configured data dir that has the member's data, or "".
func (d *memberDirs) findMisplaced() string {
	beside := filepath.Dir(d.data)
	entries, err := os.ReadDir(beside)
	if err != nil {
		return ""
	}
	for _, e := range entries {
		dir := filepath.Join(beside, e.Name())
		if strings.Contains(e.Name(), ".before-") || strings.Contains(e.Name(), ".staged-") || !d.isOwnData(dir) {
			continue
		}
		return dir
	}
	return ""
}

// isOwnData reports whether a data dir is this member's.
func (d *memberDirs) isOwnData(dir string) bool {
	return slices.Contains(memberIn(dir, machine.WALDirOf(dir, "")).PeerURLs, d.member.PeerURL)
}

// memberIn returns whose a data dir is, by the member id in its log and the member list in its database. The result is
// zero if that cannot be read.
func memberIn(dir, wal string) dbfile.ListedMember {
	_, id, err := dbfile.ReadLogIDs(wal)
	members, _ := dbfile.ReadMembers(filepath.Join(dir, "member", "snap", "db"))
	if i := slices.IndexFunc(members, func(m dbfile.ListedMember) bool { return m.ID == id }); err == nil && i >= 0 {
		return members[i]
	}
	return dbfile.ListedMember{}
}

// warnMisplaced warns of an empty data dir if the member's data is beside it, unless etcd is known to use the
// configured one. It is no error, because the data may have been moved away on purpose.
func (d *memberDirs) warnMisplaced(s *hostapi.State) (problems []hostapi.Problem) {
	if s.Exists || s.Flags != nil && s.Flags.DataDir != "" {
		return nil
	}
	if dir := d.findMisplaced(); dir != "" {
		detail := fmt.Sprintf("%s has no data, and %s has that of %s: if etcd is started on the latter, "+
			"correct data_dir",
			d.data, dir, d.member.Name)
		problems = append(problems, hostapi.Problem{Check: hostapi.DataDirCheck, Warn: true, Detail: detail})
	}
	return problems
}
