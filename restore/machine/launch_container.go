package machine

import (
	"cmp"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/hostapi"
)

// The script of Bitnami's image sets bitnamiDataDir, also if the container has another value.
const (
	bitnamiMark    = "BITNAMI_APP_NAME=etcd"
	bitnamiDataDir = "ETCD_DATA_DIR=/bitnami/etcd/data"
)

// LaunchOfContainer returns how a container starts etcd, with paths of this machine. pid is its etcd, or 0. The error
// is why this machine does not reach a directory of etcd.
func LaunchOfContainer(c docker.Container, volumes docker.Volumes, pid int, nameDir DirNamer) (o Launch, err error) {
	hostDir := func(dir string) string {
		if dir == "" {
			return ""
		}
		err = cmp.Or(err, volumes.RefuseUnreachable(dir))
		return nameDir("", volumes.HostPath(dir))
	}
	from := "container " + c.Name()
	o.Version = versionOfImage(c.Config.Image)

	// Docker has named the process, so it is trusted like the container's own settings.
	proc, ok := ReadProcess(pid, func(Process) bool { return true })
	if pid != 0 && ok && proc.Root != "" {
		o.Flags = FlagsOfProcess(proc, AsFound)
		if !proc.IsPrivileged() {
			dropUnreadable(proc.Account, o.Flags)
		}
		useVolumePaths(o.Flags, proc.Root, volumes)
	} else {
		args, env, complete := commandOfContainer(c)
		origin := SettingsOrigin{From: from, Complete: complete, Defaults: complete, Shell: !complete,
			Cwd: cmp.Or(c.Config.WorkingDir, "/"), HostPath: volumes.HostPath, KeepsDirs: true}
		o.addCommand(args, env, origin, AsFound)
	}

	f := o.Flags
	f.From, f.Program, f.File = from, "", volumes.HostPath(f.File)
	f.DataDir, f.WALDir = hostDir(f.DataDir), hostDir(f.WALDir)
	return o, err
}

// useVolumePaths gives the TLS files of a process their paths on this machine. Those of its image stay below root.
func useVolumePaths(f *hostapi.Flags, root string, volumes docker.Volumes) {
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
		words, _ = process.SplitWords(strings.ReplaceAll(words[i+1], "\\\n", ""))
	}
	return words
}

// commandOfContainer returns the arguments and the environment that a container gives to etcd. complete reports that
// no other program runs before, which could change them.
func commandOfContainer(c docker.Container) (args, env []string, complete bool) {
	if env = c.Config.Env; slices.Contains(env, bitnamiMark) {
		env = append(slices.Clone(env), bitnamiDataDir)
	}
	if IsEtcd(c.Path) {
		return c.Args, c.Config.Env, true
	}
	words := wordsOfContainer(c)
	for i, w := range words {
		if IsEtcd(w) && i+1 < len(words) && strings.HasPrefix(words[i+1], "-") {
			args = words[i+1:]
			break
		}
	}
	return process.UntilEndOfCommand(args), env, false
}

// mayStartEtcd reports whether the command of a container looks like that of an etcd server.
func mayStartEtcd(c docker.Container) bool {
	words := wordsOfContainer(c)
	if args, _, complete := commandOfContainer(c); complete || len(args) > 0 {
		return etcd.IsServerCommand(args)
	}
	return slices.Contains(c.Config.Env, bitnamiMark) && len(words) > 0 && path.Base(words[len(words)-1]) == "run.sh"
}

// FindEtcdIn returns the etcd server that runs in a container of this machine, or 0.
func FindEtcdIn(c docker.Container) int {
	mounts := func(pid int) string {
		name, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", pid)) // only root sees those of other users
		return name
	}
	found, _ := FindServerProcesses() // without them, the container's settings count
	for _, server := range found {
		for pid := server.PID; pid > 1 && c.State.Pid != 0; pid = parentOf(pid) {
			if pid == c.State.Pid && mounts(pid) == mounts(server.PID) { // else it is in a container of its own
				return server.PID
			}
		}
	}
	return 0
}

// AddPod adds how a static pod starts etcd. The pod must have a container that runs etcd.
func (l *Launch) AddPod(p StaticPod, manifest string, nameDir DirNamer) {
	c := p.Etcd()
	args, env, complete := c.EtcdCommand()
	l.addCommand(args, env, SettingsOrigin{
		From: "manifest " + manifest, Complete: complete, Prepared: len(p.Spec.InitContainers) > 0,
		HostPath: func(path string) string { return p.HostPath(c, path) },
	}, nameDir)

	l.Version = versionOfImage(c.Image)
	l.Owner = p.Owner(c)
}
