package local

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

const (
	// stopPoll is how often a stop checks whether processes and ports are gone.
	stopPoll = 200 * time.Millisecond
	// stopGrace is how long a process and its ports may exist after a successful stop command. The command is repeated
	// every stopAgain.
	stopGrace = 30 * time.Second
	stopAgain = 2 * time.Second
)

// inhibit forbids starts: by a marker for requorum, by the service for everyone else. The marker is written first, so
// that a crash leaves no inhibition without a marker.
func (d *memberDirs) inhibit(ctx context.Context) error {
	owner, err := d.readInhibition()
	if err != nil {
		return err
	}
	if owner != d.run {
		if err := disk.Replace(d.markerPath(), []byte(d.run+"\n"), nil); err != nil {
			return fmt.Errorf("%s: inhibit: %w", d.member.Name, err)
		}
	}
	return d.service().apply(ctx, hostapi.ActInhibit)
}

// readInhibition returns the run that forbids starts, or "".
func (d *memberDirs) readInhibition() (string, error) {
	data, err := os.ReadFile(d.markerPath())
	if isMissing(err) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", d.member.Name, err)
	}
	if run := string(trimLine(data)); run != "" {
		return run, nil
	}
	return "unknown", nil
}

func trimLine(b []byte) []byte {
	for len(b) > 0 && (b[len(b)-1] == '\n' || b[len(b)-1] == ' ') {
		b = b[:len(b)-1]
	}
	return b
}

// allow undoes inhibit in the opposite order. It calls the service even without a marker, because earlier versions
// wrote the marker last.
func (d *memberDirs) allow(ctx context.Context) error {
	owner, err := d.readInhibition()
	if err != nil {
		return err
	}
	if owner != "" && owner != d.run {
		if j, err := d.journal(owner); err == nil && j != nil && j.Ended.IsZero() {
			return d.hostError(hostapi.HostInhibited, "finish or roll back that run",
				"allow starts: run %s forbids them", owner)
		}
	}
	if err := d.service().apply(ctx, hostapi.ActAllow); err != nil {
		return err
	}
	if err := os.Remove(d.markerPath()); err != nil && !isMissing(err) {
		return fmt.Errorf("%s: allow: %w", d.member.Name, err)
	}
	return disk.Sync(d.state)
}

// stop stops the member and waits until its process is gone and its ports are closed.
func (d *memberDirs) stop(ctx context.Context) error {
	if err := d.noteStopping(ctx); err != nil {
		return err
	}
	if pod := d.member.Service.Pod; pod != nil && pod.Active { // the coordinator stops it, and asks again
		return nil
	}
	// Even if nothing runs: a service manager may be about to start it again.
	if err := d.service().apply(ctx, hostapi.ActStop); err != nil {
		return err
	}
	begun := time.Now()
	again := stopAgain
	for {
		u, err := d.findUse(ctx)
		if err != nil {
			return err
		}
		took := time.Since(begun)
		switch {
		case u.stopped():
			return d.noteStopped()
		case took > stopGrace:
			return d.hostError(hostapi.HostRunning,
				"end that process, and any program that starts it again; then run the same command again",
				"still in use %s after the stop: %s", stopGrace, u)
		case took > again: // another program started it meanwhile
			again += stopAgain
			if err := d.service().apply(ctx, hostapi.ActStop); err != nil {
				return err
			}
		}
		if err := timeout.Sleep(ctx, stopPoll); err != nil {
			return fmt.Errorf("%s: stop: %w", d.member.Name, err)
		}
	}
}

// exchange replaces the old dirs by the staged ones. It locks the old database meanwhile, so that no etcd can run on a
// mixture of both. If a process waits for that lock, the old dirs return.
func (h *Host) exchange(ctx context.Context, p *memberDirs) error {
	j, err := p.ownJournal()
	if err != nil {
		return err
	}
	where, detail, err := judgePlace(j.Here)
	if err != nil {
		return fmt.Errorf("%s: exchange: %w", p.member.Name, err)
	}
	switch where {
	case hostapi.PlaceNew:
		return nil
	case hostapi.PlaceUnknown:
		return p.changedError(detail)
	}
	if by, err := p.readInhibition(); err != nil || by != p.run {
		if err == nil {
			err = p.hostError(hostapi.HostChanged, "run the same command again",
				"exchange: starts are not forbidden here")
		}
		return err
	}
	if s, err := p.service().status(ctx); err != nil {
		return err
	} else if s.open != "" {
		return p.hostError(hostapi.HostChanged, "run the same command again",
			"exchange: somebody allowed starts here again: %s", s.open)
	}
	return p.swapUnits(ctx, j, finishExchange, undoExchange, func() error {
		if !j.Here.SwapBegun.IsZero() {
			return nil
		}
		ok, why, err := compareStaged(ctx, j.Here)
		if err != nil {
			return fmt.Errorf("%s: inspect the staged data: %w", p.member.Name, err)
		}
		if !ok {
			return p.hostError(hostapi.HostNotStaged, "run the same command again: it stages anew", "%s", why)
		}
		for i := range j.Here.Units { // until now another program could have replaced the old one
			if j.Here.Units[i].Old, err = identify(j.Here.Units[i].Live); err != nil {
				return fmt.Errorf("%s: exchange: %w", p.member.Name, err)
			}
		}
		j.Here.SwapBegun = h.now().UTC()
		return p.writeJournal(j)
	})
}

// revert puts the old dirs back and keeps the staged ones.
func (h *Host) revert(ctx context.Context, p *memberDirs) error {
	j, err := p.ownJournal()
	if err != nil {
		return err
	}
	where, detail, err := judgePlace(j.Here)
	if err != nil {
		return fmt.Errorf("%s: revert: %w", p.member.Name, err)
	}
	if where == hostapi.PlaceUnknown {
		for _, u := range j.Here.Units {
			if s, err := findUnit(u); err != nil {
				return fmt.Errorf("%s: revert: %w", p.member.Name, err)
			} else if s.live != u.Old && s.live != u.New && !isVacant(u.Live) {
				return p.changedError(detail)
			}
		}
	}
	if !j.Here.SwapBegun.IsZero() {
		if err := p.swapUnits(ctx, j, restoreOld, finishExchange, func() error { return nil }); err != nil {
			return err
		}
	}
	j.Here.SwapBegun, j.Here.StartBegun = time.Time{}, time.Time{}
	return p.writeJournal(j)
}

// restoreOld is undoExchange for a unit whose dirs may have been lost since, with a disk: it puts back what still
// exists.
func restoreOld(u hostapi.Unit, swap func(a, b string) (bool, error)) error {
	s, err := findUnit(u)
	if err != nil {
		return err
	}
	if u.Old == "" || s.live == u.Old || s.live == u.New || !isVacant(u.Live) {
		return undoExchange(u, swap)
	}
	for _, kept := range []struct{ path, id string }{{u.Before, s.before}, {u.Staged, s.staged}} {
		if kept.id != u.Old {
			continue
		}
		if err := os.Remove(u.Live); err != nil && !isMissing(err) {
			return err
		}
		return rename(kept.path, u.Live)
	}
	return nil
}

// isVacant reports whether the path is missing or an empty directory.
func isVacant(path string) bool {
	entries, err := os.ReadDir(path)
	return isMissing(err) || err == nil && len(entries) == 0
}

func (d *memberDirs) changedError(detail string) error {
	return d.hostError(hostapi.HostChanged, "look at what it is, move it away or back, and run the same command again",
		"%s", detail)
}

type mover func(u hostapi.Unit, swap func(a, b string) (bool, error)) error

// swapUnits moves every unit while no etcd uses it. If a writer has opened the database meanwhile, it moves them back.
func (d *memberDirs) swapUnits(ctx context.Context, j *hostapi.Journal, move, back mover, begin func() error) error {
	u, err := d.findUse(ctx)
	if err != nil {
		return err
	}
	if !u.stopped() {
		return d.hostError(hostapi.HostRunning, "", "%s", u)
	}
	unlock, free, err := lockDB(d.dbPath(d.unitDir()))
	if err != nil {
		return fmt.Errorf("%s: %w", d.member.Name, err)
	}
	defer unlock()
	if !free {
		return d.hostError(hostapi.HostRunning, "", "a process uses %s", d.dbPath(d.unitDir()))
	}
	if err := begin(); err != nil {
		return err
	}
	for _, unit := range j.Here.Units {
		if err := move(unit, swap); err != nil {
			return fmt.Errorf("%s: %w", d.member.Name, err)
		}
	}
	// An etcd that opened the database meanwhile waits for its lock, with the other paths still to open:
	// going on it would run on a mixture. One that opened the dirs which are in place now does no harm here.
	var intruders []hostapi.Process
	for _, unit := range j.Here.Units {
		for _, away := range []string{unit.Staged, unit.Before} {
			found, err := machine.FindDatabaseWriters(away)
			if err != nil {
				return fmt.Errorf("%s: look for processes: %w", d.member.Name, err)
			}
			intruders = append(intruders, found...)
		}
	}
	if len(intruders) == 0 {
		return nil
	}
	for _, unit := range j.Here.Units {
		if err := back(unit, swap); err != nil {
			return fmt.Errorf("%s: process %d came in between; put back: %w", d.member.Name, intruders[0].PID, err)
		}
	}
	return d.hostError(hostapi.HostRunning, "", "%s", placeUse{processes: intruders})
}

// start starts the member. It records first that it will.
func (h *Host) start(ctx context.Context, p *memberDirs) error {
	by, err := p.readInhibition()
	if err != nil {
		return err
	}
	if by != "" {
		return p.hostError(hostapi.HostInhibited, "finish or roll back that run", "start: run %s forbids it (%s)", by,
			p.markerPath())
	}
	if err := h.prepareStart(ctx, p); err != nil {
		return err
	}
	u, err := p.findUse(ctx)
	if err == nil && !u.active && len(u.processes) == 0 && len(u.ports) > 0 {
		// Perhaps the member itself: if another program starts it meanwhile, its port is found first.
		u, err = p.findUse(ctx)
	}
	if err != nil {
		return err
	}
	if u.active && !u.waits || len(u.processes) > 0 {
		if p.member.ServiceProperties().MovesManifest { // whatever started etcd, its manifest must not stay away
			return p.service().apply(ctx, hostapi.ActStart)
		}
		return nil
	}
	if len(u.ports) > 0 {
		port, what := u.ports[0], "something else"
		if port.PID != 0 {
			what = fmt.Sprintf("process %d (%s)", port.PID, port.Owner)
		}
		return p.hostError(hostapi.HostRunning, "end that process, or give it another port",
			"start: the port of %s is taken by %s", port.URL, what)
	}
	return p.runStart(ctx)
}

// prepareStart checks that the place has a whole member, old or new, and records that a new one will be started.
func (h *Host) prepareStart(ctx context.Context, p *memberDirs) error {
	j, err := p.ownJournal()
	if err != nil {
		return err
	}
	where, detail, err := judgePlace(j.Here)
	if err != nil {
		return fmt.Errorf("%s: start: %w", p.member.Name, err)
	}
	switch where {
	case hostapi.PlaceUnknown, hostapi.PlaceHalf:
		return p.changedError(detail)
	case hostapi.PlaceNew:
		if j.Here.Staged != nil && j.Here.Staged.DB != "" && !p.hasMember() {
			return p.hostError(hostapi.HostChanged, "",
				"start: %s no longer contains the database that was put there; etcd would begin an empty one", p.data)
		}
		if j.Here.StartBegun.IsZero() {
			j.Here.StartBegun = h.now().UTC()
			if err := p.writeJournal(j); err != nil {
				return err
			}
		}
		if err := p.linkOtherFiles(j); err != nil {
			return fmt.Errorf("%s: start: keep the files next to the member: %w", p.member.Name, err)
		}
	case hostapi.PlaceOld:
		if _, err := os.Stat(p.dbPath(p.unitDir())); isMissing(err) {
			return p.hostError(hostapi.HostChanged, "", "start: %s holds no member; etcd would begin an "+
				"empty one", p.data)
		}
		if j.Here.Stopping { // the run was killed while etcd shut down: the process may end at any moment
			return p.stop(ctx)
		}
	}
	return nil
}

// prune removes the old dirs that an ended run has kept.
func (d *memberDirs) prune(req hostapi.ApplyRequest) error {
	if l, err := d.readLock(); err != nil {
		return err
	} else if l != nil {
		return d.lockedError(l, isDead(l))
	}
	j, err := d.journal(req.Run)
	if err != nil {
		return err
	}
	if j == nil || j.Ended.IsZero() {
		return fmt.Errorf("%s: prune: run %s has not ended here", d.member.Name, req.Run)
	}
	for _, u := range d.units() {
		if used, err := machine.FindOpeners(u.Before); err != nil {
			return err
		} else if len(used) > 0 {
			return d.hostError(hostapi.HostRunning, "", "prune: %s", placeUse{processes: used})
		}
		if d.hasPresentData(u.Before) {
			return d.hostError(hostapi.HostChanged, "", "prune: %s is mounted or linked as the present data of the "+
				"member, and stays", u.Before)
		}
	}
	for _, u := range d.units() {
		if err := os.RemoveAll(u.Before); err != nil {
			return fmt.Errorf("%s: prune: %w", d.member.Name, err)
		}
	}
	return nil
}

// hasPresentData reports whether a directory contains that of the member's database or raft log, under any name.
func (d *memberDirs) hasPresentData(dir string) (found bool) {
	db, _ := filepath.EvalSymlinks(d.dbPath(d.unitDir())) // "" without a database
	dbDir, _ := filepath.Split(db)
	for _, path := range []string{dbDir, d.wal} {
		present, err := os.Stat(path)
		if err != nil {
			continue
		}
		_ = filepath.Walk(dir, func(_ string, info os.FileInfo, _ error) error { // what cannot be read cannot be removed
			found = found || os.SameFile(info, present)
			return nil
		})
	}
	return found
}
