package local

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/internal/etcd/etcdflags"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
	"github.com/requorum/requorum/restore"
)

// A Server is an etcd that runs on this machine.
type Server struct {
	PID int
	// With paths of this machine; DataDir is empty if it is unknown where the data dir of a container is.
	Flags *restore.Flags
	// Service is what runs it: a systemd unit, a static pod, a container or, for a process that this user has started
	// by hand, commands that repeat its command line. The zero value means unknown.
	Service restore.Service
	// Fleeting lists, for a person, the paths that a restore needs and that a reboot or the end of a process removes.
	Fleeting string
	// APIServer is the one beside a static pod, or nil.
	APIServer *kubeadm.APIServer
}

// manifests are where the kubelets of kubeadm and RKE2 read static pods.
var manifests = []string{"/etc/kubernetes/manifests/*.yaml", "/var/lib/rancher/rke2/agent/pod-manifests/*.yaml"}

// Servers returns the etcd servers that run on this machine. It only reads. Without root's rights it learns less about
// the servers of other users.
//
// The server of another user than root and the caller counts only if that user owns its data dir, and if it listens at
// the URLs that it advertises. A unit, a static pod or a container of root may advertise other addresses, except those
// at which another server listens. The containers of the user's Docker engine count, wherever that runs.
func Servers(ctx context.Context) ([]Server, error) {
	containers, _ := findContainers(ctx)
	return serversBeside(ctx, containers)
}

func findServerProcesses() ([]restore.Process, error) {
	return findPrograms(func(argv []string) string {
		if isEtcd(argv[0]) && etcdflags.IsServer(argv[1:]) {
			return "is etcd"
		}
		return ""
	})
}

// serversBeside returns the servers that run in none of the containers, and then the containers.
func serversBeside(ctx context.Context, containers []Server) ([]Server, error) {
	found, err := findServerProcesses()
	if err != nil {
		return nil, fmt.Errorf("look for etcd: %w", err)
	}
	var all []foundServer
	for _, candidate := range found {
		if slices.ContainsFunc(containers, func(s Server) bool { return s.PID == candidate.PID }) {
			continue
		}
		if proc, ok := readProcess(candidate.PID, ownsServerDirs); ok && !slices.Contains(proc.env, etcdflags.SandboxMark) {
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
	proc process
}

// findFleeting returns the paths for [Server.Fleeting].
func (s foundServer) findFleeting() []string {
	paths := []string{s.Flags.DataDir, s.Flags.WALDir}
	if dir := s.Flags.DataDir; dir != "" && !disk.IsInMemory(dir) {
		paths = append(paths, dir+"/member/wal", dir+"/member/snap/db") // they can be links
	}
	if s.Service.Start != "" {
		paths = append(paths, s.proc.program, s.proc.cwd)
		set, _ := etcdflags.Parse(s.proc.argv[1:], nil) // etcd has accepted them
		for _, value := range set {
			paths = append(paths, existingPaths(value, s.proc.cwd)...)
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool {
		return !filepath.IsAbs(path) || filepath.Dir(path) == "/dev" || disk.Lasting(path) == path && !disk.IsInMemory(path)
	})
}

// existingPaths returns the files that the value of a flag names: as a whole, or in the items of a list, which can be
// URLs or have the form NAME=PATH.
func existingPaths(value, cwd string) (paths []string) {
	names := []string{value}
	for item := range strings.SplitSeq(value, ",") {
		_, named, _ := strings.Cut(item, "=")
		_, socket, _ := strings.Cut(item, "://")
		names = append(names, pathOf(item), named, socket)
	}
	for _, name := range names {
		if name != "" && !filepath.IsAbs(name) {
			name = filepath.Join(cwd, name)
		}
		if _, err := os.Lstat(name); err == nil {
			paths = append(paths, name)
		}
	}
	return paths
}

// pathOf returns the path of a file: URL, as etcd's log reads it, or else name.
func pathOf(name string) string {
	if u, err := url.Parse(name); err == nil && u.Scheme == "file" {
		return u.Path
	}
	return name
}

// isGenuine reports whether the server is the one at the URLs that it advertises.
func (s foundServer) isGenuine(ctx context.Context, all []foundServer) bool {
	if s.proc.isPrivileged() {
		return true
	}
	clients := s.Flags.AdvertiseClient
	if len(clients) == 0 {
		clients = []string{"http://localhost:2379"}
	}
	byRoot := s.Service != restore.Service{} || s.proc.isInContainerOfRoot()
	for _, address := range slices.Concat(s.Flags.AdvertisePeer, clients) {
		if s.proc.serves(ctx, address) {
			continue
		}
		if !byRoot || slices.ContainsFunc(all, func(other foundServer) bool { return other.proc.serves(ctx, address) }) {
			return false
		}
	}
	return true
}

// ownsServerDirs reports whether the user of an etcd process owns its data dir. That of a static pod is in the
// manifest.
func ownsServerDirs(proc process) bool {
	if file, p := findManifest(proc); file != "" {
		if dir := p.hostPath(p.etcd(), p.etcd().dataDir()); dir != "" {
			return proc.owns(dir)
		}
		// The data dir is in a config file: the process must be in the pod.
		return proc.isInContainerOfRoot() && ownsNamedDirs(proc)
	}
	return ownsNamedDirs(proc)
}

// findManifest returns the static pod that runs etcd with the command line of a process. file is empty without one.
func findManifest(proc process) (file string, _ pod) {
	for _, pattern := range manifests {
		files, _ := filepath.Glob(pattern) // the patterns are well formed
		for _, file := range files {
			if p, err := readPod(file); err == nil && p.etcd() != nil && p.isFirstContainer(proc.argv) {
				return file, p
			}
		}
	}
	return "", pod{}
}

// serverOf describes an etcd process.
func serverOf(ctx context.Context, proc process) Server {
	s := Server{PID: proc.pid}
	if file, _ := findManifest(proc); file != "" {
		s.Service.StaticPod = file
		pod := staticPod{&memberDirs{member: restore.Member{Service: s.Service}}, file}
		if s.Flags = pod.forecast(ctx).flags; s.Flags != nil {
			return s
		}
	}
	s.Flags = (&memberDirs{}).flagsOfProcess(proc)
	if !proc.isPrivileged() {
		dropUnreadable(proc.account, s.Flags)
	}
	inside := proc.root + s.Flags.DataDir
	isPlain := proc.root == "" || useHostPaths(proc, s.Flags)
	if unit := proc.unit(); unit != "" {
		service := systemd{&memberDirs{member: restore.Member{Name: unit}}, unit}
		p, err := service.show(ctx, "MainPID")
		would := service.forecast(ctx).flags
		if !isPlain && would != nil && disk.IsSameFile(inside, would.DataDir) { // the unit mounts them
			isPlain, s.Flags.DataDir, s.Flags.WALDir = true, would.DataDir, would.WALDir
		}
		switch {
		case err != nil, !isPlain:
			return s
		case p.get("MainPID") == strconv.Itoa(proc.pid) || would != nil: // else a shell of sshd or the like
			s.Service.Systemd = strings.TrimSuffix(unit, ".service")
			return s
		}
	}
	// The commands will be run as the user of this process.
	if proc.uid == os.Geteuid() && proc.cwd != "" && proc.root == "" &&
		!slices.ContainsFunc(proc.env, func(e string) bool { return strings.HasPrefix(e, "ETCD_") }) {
		s.Service = repeatCommand(proc.argv, proc.program, proc.cwd)
	}
	return s
}

// useHostPaths gives the files of a process in another mount namespace the paths that they have on this machine, where
// these are the same. Others stay below /proc. If the directories are not the same, it removes them and returns false.
func useHostPaths(proc process, f *restore.Flags) bool {
	onHost := func(file *string) {
		if plain := strings.TrimPrefix(*file, proc.root); disk.IsSameFile(*file, plain) {
			*file = plain
		}
	}
	onHost(&f.ClientCA)
	for i := range f.KeyPairs {
		onHost(&f.KeyPairs[i].Cert)
		onHost(&f.KeyPairs[i].Key)
	}
	for _, dir := range []string{f.DataDir, cmp.Or(f.WALDir, f.DataDir)} {
		if !disk.IsSameFile(proc.root+dir, dir) {
			f.DataDir, f.WALDir = "", ""
			return false
		}
	}
	return true
}

// dropUnreadable removes the TLS files that an account cannot read from its settings, because init connects with them.
func dropUnreadable(user account, f *restore.Flags) {
	unreadable := func(file string) bool {
		_, err := user.readFile(file)
		return err != nil
	}
	f.TLSFiles = slices.DeleteFunc(f.TLSFiles, unreadable)
	f.KeyPairs = slices.DeleteFunc(f.KeyPairs, func(p restore.KeyPair) bool {
		return unreadable(p.Cert) || unreadable(p.Key)
	})
	if unreadable(f.ClientCA) {
		f.ClientCA = ""
	}
}

// unitOf returns the system unit of a process, from the text of its /proc/PID/cgroup, or "".
func unitOf(groups string) string {
	for line := range strings.Lines(groups) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 || fields[1] != "" && fields[1] != "name=systemd" {
			continue
		}
		if unit := path.Base(fields[2]); strings.HasPrefix(fields[2], "/system.slice/") && strings.HasSuffix(unit,
			".service") {
			return unit
		}
	}
	return ""
}

var (
	etcdProgram = regexp.MustCompile(`^etcd([-_]?v?\d[\w.-]*)?$`)
	forceFlag   = regexp.MustCompile(`^--?force-new-cluster(=|$)`)
)

// isEtcd reports whether a program has the name of the server, with or without a version.
func isEtcd(program string) bool { return etcdProgram.MatchString(filepath.Base(program)) }

// repeatCommand returns commands for an etcd that was started by hand. It returns the zero value if the command line
// has control characters, or no absolute config file or data dir, by which the commands find the process.
func repeatCommand(argv []string, program, cwd string) (s restore.Service) {
	set, _ := etcdflags.Parse(argv[1:], nil) // etcd has accepted them
	flag := "config-file"
	if set[flag] == "" {
		flag = "data-dir"
	}
	if !filepath.IsAbs(argv[0]) {
		argv = append([]string{program}, argv[1:]...)
	}
	argv = slices.DeleteFunc(slices.Clone(argv), forceFlag.MatchString) // it was meant for one start
	if all := cwd + strings.Join(argv, ""); !filepath.IsAbs(set[flag]) || safetext.Line(all) != all {
		return s
	}
	nextFlag := "--" // another path can begin with this one and a space
	if slices.ContainsFunc(argv, func(a string) bool { return len(a) > 1 && a[0] == '-' && a[1] != '-' }) {
		nextFlag = "--?[a-z]"
	}
	// The etcd of a container can have the same arguments.
	find := "pgrep --ns $$ --nslist pid " + safetext.Command("-U", strconv.Itoa(os.Geteuid()), "-f", "--",
		"(^|/)etcd[^ /]* (.* )?--?"+flag+"[= ]"+regexp.QuoteMeta(set[flag])+"( "+nextFlag+"|$)")
	return restore.Service{Start: safetext.Command("cd", cwd) + " && exec " + safetext.Command(argv...) + " &",
		Stop: "kill $(" + find + ")", Status: find}
}
