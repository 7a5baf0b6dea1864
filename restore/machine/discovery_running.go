package machine

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// A Server is an etcd of this machine. It has the fields of local.Server, which documents them, so that Go can convert
// one to the other.
type Server struct {
	PID       int
	Flags     *hostapi.Flags
	Service   hostapi.Service
	Fleeting  string
	APIServer *kube.APIServer
}

// RunningServers returns the servers that run as processes or in containers. local.Servers documents which of them
// count.
func RunningServers(ctx context.Context) ([]Server, error) {
	containers, _ := findContainers(ctx)
	return serversBeside(ctx, containers)
}

// serversBeside returns the servers that run in none of the containers, and then the containers.
func serversBeside(ctx context.Context, containers []Server) ([]Server, error) {
	found, err := FindServerProcesses()
	if err != nil {
		return nil, fmt.Errorf("look for etcd: %w", err)
	}

	var all []foundServer
	for _, candidate := range found {
		if slices.ContainsFunc(containers, func(s Server) bool { return s.PID == candidate.PID }) {
			continue
		}
		if proc, ok := ReadProcess(candidate.PID, ownsServerDirs); ok && !slices.Contains(proc.Env, etcd.SandboxMark) {
			all = append(all, foundServer{serverOf(ctx, proc), proc})
		}
	}

	var servers []Server
	for _, s := range all {
		if s.isGenuine(ctx, all) {
			s.Flags.DataDir, s.Flags.WALDir = disk.Lasting(s.Flags.DataDir), disk.Lasting(s.Flags.WALDir)
			s.Fleeting = strings.Join(s.findFleeting(), ", ")
			s.addControlPlane()
			servers = append(servers, s.Server)
		}
	}
	return append(servers, containers...), ctx.Err()
}

// A foundServer is a server with its process.
type foundServer struct {
	Server
	proc Process
}

// isGenuine reports whether the server is the one at the URLs that it advertises.
func (s foundServer) isGenuine(ctx context.Context, all []foundServer) bool {
	if s.proc.IsPrivileged() {
		return true
	}
	clients := s.Flags.AdvertiseClient
	if len(clients) == 0 {
		clients = []string{"http://localhost:2379"}
	}
	byRoot := s.Service != hostapi.Service{} || s.proc.IsInContainerOfRoot()
	for _, address := range slices.Concat(s.Flags.AdvertisePeer, clients) {
		if s.proc.Serves(ctx, address) {
			continue
		}
		if !byRoot || slices.ContainsFunc(all, func(other foundServer) bool { return other.proc.Serves(ctx, address) }) {
			return false
		}
	}
	return true
}

// ownsServerDirs reports whether the user of an etcd process owns its data dir. That of a static pod is in the
// manifest.
func ownsServerDirs(proc Process) bool {
	m, isStaticPod := findManifest(proc)
	if !isStaticPod {
		return OwnsNamedDirs(proc)
	}

	etcd := m.pod.Etcd()
	dir := m.pod.HostPath(etcd, etcd.DataDir())
	if dir != "" {
		return proc.Owns(dir)
	}

	// The data dir is in a config file: the process must be in the pod.
	return proc.IsInContainerOfRoot() && OwnsNamedDirs(proc)
}

// serverOf describes an etcd process.
func serverOf(ctx context.Context, proc Process) Server {
	m, isStaticPod := findManifest(proc)
	if isStaticPod {
		return m.server(proc.PID)
	}

	s := Server{PID: proc.PID, Flags: FlagsOfProcess(proc, AsFound)}
	if !proc.IsPrivileged() {
		dropUnreadable(proc.Account, s.Flags)
	}
	inside := proc.Root + s.Flags.DataDir
	isPlain := proc.Root == "" || useHostPaths(proc, s.Flags)

	if unit := proc.Unit(); unit != "" {
		p, err := Systemctl{}.Show(ctx, unit, "MainPID")
		would := readUnit(ctx, unit).Flags
		if !isPlain && would != nil && disk.IsSameFile(inside, would.DataDir) { // the unit mounts them
			isPlain, s.Flags.DataDir, s.Flags.WALDir = true, would.DataDir, would.WALDir
		}
		switch {
		case err != nil, !isPlain:
			return s
		case p.Get("MainPID") == strconv.Itoa(proc.PID) || would != nil: // else a shell of sshd or the like
			s.Service.Systemd = strings.TrimSuffix(unit, ".service")
			return s
		}
	}

	// The commands will be run as the user of this process.
	if proc.UID == os.Geteuid() && proc.Cwd != "" && proc.Root == "" &&
		!slices.ContainsFunc(proc.Env, func(e string) bool { return strings.HasPrefix(e, "ETCD_") }) {
		s.Service = repeatCommand(proc.Argv, proc.Program, proc.Cwd)
	}
	return s
}

// useHostPaths gives the files of a process in another mount namespace the paths that they have on this machine, where
// these are the same. Others stay below /proc. If the directories are not the same, it removes them and returns false.
func useHostPaths(proc Process, f *hostapi.Flags) bool {
	onHost := func(file *string) {
		if plain := strings.TrimPrefix(*file, proc.Root); disk.IsSameFile(*file, plain) {
			*file = plain
		}
	}
	onHost(&f.ClientCA)
	for i := range f.KeyPairs {
		onHost(&f.KeyPairs[i].Cert)
		onHost(&f.KeyPairs[i].Key)
	}
	for _, dir := range []string{f.DataDir, cmp.Or(f.WALDir, f.DataDir)} {
		if !disk.IsSameFile(proc.Root+dir, dir) {
			f.DataDir, f.WALDir = "", ""
			return false
		}
	}
	return true
}

var forceFlag = regexp.MustCompile(`^--?force-new-cluster(=|$)`)

// repeatCommand returns the start command for an etcd that was started by hand. It returns the zero value if the
// command line has control characters.
func repeatCommand(argv []string, program, cwd string) hostapi.Service {
	if all := cwd + program + strings.Join(argv, ""); message.SafeLine(all) != all {
		return hostapi.Service{}
	}

	repeated := slices.DeleteFunc(slices.Clone(argv), forceFlag.MatchString) // it was meant for one start
	if !filepath.IsAbs(argv[0]) {
		repeated[0] = program
	}
	return hostapi.Service{Start: message.QuoteCommand("cd", cwd) + " && exec " + message.QuoteCommand(repeated...) + " &"}
}
