package ssh

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// A localUser is the user of this machine whose SSH configuration, keys and known hosts are used. The zero value is the
// user of this process.
type localUser struct {
	name, dir string
	uid, gid  uint32
}

// localUser returns the user that the options name. Only root can act as another user.
func (o Options) localUser() (localUser, error) {
	if o.LocalUser == "" || os.Geteuid() != 0 {
		return localUser{}, nil
	}
	u, err := user.Lookup(o.LocalUser)
	if err != nil {
		return localUser{}, fmt.Errorf("ssh.local_user: %w: name a user of this machine, or remove the key", err)
	}
	uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
	gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
	return localUser{u.Username, u.HomeDir, uint32(uid), uint32(gid)}, cmp.Or(uidErr, gidErr)
}

func (u localUser) login() string { return cmp.Or(u.name, currentUser()) }

func (u localUser) id() int { return cmp.Or(int(u.uid), os.Getuid()) }

func (u localUser) homeDir() string { return cmp.Or(u.dir, homeDir()) }

// home returns the path of a file in the user's .ssh directory.
func (u localUser) home(name string) string { return filepath.Join(u.homeDir(), ".ssh", name) }

// prepare makes a command run as the user, in a session of its own. So the commands in a user's SSH configuration get
// neither the rights nor the variables of root.
func (u localUser) prepare(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if u.name == "" {
		return
	}
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: u.uid, Gid: u.gid}
	cmd.Dir = "/"
	cmd.Env = []string{"HOME=" + u.dir, "USER=" + u.name, "SHELL=/bin/sh", "PATH=" + os.Getenv("PATH"),
		"SSH_AUTH_SOCK=" + os.Getenv("SSH_AUTH_SOCK")}
}

// homeDir returns the home directory of the user of this process. The environment of a service may not name it.
func homeDir() string {
	if dir, err := os.UserHomeDir(); err == nil {
		return dir
	}
	if u, err := user.Current(); err == nil && u.HomeDir != "" {
		return u.HomeDir
	}
	return "/nonexistent"
}

// currentUser returns the name of the user who runs this process.
func currentUser() string {
	if u, err := user.Current(); err == nil {
		return u.Username
	}
	return os.Getenv("USER")
}
