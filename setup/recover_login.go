package setup

import (
	"context"
	"os"
	"slices"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/restore/ssh"
)

// adoptLogin writes the SSH login of the user who has called sudo into a recovered configuration, if the members refuse
// the recovered login and accept the caller's. The daily check has no caller, so it would otherwise look for keys in
// the home of whoever set up the lost machine. options returns the settings of that check. adoptLogin reports whether
// the file has changed.
func adoptLogin(ctx context.Context, cfg *config.Config, caller string,
	options func(*config.Config) ssh.Options) (hasChanged bool, _ error) {
	if caller == "" || caller == cfg.SSH.LocalUser || len(cfg.Clusters) != 1 { // further clusters share ssh.local_user
		return false, nil
	}
	old, err := disk.ReadFile(cfg.File)
	if err != nil || !config.IsRecovered(old) {
		return false, err
	}
	if isAccepted, isRefused := tryConfiguredLogin(ctx, cfg, options); isAccepted || !isRefused {
		return false, nil
	}

	// The users in the hosts come first, because all administrators may share these accounts.
	edit := config.NewEdit(old, cfg.Sorted()[0].Name)
	for _, change := range []func(){func() { edit.SetLocalUser(caller) }, edit.DropSSHUsers} {
		change()
		text, err := edit.Text()
		if err != nil {
			return false, nil // the daily check reports the login that does not work
		}
		changed, err := config.ParseTolerant(cfg.File, text, os.LookupEnv)
		if err != nil {
			return false, err
		}
		if isAccepted, _ := tryConfiguredLogin(ctx, changed, options); isAccepted {
			return true, ReplaceFile(cfg.File, text)
		}
	}
	return false, nil
}

// tryConfiguredLogin is [tryLogins] for the other machines of the only cluster. Settings that cannot be evaluated count
// as a refusal.
func tryConfiguredLogin(ctx context.Context, cfg *config.Config,
	options func(*config.Config) ssh.Options) (isAccepted, isRefused bool) {
	cl := cfg.Sorted()[0]
	if cl.StatefulSet != nil {
		return false, false
	}
	remote, err := ssh.New(options(cfg))
	if err != nil {
		return false, true
	}
	defer remote.Close()

	var hosts []*ssh.Host
	for _, m := range slices.Concat(cl.Members, cl.ControlPlaneMachines()) {
		if m.Host.Local() {
			continue
		}
		host, err := remote.Host(string(m.Host))
		if err != nil {
			return false, true
		}
		hosts = append(hosts, host)
	}
	return tryLogins(ctx, hosts)
}
