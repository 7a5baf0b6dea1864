package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/safetext"
)

// The package creates this directory, this user and this unit for the service.
const (
	packagedConfig = "/etc/requorum/requorum.yaml"
	serviceUser    = "requorum"
	serviceUnit    = "requorum.service"
)

// DefaultFile returns the file that init writes unless the user names one: for root, that of an installed service.
func DefaultFile() string {
	if _, err := os.Stat(filepath.Dir(packagedConfig)); err == nil && os.Geteuid() == 0 {
		return packagedConfig
	}
	return "requorum.yaml"
}

// A Service is the one that the package has installed.
type Service struct{ uid, gid int }

// ServiceFor returns the service that uses a configuration file, or nil if no service does.
func ServiceFor(configFile string) *Service {
	u, err := user.Lookup(serviceUser)
	if absolute(configFile) != packagedConfig || err != nil || os.Geteuid() != 0 {
		return nil
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	if uidErr != nil || gidErr != nil {
		return nil
	}
	return &Service{uid, gid}
}

// CreateDirs creates missing directories for backups and for the spool, so that the service can write there.
func (s *Service) CreateDirs(cfg *config.Config, cl *config.Cluster) error {
	for _, dir := range directories(cfg, cl) {
		err := os.Mkdir(dir, 0o700)
		if err == nil {
			err = os.Chown(dir, s.uid, s.gid)
		}
		// The backup names a missing parent.
		if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("create a directory for the service: %w", err)
		}
	}
	return nil
}

// findObstacle returns why the service cannot back up a cluster even with its secrets, or nil.
func (s *Service) findObstacle(ctx context.Context, cfg *config.Config, cl *config.Cluster) error {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return errors.New("systemd does not run on this machine")
	}
	if cl.StatefulSet != nil {
		return errors.New("it gets no access to the API of Kubernetes: use the Helm chart")
	}
	if err := refuseDockerAddress(ctx, cl); err != nil {
		return err
	}
	for _, dir := range directories(cfg, cl) {
		if isHidden(dir) || isBelow(dir, "/usr", "/boot", "/etc") {
			return fmt.Errorf("its unit lets it write nothing to %s: name a directory in /srv, /mnt or /var/lib in %s",
				dir, cfg.File)
		}
		if !s.test(ctx, "-w", dir) {
			return fmt.Errorf("it cannot write to %s: %s", dir, safetext.Command("chown", "-R", serviceUser+":", dir))
		}
	}
	return nil
}

func (s *Service) canRead(ctx context.Context, path string) bool {
	return !isHidden(path) && s.test(ctx, "-r", path)
}

// test runs test(1) as the user of the service.
func (s *Service) test(ctx context.Context, condition, path string) bool {
	cmd := exec.CommandContext(ctx, "test", condition, path)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
	return cmd.Run() == nil
}

// isHidden reports whether ProtectHome or PrivateTmp of the unit hide a path.
func isHidden(path string) bool {
	return isBelow(path, "/home", "/root", "/run/user", "/tmp", "/var/tmp")
}

// isBelow reports whether a path, or what it leads to, is in one of the directories.
func isBelow(path string, dirs ...string) bool {
	target, err := filepath.EvalSymlinks(path)
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return disk.IsInside(path, dir) || err == nil && disk.IsInside(target, dir)
	})
}

// directories returns the spool, and those stores of a cluster that are directories.
func directories(cfg *config.Config, cl *config.Cluster) []string {
	dirs := []string{string(cfg.SpoolDir)}
	for _, name := range cl.Stores {
		if store := cfg.Stores[name].File; store != nil {
			dirs = append(dirs, string(store.Path))
		}
	}
	return dirs
}
