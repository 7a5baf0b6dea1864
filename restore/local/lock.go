package local

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

func (d *memberDirs) lockFile() string { return filepath.Join(d.state, "lock") }

// readLock returns the lock, or nil if the member is not locked.
func (d *memberDirs) readLock() (*hostapi.Lock, error) {
	data, err := os.ReadFile(d.lockFile())
	if isMissing(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("%s: read the lock: %w", d.member.Name, err)
	}
	var l hostapi.Lock
	if err := json.Unmarshal(data, &l); err != nil {
		return nil, fmt.Errorf("%s: the lock %s is unreadable (%w): see which run left it in the journals "+
			"beside it, and remove it if no requorum runs", d.member.Name, d.lockFile(), err)
	}
	return &l, nil
}

// withGuard runs f while no other process changes the lock. It locks the state directory itself: a process that dies
// leaves nothing behind.
func (d *memberDirs) withGuard(ctx context.Context, f func() error) error {
	dir, err := os.Open(d.state)
	if err != nil {
		return fmt.Errorf("%s: %w", d.member.Name, d.explainClosedState(err))
	}
	defer dir.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f()
		}
		if !errors.Is(err, unix.EWOULDBLOCK) && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("%s: guard %s: %w", d.member.Name, d.state, err)
		}
		if timeout.Sleep(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("%s: guard %s: %w", d.member.Name, d.state, ctx.Err())
		}
	}
}

// Dead reports whether a lock's owner was a process of this machine and is proven gone.
func Dead(l hostapi.Lock) bool { return isDead(&l) }

// isDead reports whether the lock's owner is proven gone: it ran on this machine, which has rebooted since or has no
// such process.
func isDead(l *hostapi.Lock) bool {
	host, err := os.Hostname()
	if err != nil || l.Host != host {
		return false
	}
	if boot := machine.BootID(); boot != "" && l.Boot != "" && boot != l.Boot {
		return true
	}
	if !machine.IsAlive(l.PID) {
		return true
	}
	start := machine.StartTime(l.PID)
	return l.Start != "" && start != "" && start != l.Start
}

func (d *memberDirs) lockedError(l *hostapi.Lock, isDead bool) error {
	return &hostapi.HostError{Code: hostapi.HostLocked, Member: d.member.Name, Lock: l, Dead: isDead,
		What: fmt.Sprintf("run %s of %s on %s (pid %d) holds the lock", l.Run, l.User, l.Host, l.PID)}
}

// lock locks the member for the request's run and owner, and makes sure that the journal exists.
func (h *Host) lock(ctx context.Context, p *memberDirs, req hostapi.ApplyRequest) error {
	if req.Plan == nil || req.Plan.Run != req.Run {
		return fmt.Errorf("%s: lock: the request has no plan of run %s", p.member.Name, req.Run)
	}
	if d, ok := p.service().(dirMaker); ok {
		if err := d.makeParents(ctx); err != nil {
			return fmt.Errorf("%s: make the directory of %s: %w", p.member.Name, p.data, err)
		}
	}
	if err := p.makeState(); err != nil {
		return fmt.Errorf("%s: make the state directory: %w", p.member.Name, err)
	}
	if err := disk.Sync(filepath.Dir(p.state)); err != nil {
		return fmt.Errorf("%s: make the state directory: %w", p.member.Name, err)
	}
	return p.withGuard(ctx, func() error {
		held, err := p.readLock()
		if err != nil {
			return err
		}
		now := h.now().UTC()
		lock := hostapi.Lock{Run: req.Run, Owner: req.Owner, Since: now, Heartbeat: now}
		switch {
		case held == nil:
		case held.Owner.Token == req.Owner.Token && held.Run == req.Run:
			return nil
		case (isDead(held) || req.Gone != "" && req.Gone == held.Owner.Token) && (held.Run == req.Run ||
			req.TakeOver == held.Run || p.hasEnded(held.Run)):
		case req.TakeOver == held.Run && now.Sub(held.Heartbeat) > hostapi.StaleAfter:
		default:
			return p.lockedError(held, isDead(held))
		}
		if err := p.ensureJournal(ctx, req.Plan); err != nil {
			return err
		}
		if held != nil {
			return p.writeLock(lock)
		}
		return p.createLock(lock)
	})
}

// hasEnded reports whether a run has ended here. Its owner may have been killed before it removed the lock.
func (d *memberDirs) hasEnded(run string) bool {
	j, err := d.journal(run)
	return err == nil && j != nil && !j.Ended.IsZero()
}

// makeState makes the state directory. Its files are private, but everyone may test for the marker by name: a start
// command may run as another user.
func (d *memberDirs) makeState() error {
	if err := os.Mkdir(d.state, 0o711); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(d.state, 0o711) // whatever the umask
}

// explainClosedState adds the remedy to an error that means that the state directory is another user's.
func (d *memberDirs) explainClosedState(err error) error {
	if !errors.Is(err, os.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; another user has restored this member: run requorum as that user, or move %s aside if "+
		"that restore is finished", err, d.state)
}

// createLock creates the complete lock file, or fails if there is one.
func (d *memberDirs) createLock(l hostapi.Lock) error {
	data, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	tmp := d.lockFile() + "." + l.Token
	f, err := os.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("%s: lock: %w", d.member.Name, err)
	}
	defer os.Remove(tmp)
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = os.Link(tmp, d.lockFile())
	}
	if err == nil {
		err = disk.Sync(d.state)
	}
	if err != nil {
		return fmt.Errorf("%s: lock: %w", d.member.Name, err)
	}
	return nil
}

func (d *memberDirs) writeLock(l hostapi.Lock) error {
	data, err := json.MarshalIndent(l, "", "  ")
	if err != nil {
		return err
	}
	if err := disk.Replace(d.lockFile(), data, nil); err != nil {
		return fmt.Errorf("%s: lock: %w", d.member.Name, err)
	}
	return nil
}

// checkOwner refuses a request whose owner does not have the lock: another process has taken over the run, or it has
// ended.
func (d *memberDirs) checkOwner(run string, o hostapi.Owner) error {
	l, err := d.readLock()
	if err != nil {
		return err
	}
	if l == nil {
		return d.hostError(hostapi.HostLocked, "run the same command again", "the lock of run %s is gone", run)
	}
	if l.Run != run || l.Owner.Token != o.Token {
		return d.lockedError(l, isDead(l))
	}
	return nil
}

// renewLock renews the heartbeat, unless the lock has another owner.
func (d *memberDirs) renewLock(run string, o hostapi.Owner, now time.Time) error {
	return d.withGuard(context.Background(), func() error {
		if err := d.checkOwner(run, o); err != nil {
			return err
		}
		l, err := d.readLock()
		if err != nil {
			return err
		}
		l.Heartbeat = now.UTC()
		return d.writeLock(*l)
	})
}

// unlock ends the run here and removes the lock.
func (d *memberDirs) unlock(req hostapi.ApplyRequest, now time.Time) error {
	j, err := d.journal(req.Run)
	if err != nil {
		return err
	}
	if j != nil && j.Ended.IsZero() {
		j.Ended = now.UTC()
		if req.Plan != nil {
			j.Plan = *req.Plan
		}
		if err := d.writeJournal(j); err != nil {
			return err
		}
	}
	return d.release(req)
}

// isUnlocked reports whether the run has ended here and removed its lock.
func (d *memberDirs) isUnlocked(run string) (bool, error) {
	if l, err := d.readLock(); l != nil || err != nil {
		return false, err
	}
	j, err := d.journal(run)
	return j != nil && !j.Ended.IsZero(), err
}

// release removes the lock and keeps the journal.
func (d *memberDirs) release(req hostapi.ApplyRequest) error {
	return d.withGuard(context.Background(), func() error {
		if err := d.checkOwner(req.Run, req.Owner); err != nil {
			return err
		}
		if err := os.Remove(d.lockFile()); err != nil {
			return fmt.Errorf("%s: give the lock back: %w", d.member.Name, err)
		}
		return disk.Sync(d.state)
	})
}
