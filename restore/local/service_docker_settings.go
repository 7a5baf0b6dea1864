package local

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/etcdflags"
	"github.com/requorum/requorum/internal/hosts/docker"
	"github.com/requorum/requorum/restore"
)

// The script of Bitnami's image sets bitnamiDataDir, also if the container has another value.
const (
	bitnamiMark    = "BITNAMI_APP_NAME=etcd"
	bitnamiDataDir = "ETCD_DATA_DIR=/bitnami/etcd/data"
)

// readContainer returns how a container starts etcd, with paths of this machine. pid is its etcd, or 0. The error is
// why this machine does not reach a directory of etcd.
func (p *memberDirs) readContainer(c docker.Container, volumes docker.Volumes, pid int) (o startForecast, err error) {
	hostDir := func(dir string) string {
		if dir == "" {
			return ""
		}
		err = cmp.Or(err, volumes.RefuseUnreachable(dir))
		return p.configuredPath("", volumes.HostPath(dir))
	}
	from := "container " + c.Name()
	if m := imageTag.FindStringSubmatch(c.Config.Image); m != nil {
		o.version = m[1]
	}
	// Docker has named the process, so it is trusted like the container's own settings.
	if proc, ok := readProcess(pid, func(process) bool { return true }); pid != 0 && ok && proc.root != "" {
		o.flags = (&memberDirs{}).flagsOfProcess(proc)
		if !proc.isPrivileged() {
			dropUnreadable(proc.account, o.flags)
		}
		useVolumePaths(o.flags, proc.root, volumes)
	} else {
		args, env, complete := commandOfContainer(c)
		origin := settingsOrigin{from: from, complete: complete, defaults: complete, shell: !complete,
			cwd: cmp.Or(c.Config.WorkingDir, "/"), host: volumes.HostPath, keepsDirs: true}
		o.addCommand(&memberDirs{}, args, env, origin)
	}
	f := o.flags
	f.From, f.Program, f.File = from, "", volumes.HostPath(f.File)
	f.DataDir, f.WALDir = hostDir(f.DataDir), hostDir(f.WALDir)
	return o, err
}

// useVolumePaths gives the TLS files of a process their paths on this machine. Those of its image stay below root.
func useVolumePaths(f *restore.Flags, root string, volumes docker.Volumes) {
	files := []*string{&f.ClientCA}
	for i := range f.KeyPairs {
		files = append(files, &f.KeyPairs[i].Cert, &f.KeyPairs[i].Key)
	}
	for i := range f.TLSFiles {
		files = append(files, &f.TLSFiles[i])
	}
	for _, file := range files {
		if inside, ok := strings.CutPrefix(*file, root); ok {
			*file = cmp.Or(volumes.HostPath(inside), *file)
		}
	}
}

// wordsOfContainer returns the command line of a container, with the words of a script that it gives to a shell.
func wordsOfContainer(c docker.Container) []string {
	words := append([]string{c.Path}, c.Args...)
	if i := slices.Index(words, "-c"); i > 0 && i+1 < len(words) && strings.HasSuffix(words[i-1], "sh") {
		words, _ = splitWords(strings.ReplaceAll(words[i+1], "\\\n", ""))
	}
	return words
}

// commandOfContainer returns the arguments and the environment that a container gives to etcd. complete reports that
// no other program runs before, which could change them.
func commandOfContainer(c docker.Container) (args, env []string, complete bool) {
	if env = c.Config.Env; slices.Contains(env, bitnamiMark) {
		env = append(slices.Clone(env), bitnamiDataDir)
	}
	if isEtcd(c.Path) {
		return c.Args, c.Config.Env, true
	}
	words := wordsOfContainer(c)
	for i, w := range words {
		if isEtcd(w) && i+1 < len(words) && strings.HasPrefix(words[i+1], "-") {
			args = words[i+1:]
			break
		}
	}
	return untilEndOfCommand(args), env, false
}

// mayStartEtcd reports whether the command of a container looks like that of an etcd server.
func mayStartEtcd(c docker.Container) bool {
	words := wordsOfContainer(c)
	if args, _, complete := commandOfContainer(c); complete || len(args) > 0 {
		return etcdflags.IsServer(args) && !slices.Contains(args, "--version")
	}
	return slices.Contains(c.Config.Env, bitnamiMark) && len(words) > 0 && path.Base(words[len(words)-1]) == "run.sh"
}

// findEtcdIn returns the etcd server that runs in a container of this machine, or 0.
func findEtcdIn(c docker.Container) int {
	mounts := func(pid int) string {
		name, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid)) // only root sees those of other users
		return name
	}
	found, _ := findServerProcesses() // without them, the container's settings count
	for _, server := range found {
		for pid := server.PID; pid > 1 && c.State.Pid != 0; pid = parentOf(pid) {
			if pid == c.State.Pid && mounts(pid) == mounts(server.PID) { // else it is in a container of its own
				return server.PID
			}
		}
	}
	return 0
}

// parentOf returns the parent of a process, or 0.
func parentOf(pid int) int {
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) < 2 {
		return 0
	}
	parent, _ := strconv.Atoi(fields[1])
	return parent
}

// listTimeout limits the search for containers. Most machines do not need it, so a hung engine must not hold it up.
const listTimeout = 20 * time.Second

// findContainers returns the containers that run etcd, and apart from them those that would. It returns nothing if
// Docker cannot be asked. Those of an engine on another machine have no paths.
func findContainers(ctx context.Context) (running, stopped []Server) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	engine := docker.Local()
	place, err := engine.Locate(ctx)
	if err != nil {
		return nil, nil
	}
	all, _ := engine.List(ctx)
	for _, c := range all {
		pid, runs, isHere := 0, c.State.Running && !c.State.Restarting, place.Elsewhere == ""
		if runs && isHere {
			pid = findEtcdIn(c)
		}
		if c.IsOfKubernetes() || pid == 0 && !mayStartEtcd(c) {
			continue
		}
		var volumes docker.Volumes
		if isHere {
			volumes, _ = engine.Volumes(ctx, c) // without them, its data dir is unknown
		}
		o, _ := (&memberDirs{}).readContainer(c, volumes, pid)
		s := Server{PID: pid, Flags: o.flags, Service: restore.Service{Docker: c.Name()}}
		if s.Flags.DataDir != "" {
			s.Service = cmp.Or(findUnitOf(ctx, c, s.Flags.DataDir), s.Service)
		}
		switch {
		case runs:
			running = append(running, s)
		case isHere:
			stopped = append(stopped, s)
		}
	}
	return running, stopped
}

// findUnitOf returns the systemd unit that starts a container, or the zero value. That unit is the service, because it
// would start the container again after a stop. A container with its own network stays with Docker, which alone knows
// its addresses, unless the unit runs etcd on the same data dir.
func findUnitOf(ctx context.Context, c docker.Container, dataDir string) restore.Service {
	for _, s := range findServices(ctx) {
		o := (&memberDirs{member: restore.Member{Name: "etcd", Service: s}}).service().forecast(ctx)
		isNamed := c.HostConfig.NetworkMode == "host" && startsContainer(o.words, c.Name())
		// A unit whose settings are all known runs etcd itself, and was left over from the time before the container.
		isWrapper := o.flags != nil && !o.flags.Complete && isEtcd(o.flags.Program) && o.flags.DataDir == dataDir
		if s.Systemd != "" && (isNamed || isWrapper) {
			return s
		}
	}
	return restore.Service{}
}
