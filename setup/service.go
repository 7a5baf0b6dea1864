package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/process"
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
type Service struct{ user process.User }

// ServiceFor returns the service that uses a configuration file, or nil if no service does.
func ServiceFor(configFile string) *Service {
	if absolute(configFile) != packagedConfig || os.Geteuid() != 0 {
		return nil
	}

	u, err := process.LookupUser(serviceUser)
	if err != nil {
		return nil
	}
	return &Service{u}
}

// account returns the user of the service with all of its groups, also those that only its unit adds.
func (s *Service) account(ctx context.Context) (ServiceUser, error) {
	credential, err := s.user.Credential()
	if err != nil {
		return ServiceUser{}, err
	}

	shown, _ := systemctl(ctx, "show", "--property=SupplementaryGroups") // without systemd, no unit adds any
	if names, found := strings.CutPrefix(shown, "SupplementaryGroups="); found {
		for name := range strings.FieldsSeq(names) {
			gid, err := process.LookupGroup(name)
			if err != nil {
				return ServiceUser{}, fmt.Errorf("SupplementaryGroups of %s: %w", serviceUnit, err)
			}
			credential.Groups = append(credential.Groups, uint32(gid))
		}
	}

	return ServiceUser{Name: serviceUser, Credential: credential}, nil
}

// CreateDirs creates missing directories for backups and for the spool, so that the service can write there.
func (s *Service) CreateDirs(cfg *config.Config, cl *config.Cluster) error {
	ctx := context.Background() // each step has a limit
	account, err := s.account(ctx)
	if err != nil {
		return err
	}

	for _, dir := range directories(cfg, cl) {
		if err := account.Create(ctx, dir); err != nil {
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

	account, err := s.account(ctx)
	if err != nil {
		return err
	}
	for _, dir := range directories(cfg, cl) {
		isProtected, err := disk.CallTimed(ctx, disk.NewTimedDir(dir.Path), func() (bool, error) {
			return isHidden(dir.Path) || isBelow(dir.Path, "/usr", "/boot", "/etc"), nil
		})
		if err != nil {
			return err
		}
		if isProtected {
			return fmt.Errorf("its unit lets it write nothing to %s: name a directory in /srv, /mnt or /var/lib in %s",
				dir.Path, cfg.File)
		}

		if err := account.Try(ctx, dir); err != nil {
			return err
		}
	}
	return nil
}

// canRead reports whether the service can read a file. It asks test(1), as the user of the service.
func (s *Service) canRead(ctx context.Context, path string) bool {
	account, err := s.account(ctx)
	if err != nil || isHidden(path) {
		return false
	}

	cmd := exec.CommandContext(ctx, "test", "-r", path)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: account.Credential}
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
func directories(cfg *config.Config, cl *config.Cluster) []sharedDir {
	dirs := []sharedDir{{Path: string(cfg.SpoolDir)}}
	for _, name := range cl.Stores {
		if store := cfg.Stores[name].File; store != nil {
			dirs = append(dirs, sharedDir{Path: string(store.Path), Mounted: store.Mounted, Cluster: cl.Path})
		}
	}
	return dirs
}

// reloadService makes the installed service read a configuration again, if it runs with that file. It reports whether
// it has done so.
func reloadService(ctx context.Context, configFile string) (bool, error) {
	path, err := filepath.Abs(configFile)
	if err != nil {
		return false, err
	}
	if ServiceFor(path) == nil {
		return false, nil
	}
	if state, _ := systemctl(ctx, "is-active"); state != "active\n" { // it fails for any other state
		return false, nil
	}
	_, err = systemctl(ctx, "reload")
	return err == nil, err
}
