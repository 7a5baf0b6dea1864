package local

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Inspect implements [hostapi.Host].
func (h *Host) Inspect(ctx context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	if req.File != "" {
		f, err := kube.InspectFile(req.File)
		return hostapi.State{File: &f}, err
	}
	if req.ControlPlane && req.Member.DataDir == "" {
		return hostapi.State{ControlPlane: inspectControlPlane(req.Member.Service)}, nil
	}
	p, err := h.openDirs(req.Member, req.Run)
	if err == nil {
		err = p.refuseOtherMachine(ctx, h.cluster)
	}
	if err != nil {
		return hostapi.State{}, err
	}
	if req.ControlPlane {
		s := hostapi.State{ControlPlane: inspectControlPlane(p.member.Service, p.state)}
		if pod, isStatic := p.service().(staticPod); isStatic {
			s.Host, _ = os.Hostname() // then it matches no machine
			s.Halted = pod.findHalted()
		}
		return s, nil
	}
	if req.Turn {
		return hostapi.State{Turn: p.inspectTurn(ctx)}, nil
	}
	return h.inspect(ctx, p, req)
}

func (h *Host) inspect(ctx context.Context, p *memberDirs, req hostapi.InspectRequest) (hostapi.State, error) {
	s := hostapi.State{Member: p.member.Name, DataDir: p.data, Marker: p.markerPath(), Place: hostapi.PlaceOld}
	if strconv.IntSize == 32 {
		s.MaxDatabase = math.MaxInt32 // bbolt maps the whole file
	}
	s.Host, _ = os.Hostname()
	var err error
	if s.Lock, err = p.readLock(); err != nil {
		return s, err
	}
	s.Dead = s.Lock != nil && isDead(s.Lock)
	if req.Run == "" {
		s.Journal, err = p.newestJournal()
	} else {
		s.Journal, err = p.journal(req.Run)
	}
	if err != nil {
		return s, err
	}
	by, err := p.readInhibition()
	if err != nil {
		return s, err
	}
	s.Inhibited = by != ""
	if s.Kept, err = p.keptRuns(); err != nil {
		return s, err
	}
	if s.Journal != nil {
		if err := h.inspectRun(ctx, p, req, &s); err != nil {
			return s, err
		}
	}
	u, err := p.findUse(ctx)
	if err != nil {
		return s, err
	}
	s.Active, s.StatusOutput, s.Exits, s.Running, s.Ports = u.active, u.output, u.exits, u.processes, u.ports
	s.OtherDir, s.OutputFile = p.findOtherDir(ctx, u), p.findOutputFile(u.processes)

	if info, err := os.Stat(p.dbPath(p.unitDir())); err == nil {
		s.Exists, s.DataBytes = true, info.Size()
	} else {
		s.Unseen = !isMissing(err)
	}
	s.LastWrite, s.WaitsToJoin = lastWrite(p.wal).UTC(), p.waitsToJoin(ctx, u)
	if s.Stopped() {
		s.StoppedSeconds = int64(stoppedFor(u.inactive, p.uptime(), s.LastWrite, time.Now()).Seconds())
	}
	if req.Deep {
		h.inspectDeep(ctx, p, &s)
	}
	if req.End {
		p.inspectEnd(ctx, &s)
	} else if req.Ask && s.AwaitsRestart() {
		s.LastEnd = p.findLastRun(ctx).End()
	}
	if req.Peers && !s.WaitsToJoin {
		s.Peers = p.inspectPeers(ctx, u)
	}
	if req.Ask && s.WaitsToJoin {
		s.Answer = &hostapi.HostAnswer{Quorum: decide.QuorumNo,
			Detail: "it has no raft log, and waits for a cluster to join"}
	} else if req.Ask {
		s.Answer = p.askQuorum(ctx, u)
	}
	if req.Log {
		return s, p.inspectLog(ctx, req, &s)
	}
	return s, nil
}

// inspectRun inspects the dirs of the journal's run.
func (h *Host) inspectRun(ctx context.Context, p *memberDirs, req hostapi.InspectRequest, s *hostapi.State) error {
	here := s.Journal.Here
	var err error
	if s.Place, s.Detail, err = judgePlace(here); err != nil {
		return fmt.Errorf("%s: %w", p.member.Name, err)
	}
	if here.Staged != nil {
		s.Staged = here.Staged.Checksum
	}
	for _, u := range here.Units { // only the log is kept if the data dir was lost
		if id, err := identify(u.Before); err == nil && id != "" && s.Before == "" {
			s.Before = u.Before
		}
	}
	if req.Verify && here.Staged != nil {
		var why string
		if s.Intact, why, err = compareStaged(ctx, here); err != nil {
			return fmt.Errorf("%s: inspect the staged data: %w", p.member.Name, err)
		}
		if !s.Intact && s.Detail == "" {
			s.Detail = why
		}
	}
	return nil
}

// inspectDeep finds out how etcd is run, and what on the host would make a restore fail.
func (h *Host) inspectDeep(ctx context.Context, p *memberDirs, s *hostapi.State) {
	s.Problems = append(s.Problems, p.inspectPlaces(s)...)
	if p.checkDB(p.unitDir()) == nil {
		s.Listed, s.Learners = readMembers(p.dbPath(p.unitDir()))
	}
	s.Problems = append(s.Problems, p.checkDatabaseLock(s.Running)...)
	o := p.service().forecast(ctx)
	s.Problems = append(s.Problems, o.Problems...)
	s.Problems = append(s.Problems, p.checkOwnerOfData(o.Owner)...)
	runs, user := p.readProcessFlags(ctx, s.Running)
	if runs != nil && !s.Active {
		s.Problems = append(s.Problems, p.checkStopFinds(runs)...)
	}
	s.Problems = append(s.Problems, p.checkProgram(ctx, o, runs, user)...)
	var reader machine.Account // of the files that s.Flags name
	switch s.Flags = o.Flags; {
	case runs != nil && o.Flags != nil && o.Flags.Complete:
		s.Problems = append(s.Problems, compareFlags(runs, o.Flags)...)
	case runs != nil:
		s.Flags, reader = runs, user
		s.Problems = append(s.Problems, checkConfigFile(user, runs)...)
	}
	if s.Flags != nil && s.Flags.File == "" {
		s.Flags.File = o.FindFileWith("ETCD_INITIAL_CLUSTER_STATE", "--initial-cluster-state", "ETCD_NAME", "--name")
	}
	if s.Flags != nil && s.Flags != runs {
		if s.Version = machine.AskVersion(ctx, p.programAccount(o), s.Flags.Program); s.Version != "" {
			s.Problems = append(s.Problems, o.AskFlags(ctx, p.programAccount(o))...)
		}
	}
	if runs != nil && s.Version == "" {
		s.Version = machine.AskVersion(ctx, user, runs.Program)
	}
	if s.Version == "" {
		s.Version = o.Version
	}
	s.Problems = slices.Concat(s.Problems, p.checkForeignFiles(s.Flags), p.warnMisplaced(s), p.checkUnusedData(ctx, s))
	if _, err := os.Lstat(p.wal); isMissing(err) && s.Exists && p.member.WALDir == "" &&
		(s.Flags == nil || !s.Flags.Complete) && p.mayHaveJoined() {
		s.Problems = append(s.Problems, problem("wal dir", "%s has a database but no raft log, so etcd may keep that "+
			"elsewhere: set wal_dir; if the log is lost: mkdir %s", p.data, p.wal))
	}
	if s.Flags != nil {
		s.Problems = append(s.Problems, p.compareWithMember(s.Flags, s.Ports)...)
		s.Problems = append(s.Problems, checkTLSFiles(reader, s.Flags, h.now())...)
	}
}

// checkDatabaseLock finds other programs that hold the lock of the database, for which etcd waits at its start. A
// reader is not in the way of a restore, and requorum itself reads only for a moment.
func (d *memberDirs) checkDatabaseLock(running []hostapi.Process) []hostapi.Problem {
	db := d.dbPath(d.unitDir())
	holders, isExclusive, _ := machine.FindLockHolders(db, running) // findUse has listed the processes before
	var names []string
	for _, p := range holders {
		if isExclusive || !strings.HasPrefix(p.Command, "requorum") {
			names = append(names, fmt.Sprintf("process %d (%s)", p.PID, message.SafeLine(p.Command)))
		}
	}
	if len(names) == 0 {
		return nil
	}
	found := problem(hostapi.LockCheck, "%s is locked by %s", db, strings.Join(names, " and "))
	found.Warn = !isExclusive
	return []hostapi.Problem{found}
}

// checkStopFinds reports that a stop would miss the etcd that runs, as the status of the service has.
func (d *memberDirs) checkStopFinds(runs *hostapi.Flags) []hostapi.Problem {
	if _, isStartOnly := d.service().(startOnly); isStartOnly {
		return []hostapi.Problem{problem(hostapi.ServiceCheck, "etcd runs as %s in a container, which requorum cannot stop: "+
			"correct the member's service, or stop etcd by hand", runs.From)}
	}
	if service := d.member.Service; service.Status != "" && strings.Contains(service.Stop, service.Status) {
		return []hostapi.Problem{problem(hostapi.ServiceCheck,
			"etcd runs as %s, but the status and stop commands do not find "+
				"it: remove or correct them, or stop etcd by hand", runs.From)}
	}
	return nil
}

// checkOwnerOfData finds a directory or a file in which the user of etcd may not write. The user can be nil. Only the
// directory that is exchanged is in the way of a restore.
func (d *memberDirs) checkOwnerOfData(user *machine.Owner) []hostapi.Problem {
	const wrong = "%s belongs to another user than that of etcd, user %d, who may not write there: it would not start"
	if dir := d.unitDir(); user.LacksAccess(dir) {
		return []hostapi.Problem{problem(decide.OwnerCheck, wrong+", and the new dir gets the old one's owner: %s", dir,
			user.UID, user.ChownCommand(dir))}
	}
	for _, path := range d.etcdFiles() {
		if user.LacksAccess(path) {
			dirs := []string{filepath.Join(d.data, "member")}
			if d.apart {
				dirs = append(dirs, d.wal)
			}
			found := problem(decide.OwnerCheck, wrong+" on its present data: %s", path, user.UID, user.ChownCommand(dirs...))
			found.Warn = true
			return []hostapi.Problem{found}
		}
	}
	return nil
}

func problem(check message.Code, format string, args ...any) hostapi.Problem {
	return hostapi.Problem{Check: check, Detail: fmt.Sprintf(format, args...)}
}

// keptOn returns those of the runs that have left an old dir on the file system of a directory.
func (d *memberDirs) keptOn(dir string, runs []string) []string {
	return slices.DeleteFunc(slices.Clone(runs), func(run string) bool {
		return !slices.ContainsFunc([]string{d.data, filepath.Join(d.data, "member"), d.wal}, func(unit string) bool {
			var here, old unix.Stat_t
			return unix.Stat(dir, &here) == nil && unix.Stat(unit+".before-"+run, &old) == nil && here.Dev == old.Dev
		})
	})
}

// inspectPlaces finds the free space where the member's dirs are staged, and what keeps them from being exchanged.
func (d *memberDirs) inspectPlaces(s *hostapi.State) (problems []hostapi.Problem) {
	add := func(check message.Code, format string, args ...any) {
		problems = append(problems, problem(check, format, args...))
	}
	beside := nearestDir(filepath.Dir(d.unitDir())) // the directories of a container are created again
	var err error
	if s.FreeBytes, err = disk.Free(beside); err != nil {
		add("disk space", "%v", err)
	}
	var st unix.Stat_t
	if err := unix.Stat(beside, &st); err == nil {
		s.Device = fmt.Sprint(st.Dev)
		if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil { // cloned machines share all else
			s.DirID = fmt.Sprintf("%s %d %d %s", bytes.TrimSpace(boot), st.Dev, st.Ino, strings.TrimPrefix(d.unitDir(), beside))
		}
	}
	dirs := []string{beside, nearestDir(filepath.Dir(d.state))}
	if d.apart {
		beside := filepath.Dir(d.wal)
		dirs = append(dirs, beside)
		if s.WALFree, err = disk.Free(beside); err != nil {
			add("disk space", "%v", err)
		}
	}
	if s.KeptOnFullest = d.keptOn(beside, s.Kept); s.WALFree > 0 && s.WALFree < s.FreeBytes {
		s.KeptOnFullest = d.keptOn(filepath.Dir(d.wal), s.Kept)
	}
	if mount, err := disk.IsMountPoint(d.wal); err == nil && mount {
		add("wal dir", "%s is a mount point, so it cannot be exchanged, and etcd could not make it "+
			"either: use a directory inside it", d.wal)
	}
	for _, dir := range []string{filepath.Join(d.data, "member"), filepath.Join(d.data, "member", "snap")} {
		if mount, err := disk.IsMountPoint(dir); err == nil && mount {
			add("mount", "%s is a mount point, so it cannot be exchanged: mount the disk at %s instead", dir, d.data)
		}
	}
	for _, dir := range dirs {
		if err := unix.Access(dir, unix.W_OK|unix.X_OK); err != nil {
			add(hostapi.PermissionsCheck, "%s cannot be written to: %v; run requorum as a user who may", dir, err)
		}
	}
	if info, err := os.Stat(d.data); err == nil && !info.IsDir() {
		add(hostapi.DataDirCheck, "%s is not a directory", d.data)
	}
	return problems
}

// checkForeignFiles finds a data dir that may be another program's. f are etcd's settings, or nil. If they name a data
// dir, they decide: installers make it the home of etcd's user, or keep other files there.
func (d *memberDirs) checkForeignFiles(f *hostapi.Flags) []hostapi.Problem {
	if _, err := os.Lstat(filepath.Join(d.data, "member")); !isMissing(err) || f != nil && f.DataDir != "" {
		return nil
	}
	others, _ := d.otherFiles(d.data) // what is wrong with it is reported apart
	var names []string
	for _, e := range others {
		// A file system, the home of a user and etcd's --auto-tls leave these.
		if name := e.Name(); name != "lost+found" && name[0] != '.' && name != "fixtures" {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return []hostapi.Problem{problem(hostapi.DataDirCheck,
		"%s holds %s and no directory member, so it may be another program's: "+
			"correct data_dir; if etcd's own data was lost there: mkdir %[1]s/member", d.data,
		strings.Join(names[:min(3, len(names))], ", "))}
}
