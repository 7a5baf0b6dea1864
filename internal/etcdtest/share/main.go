// Command share stands in for a network file system in tests: share DIRECTORY MOUNTPOINT FAULTS.
//
// It serves DIRECTORY through FUSE, without caches, and needs root. For each request it reads the file FAULTS, which
// can be missing, and can have these words:
//
//	hang        requests are taken, and not answered; even a kill does not end their callers
//	hang-write  the next write adds hang
//	slow        each write takes a second, and the sync of a file 20
//	no-links    there are no hard links, and no rename that refuses to overwrite
//	no-modes    everyone can read a new file
//	no-rename   there is no rename at all
package main

import (
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("usage: share DIRECTORY MOUNTPOINT FAULTS") //nolint:forbidigo // a program
	}
	if err := serve(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatal(err) //nolint:forbidigo // a program
	}
}

func serve(dir, mountPoint, faults string) error {
	root, err := fs.NewLoopbackRoot(dir)
	if err != nil {
		return err
	}

	server, err := fuse.NewServer(&share{fs.NewNodeFS(root, &fs.Options{}), faults}, mountPoint, &fuse.MountOptions{
		DirectMountStrict: true, AllowOther: true, DisabledCapabilities: fuse.CAP_PASSTHROUGH,
	})
	if err != nil {
		return err
	}
	server.Serve()
	return nil
}

type share struct {
	fuse.RawFileSystem
	faults string
}

func (s *share) has(fault string) bool {
	text, _ := os.ReadFile(s.faults)
	return slices.Contains(strings.Fields(string(text)), fault)
}

// wait returns when the share does not hang.
func (s *share) wait() {
	for s.has("hang") {
		time.Sleep(100 * time.Millisecond)
	}
}

func (s *share) Lookup(cancel <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	s.wait()
	return s.RawFileSystem.Lookup(cancel, in, name, out)
}

func (s *share) GetAttr(cancel <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	s.wait()
	return s.RawFileSystem.GetAttr(cancel, in, out)
}

func (s *share) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	s.wait()
	return s.RawFileSystem.StatFs(cancel, in, out)
}

func (s *share) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	s.wait()
	return s.RawFileSystem.OpenDir(cancel, in, out)
}

func (s *share) Flush(cancel <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	s.wait()
	return s.RawFileSystem.Flush(cancel, in)
}

func (s *share) Writev(cancel <-chan struct{}, in *fuse.WriteIn, data [][]byte) (uint32, fuse.Status) {
	if s.has("hang-write") && os.WriteFile(s.faults, []byte("hang"), 0o600) != nil {
		return 0, fuse.EIO
	}
	if s.has("slow") {
		time.Sleep(time.Second)
	}

	s.wait()
	return s.RawFileSystem.Writev(cancel, in, data)
}

func (s *share) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	if s.has("slow") {
		time.Sleep(20 * time.Second)
	}

	s.wait()
	return s.RawFileSystem.Fsync(cancel, in)
}

func (s *share) Create(cancel <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	if s.has("no-modes") {
		in.Mode |= 0o044
	}
	return s.RawFileSystem.Create(cancel, in, name, out)
}

func (s *share) Link(cancel <-chan struct{}, in *fuse.LinkIn, name string, out *fuse.EntryOut) fuse.Status {
	if s.has("no-links") {
		return fuse.ENOTSUP
	}
	return s.RawFileSystem.Link(cancel, in, name, out)
}

func (s *share) Rename(cancel <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	switch {
	case s.has("no-rename"):
		return fuse.ENOTSUP
	case s.has("no-links") && in.Flags != 0:
		return fuse.EINVAL
	}
	return s.RawFileSystem.Rename(cancel, in, oldName, newName)
}
