package drills

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// Place describes a member of a sandbox. Its URLs are Unix sockets in WorkDir, which only this user can enter. They are
// relative to etcd's working directory, because etcd before 3.7 accepts no absolute ones.
type Place struct {
	Name, PeerURL, ClientURL string
	WorkDir                  string // the sandbox
	Dir                      string // for all files of the member
	DataDir                  string // in Dir
	InitialCluster           string // all members, in the format of --initial-cluster
	QuotaBytes               int64  // of the database; 0 means unknown
}

// sandbox is the directory of a drill. While the drill runs, it holds a lock beside the directory.
type sandbox struct {
	dir     string
	lock    *os.File
	members []Place
	servers map[string]Server // by member
}

// Server is the etcd of one member. It must end when this process ends.
type Server interface {
	// Start starts etcd unless it is running, and returns when it is ready. This needs a quorum. The error contains the
	// end of etcd's log.
	Start(ctx context.Context) error
	// Stop ends etcd immediately and returns when the process has ended. If etcd is not running, Stop does nothing.
	Stop(ctx context.Context) error
	Running() bool
}

const (
	stopTimeout   = 30 * time.Second // for one member
	removeTimeout = 30 * time.Second // for all files
)

func lockPath(dir string) string { return dir + ".lock" }

// newSandbox creates the directory of a drill in parent.
func newSandbox(parent, id string, names []string, quota int64) (*sandbox, error) {
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return nil, fmt.Errorf("make the directory for drills: %w", err)
	}
	s := &sandbox{dir: filepath.Join(parent, "drill-"+id)}
	var err error
	if s.lock, err = disk.LockFile(lockPath(s.dir)); err != nil {
		return nil, fmt.Errorf("lock the sandbox: %w", err)
	}
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		return nil, errors.Join(fmt.Errorf("make the sandbox: %w", err), s.release())
	}
	var initial []string
	for i, name := range names {
		dir := filepath.Join(s.dir, fmt.Sprintf("member%d", i+1))
		if err := os.Mkdir(dir, 0o700); err != nil {
			return nil, errors.Join(err, s.remove(context.Background()))
		}
		s.members = append(s.members, Place{
			Name: name, PeerURL: socketURL(2*i + 1), ClientURL: socketURL(2*i + 2),
			WorkDir: s.dir, Dir: dir, DataDir: filepath.Join(dir, "data"), QuotaBytes: quota,
		})
		initial = append(initial, name+"="+s.members[i].PeerURL)
	}
	for i := range s.members {
		s.members[i].InitialCluster = strings.Join(initial, ",")
	}
	return s, nil
}

// socketURL returns the URL of a socket. etcd demands the form HOST:PORT for its name, and localhost needs no lookup.
func socketURL(number int) string { return fmt.Sprintf("unix://localhost:%d", number) }

// secure switches the client URLs to TLS.
func (s *sandbox) secure() {
	for i := range s.members {
		s.members[i].ClientURL = "unixs" + strings.TrimPrefix(s.members[i].ClientURL, "unix")
	}
}

// urls returns the client URLs of all members.
func (s *sandbox) urls() []string {
	var all []string
	for _, p := range s.members {
		all = append(all, p.ClientURL)
	}
	return all
}

// restoreMembers returns the members for a restore.
func (s *sandbox) restoreMembers(
	newHost func(find func(member string) Server) hostapi.Host, newServer func(Place) Server,
) []hostapi.Placed {
	const child = "a child of the drill" // instead of service commands, which do not exist
	s.servers = map[string]Server{}
	host := newHost(func(member string) Server { return s.servers[member] })
	var all []hostapi.Placed
	for _, p := range s.members {
		s.servers[p.Name] = newServer(p)
		all = append(all, hostapi.Placed{On: host, Member: hostapi.Member{
			Name: p.Name, Host: "local", PeerURL: p.PeerURL, ClientURL: p.ClientURL, DataDir: p.DataDir,
			Service: hostapi.Service{Start: child, Stop: child, Status: child},
		}})
	}
	return all
}

// stop ends all members, also if ctx has ended: an interrupted drill must not leave processes.
func (s *sandbox) stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	var wg sync.WaitGroup
	errs := make([]error, len(s.members))
	for i, p := range s.members {
		if server := s.servers[p.Name]; server != nil {
			wg.Go(func() {
				if err := server.Stop(ctx); err != nil {
					errs[i] = fmt.Errorf("stop %s of the sandbox: %w", p.Name, err)
				}
			})
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// remove removes the sandbox. After an error, the next call of [Sweep] removes the rest.
func (s *sandbox) remove(ctx context.Context) error {
	if err := removeSandbox(ctx, s.dir); err != nil {
		return errors.Join(err, s.lock.Close())
	}
	return s.release()
}

// release removes the lock.
func (s *sandbox) release() error { return errors.Join(os.Remove(lockPath(s.dir)), s.lock.Close()) }

// removeSandbox removes the directory of a drill. It tries several times, because a process that is ending can still
// write files.
func removeSandbox(ctx context.Context, dir string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), removeTimeout)
	defer cancel()
	for {
		err := os.RemoveAll(dir)
		if err == nil {
			return nil
		}
		if timeout.Sleep(ctx, 50*time.Millisecond) != nil {
			return fmt.Errorf("remove the sandbox: %w", err)
		}
	}
}

// Sweep removes the sandboxes in dir whose drill is no longer running. Their members ended with the drill.
func Sweep(ctx context.Context, dir string, log *slog.Logger) {
	disk.SweepUnlocked(dir, "drill-*.lock", func(lock string) {
		sandbox := strings.TrimSuffix(lock, ".lock")
		err := removeSandbox(ctx, sandbox)
		if err == nil {
			err = os.Remove(lock)
		}
		if err != nil {
			log.Warn("cannot remove the sandbox of a dead drill", "error", err)
			return
		}
		log.Info("removed the sandbox of a dead drill", "sandbox", sandbox)
	})
}
