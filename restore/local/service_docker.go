package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/docker"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// dockerContainer is a container of the Docker engine on this machine.
//
// Docker cannot forbid starts: Compose creates a container anew, whatever was done to the old one. So the data dir
// forbids them, by guardFile. The data dir itself stays, and only its member directory is exchanged.
type dockerContainer struct {
	*memberDirs
	name string
}

var (
	_ dirMaker        = dockerContainer{}
	_ isolatedService = dockerContainer{}
	_ loggingService  = dockerContainer{}
)

// guardFile makes etcd 3.4 to 3.7 end before it opens anything: a data dir must not have this name beside member, and
// without member, etcd would need it as a directory.
const (
	guardFile = "proxy"
	guardText = "requorum forbids starts during a restore: etcd does not start beside this file.\n" +
		"Do not remove it. Repeat the restore, or run requorum rollback.\n"
)

// createAdvice is how a person gets a container back without starting an empty member.
const createAdvice = "create it without starting it: docker compose up --no-start, or docker create"

func (d dockerContainer) guardPath() string { return filepath.Join(d.data, guardFile) }

// bound limits a call of docker.
func (d dockerContainer) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, d.timeout(), fmt.Errorf("it did not end within %s", d.timeout()))
}

// inspect returns the container. It refuses an engine elsewhere, whose container would not use these directories.
func (d dockerContainer) inspect(ctx context.Context) (docker.Container, docker.Place, error) {
	place, err := d.engine.Locate(ctx)
	if err == nil {
		err = place.RefuseElsewhere()
	}
	if err != nil {
		return docker.Container{}, place, err
	}
	c, err := d.engine.Inspect(ctx, d.name)
	return c, place, err
}

func (d dockerContainer) status(ctx context.Context) (s serviceStatus, err error) {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	if _, err := os.Lstat(d.guardPath()); isMissing(err) {
		s.open = d.guardPath() + " is gone"
	}
	c, _, err := d.inspect(ctx)
	if errors.Is(err, docker.ErrMissing) {
		s.output, s.hasOwnPorts = "container "+d.name+" does not exist", true
		return s, nil
	} else if err != nil {
		return s, fmt.Errorf("%s: %w", d.member.Name, err)
	}
	s.active, s.waits, s.exits, s.output = c.State.Running, c.State.Restarting, c.Crashes(), c.DescribeState()
	s.hasOwnPorts = c.HostConfig.NetworkMode != "host"
	if s.waits {
		s.ended = s.output
	}
	if !s.active && !c.State.FinishedAt.IsZero() {
		s.inactive = max(0, time.Since(c.State.FinishedAt))
	}
	return s, nil
}

func (d dockerContainer) lastRun(ctx context.Context) endedRun {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	c, _, err := d.inspect(ctx)
	for err == nil && isJustRestarted(c) && timeout.Sleep(ctx, startPoll) == nil {
		c, _, err = d.inspect(ctx)
	}
	if err != nil || c.State.Running && !c.State.Restarting || c.State.FinishedAt.IsZero() {
		return endedRun{}
	}
	return endedRun{EndedRun: d.engine.LastRun(ctx, c), ended: c.State.FinishedAt}
}

func (d dockerContainer) presentOutput(ctx context.Context) []string {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	c, _, err := d.inspect(ctx)
	if err != nil {
		return nil
	}
	return d.engine.LastRun(ctx, c).Output
}

// isJustRestarted reports whether a container runs for a moment between two crashes, or may. Docker shows how a run has
// ended only until the next one begins.
func isJustRestarted(c docker.Container) bool {
	const crashesWithin = 5 * time.Second
	return c.State.Running && !c.State.Restarting && c.RestartCount > 0 && time.Since(c.State.StartedAt) < crashesWithin
}

func (d dockerContainer) apply(ctx context.Context, a hostapi.Action) (err error) {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	switch a {
	case hostapi.ActInhibit:
		err = d.inhibit(ctx)
	case hostapi.ActStop:
		err = d.stop(ctx)
	case hostapi.ActAllow:
		err = d.allow(ctx)
	case hostapi.ActStart:
		err = d.start(ctx)
	}
	if errors.Is(err, docker.ErrMissing) {
		return d.hostError(hostapi.HostCommand, createAdvice+"; then run the same command again", "%s: %v", a, err)
	} else if err != nil {
		return d.hostError(hostapi.HostCommand, "repair that, and run the same command again", "%s: %v", a, err)
	}
	return nil
}

func (d dockerContainer) inhibit(ctx context.Context) error {
	if err := d.makeDataDir(ctx); err != nil {
		return err
	}
	// Not by writeFile: a temporary file that a crash leaves would count as another program's.
	guard, err := os.OpenFile(d.guardPath(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err == nil {
		_, _ = guard.WriteString(guardText) // an empty file does as well, as on a full disk
		err = guard.Close()
	}
	if err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return disk.Sync(d.data)
}

func (d dockerContainer) stop(ctx context.Context) error {
	_, _, err := d.inspect(ctx)
	if errors.Is(err, docker.ErrMissing) {
		return nil
	} else if err != nil {
		return err
	}
	if d.mayKill {
		return d.engine.StopWithin(ctx, d.name, killGrace)
	}
	return d.engine.Stop(ctx, d.name)
}

// allow first stops a container that was started beside the guard. Its etcd can only end, but it would count as
// running, and come back only after Docker's delay.
func (d dockerContainer) allow(ctx context.Context) error {
	guard, err := os.Lstat(d.guardPath())
	if isMissing(err) {
		return nil
	} else if err != nil {
		return err
	}
	// If Docker does not answer, the start that follows reports that.
	if c, _, err := d.inspect(ctx); err == nil && c.State.Running && c.State.StartedAt.After(guard.ModTime()) {
		if err := d.engine.Stop(ctx, d.name); err != nil {
			return err
		}
	}
	if err := os.Remove(d.guardPath()); err != nil {
		return err
	}
	return disk.Sync(d.data)
}

func (d dockerContainer) start(ctx context.Context) error {
	c, _, err := d.inspect(ctx)
	if err != nil {
		return err
	}
	if d.run != "" {
		if err := d.updateScriptFiles(false); err != nil {
			return err
		}
	}
	return d.engine.Start(ctx, c)
}

// makeParents creates the directories above a data dir that were lost with it, as Docker would for a bind mount.
func (d dockerContainer) makeParents(ctx context.Context) error {
	if _, err := os.Lstat(filepath.Dir(d.data)); !isMissing(err) {
		return err
	}
	ctx, cancel := d.bound(ctx)
	defer cancel()
	if _, _, err := d.inspect(ctx); err != nil { // a volume comes back with its container
		return err
	}
	return os.MkdirAll(filepath.Dir(d.data), 0o755)
}

// makeDataDir creates a data dir that was lost, for the user of the container.
func (d dockerContainer) makeDataDir(ctx context.Context) error {
	if _, err := os.Lstat(d.data); !isMissing(err) {
		return err
	}
	part := d.data + ".requorum-new"
	if err := os.Mkdir(part, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if err := d.copyOwner(ctx, part, d.data); err != nil {
		return err
	}
	return rename(part, d.data)
}

func (d dockerContainer) forecast(ctx context.Context) (o machine.Launch) {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	c, place, err := d.inspect(ctx)
	if errors.Is(err, docker.ErrMissing) {
		o.AddProblem(hostapi.ServiceCheck, "container %s does not exist: correct service.docker of member %s, or %s", d.name,
			d.member.Name, createAdvice)
		return o
	}
	var volumes docker.Volumes
	if err == nil {
		volumes, err = d.engine.Volumes(ctx, c)
	}
	if err != nil {
		o.AddProblem(hostapi.ServiceCheck, "%v", err)
		return o
	}
	o, unreachable := machine.LaunchOfContainer(c, volumes, machine.FindEtcdIn(c), d.configuredPath)
	switch unused := d.describeUnusedData(ctx, volumes, o.Flags); {
	case unused != "":
		o.AddProblem(decide.UnusedDataCheck, "%s", unused)
	case unreachable != nil:
		o.AddProblem(hostapi.DataDirCheck, "%v", unreachable)
	case !volumes.Contains(d.data):
		o.AddProblem(hostapi.DataDirCheck,
			"%s is in no volume of container %s: correct data_dir, which is a path on the host, or run "+
				"requorum config update. If that directory still has etcd's data, first stop the container and copy the data "+
				"into its volume, because it can be newer than every backup; docker inspect %[2]s shows the mounts",
			d.data, d.name)
	}
	if _, err := os.Lstat(filepath.Dir(d.data)); isMissing(err) {
		o.AddWarning(hostapi.DataDirCheck,
			"%s is missing, and will be created: if its disk is only not mounted, mount it first",
			filepath.Dir(d.data))
	}
	if err := c.RefuseFleeting(); err != nil {
		o.AddProblem(hostapi.ServiceCheck, "%v", err)
	}
	if _, err := os.Lstat(d.guardPath()); err == nil && !d.isInhibited() {
		o.AddWarning(hostapi.ServiceCheck,
			"etcd does not start beside %s, which an unfinished restore has left: a restore removes it",
			d.guardPath())
	}
	// A script of root may change to the user of the data dir.
	if uid, gid, ok := d.engine.User(ctx, c); ok && uid != 0 && !place.ShiftsUsers {
		o.Owner = &machine.Owner{UID: uid, GID: gid}
	}
	if o.Owner.LacksAccess(d.data) {
		o.AddProblem(decide.OwnerCheck, "%s belongs to another user than that of container %s, who may not write "+
			"there: chown %d:%d %[1]s", d.data, d.name, o.Owner.UID, o.Owner.GID)
	}
	return o
}

func (d *memberDirs) isInhibited() bool {
	by, err := d.readInhibition()
	return by != "" || err != nil
}

func (d dockerContainer) listeners(ctx context.Context,
	running []hostapi.Process) (*hostapi.Flags, machine.Account, error) {
	inside, user := d.readProcessFlags(ctx, running)
	if inside == nil {
		inside = &hostapi.Flags{}
	}
	flags, err := d.translateURLs(ctx, *inside)
	return flags, user, err
}

// translateURLs returns a copy of etcd's settings with the URLs at which this machine reaches them.
func (d dockerContainer) translateURLs(ctx context.Context, f hostapi.Flags) (*hostapi.Flags, error) {
	ctx, cancel := d.bound(ctx)
	defer cancel()
	c, _, err := d.inspect(ctx)
	if err != nil {
		return nil, err
	}
	network, err := d.engine.Network(ctx, c)
	if err != nil {
		return nil, err
	}
	reach := func(urls ...string) (all []string) {
		for _, raw := range urls {
			if u, err := url.Parse(raw); err == nil && network.Address(u.Host) != "" {
				all = append(all, u.Scheme+"://"+network.Address(u.Host))
			}
		}
		return all
	}
	if network.IsHost {
		return &f, nil
	}
	f.ListenClient, f.ListenPeer = reach(d.member.ClientURL), reach(d.member.PeerURL)
	if f.MetricsURLs = reach(f.MetricsURLs...); len(f.ListenClient) == 0 {
		return nil, fmt.Errorf("container %s has no address", d.name)
	}
	return &f, nil
}
