package machine

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
)

// findFleeting returns the paths for [Server.Fleeting].
func (s foundServer) findFleeting() []string {
	paths := []string{s.Flags.DataDir, s.Flags.WALDir}
	if dir := s.Flags.DataDir; dir != "" && !disk.IsInMemory(dir) {
		paths = append(paths, dir+"/member/wal", dir+"/member/snap/db") // they can be links
	}
	if s.Service.Kind().Properties().IsScripted {
		paths = append(paths, s.proc.Program, s.proc.Cwd)
		set, _ := etcd.ParseFlags(s.proc.Argv[1:], nil) // etcd has accepted them
		for _, value := range set {
			paths = append(paths, existingPaths(value, s.proc.Cwd)...)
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
		names = append(names, pathOfLog(item), named, socket)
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
