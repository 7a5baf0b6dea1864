package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// The Debian package creates this directory and this user for the service.
const (
	packagedConfig = "/etc/requorum/requorum.yaml"
	ServiceUser    = "requorum"
)

// DefaultFile returns the file that init writes unless the user names one: for root, that of an installed service.
func DefaultFile() string {
	if _, err := os.Stat(filepath.Dir(packagedConfig)); err == nil && os.Geteuid() == 0 {
		return packagedConfig
	}
	return "requorum.yaml"
}

// A ServiceAccount is the user of the installed service.
type ServiceAccount struct{ uid, gid int }

// ServiceFor returns the account of the service that uses a configuration file, or nil if no service does.
func ServiceFor(configFile string) *ServiceAccount {
	u, err := user.Lookup(ServiceUser)
	if configFile != packagedConfig || err != nil || os.Geteuid() != 0 {
		return nil
	}
	uid, uidErr := strconv.Atoi(u.Uid)
	gid, gidErr := strconv.Atoi(u.Gid)
	if uidErr != nil || gidErr != nil {
		return nil
	}
	return &ServiceAccount{uid, gid}
}

// CreateStores creates missing directories for backups, so that the service can write there.
func (s *ServiceAccount) CreateStores(stores []string) error {
	for _, dir := range directories(stores) {
		err := os.Mkdir(dir, 0o700)
		if err == nil {
			err = os.Chown(dir, s.uid, s.gid)
		}
		// The backup names a missing parent.
		if err != nil && !errors.Is(err, fs.ErrExist) && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("create the directory for backups: %w", err)
		}
	}
	return nil
}

// Problems returns what the service could not do with the configuration that root can: read files and write to stores.
func (s *ServiceAccount) Problems(ctx context.Context, configFile string, stores []string) (found []string) {
	run := func(program string, args ...string) (string, error) {
		cmd := exec.CommandContext(ctx, program, args...)
		cmd.Dir = "/"
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
		out, err := cmd.CombinedOutput()
		return strings.TrimSpace(string(out)), err
	}
	if self, err := os.Executable(); err == nil {
		if out, err := run(self, "-q", "-c", configFile, "config", "check", "--offline"); err != nil {
			found = append(found, out)
		}
	}
	for _, dir := range directories(stores) {
		if _, err := run("test", "-w", dir); err != nil {
			found = append(found, fmt.Sprintf("it cannot write to %s: chown %s: %[1]s", dir, ServiceUser))
		}
	}
	return found
}

// directories returns the paths of those stores that are directories.
func directories(stores []string) (dirs []string) {
	for _, store := range stores {
		if u, err := url.Parse(store); err == nil && u.Scheme == "file" {
			dirs = append(dirs, u.Path)
		}
	}
	return dirs
}
