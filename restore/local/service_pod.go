package local

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// Files of the start scripts of charts. They describe the member that the data dir had before.
const (
	idFile      = "member_id"
	joinFile    = "new_member_envs"
	removalFile = "member_removal.log" // beside the data dir; the script deletes the data of a member that it names
	// podState is the state directory inside a data dir that is a whole volume.
	podState = ".requorum"
)

// sharedPod is the service of a member whose volume this process shares. The coordinator stops and starts the pod, and
// describes it with each request.
type sharedPod struct {
	*memberDirs
	*kube.MemberPod
}

var _ isolatedService = sharedPod{}

func (p sharedPod) status(context.Context) (serviceStatus, error) {
	s := serviceStatus{active: p.Active, output: p.Status, exits: p.Exits, waits: p.Active && !p.Runs}
	if s.waits {
		s.ended = "no etcd runs in " + p.Status
	}
	if !p.Held {
		s.open = "its pod is not held"
	}
	return s, nil
}

// apply prepares the start of a new member.
func (p sharedPod) apply(_ context.Context, a hostapi.Action) error {
	if a != hostapi.ActStart {
		return nil
	}
	return p.updateScriptFiles(p.KeepsID)
}

// updateScriptFiles makes the files of start scripts describe a new member. keepsID also creates a missing idFile.
func (d *memberDirs) updateScriptFiles(keepsID bool) error {
	if j, err := d.ownJournal(); err != nil || j.Here.StartBegun.IsZero() {
		return err
	}
	for _, path := range []string{filepath.Join(filepath.Dir(d.data), removalFile), filepath.Join(d.data, joinFile)} {
		if _, err := os.Lstat(path); err == nil {
			if err := os.Remove(path); err != nil {
				return fmt.Errorf("%s: %w", d.member.Name, err)
			}
			if err := disk.Sync(filepath.Dir(path)); err != nil {
				return err
			}
		}
	}
	path := filepath.Join(d.data, idFile)
	if _, err := os.Stat(path); isMissing(err) && !keepsID {
		return nil
	}
	_, id, err := dbfile.ReadLogIDs(d.wal)
	if err != nil {
		return fmt.Errorf("%s: read its id: %w", d.member.Name, err)
	}
	return disk.Replace(path, []byte(strconv.FormatUint(id, 16)+"\n"), nil)
}

func (p sharedPod) forecast(context.Context) (o machine.Launch) {
	program, _ := exec.LookPath("etcd") // this process runs in etcd's image
	origin := machine.SettingsOrigin{From: "the StatefulSet", Program: program, Complete: p.Complete, Account: p.self()}

	// An init container may write the config file, and the certificates.
	o.Flags, _ = machine.FlagsOf(p.Settings, origin, p.configuredPath)
	o.Flags.TLSFiles = slices.DeleteFunc(o.Flags.TLSFiles, func(path string) bool {
		_, err := os.Stat(path)
		return isMissing(err)
	})
	return o
}

func (sharedPod) self() machine.Account {
	return machine.Account{Owner: machine.Owner{UID: os.Geteuid(), GID: os.Getegid()}}
}

// processes returns etcd if it runs. Its number is that in its container.
func (p sharedPod) processes() []hostapi.Process {
	if !p.Runs {
		return nil
	}
	return []hostapi.Process{{PID: 1, Command: "etcd", How: "runs in its pod"}}
}

// listeners returns etcd's settings, with the pod's address in all URLs.
func (p sharedPod) listeners(ctx context.Context, _ []hostapi.Process) (*hostapi.Flags, machine.Account, error) {
	at := func(urls ...string) (all []string) {
		for _, raw := range urls {
			if u, err := url.Parse(raw); err == nil {
				all = append(all, u.Scheme+"://"+net.JoinHostPort(p.IP, u.Port()))
			}
		}
		return all
	}
	f := p.forecast(ctx).Flags
	f.ListenClient, f.ListenPeer, f.MetricsURLs = at(p.member.ClientURL), at(p.member.PeerURL), at(f.MetricsURLs...)
	return f, p.self(), nil
}
