package setup

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/setup"
)

func lacksMembers(cl *config.Cluster) bool {
	return len(cl.Members) == 0 && cl.StatefulSet == nil && cl.Distribution == ""
}

// initAgain does what an earlier init has left: it completes the members, and starts the service. Keys and settings
// stay.
func initAgain(ctx context.Context, env *wiring.Env, name string, f initFlags) error {
	if err := f.CompleteURLs(); err != nil {
		return err
	}
	t, err := env.Target(name)
	if err != nil {
		return err
	}
	cl := t.Settings
	if flag := f.findContradiction(t.Config, cl); flag != "" {
		return message.Usage("%s exists and is not overwritten, and %s asks for something else: edit the file, or leave the "+
			"flag out", env.ConfigFile, flag)
	}
	if len(f.Endpoints) > 0 {
		given, configured := askMembers(ctx, t, f.Endpoints), askMembers(ctx, t, nil)
		if given != nil && configured != nil && !reflect.DeepEqual(given, configured) {
			return message.Usage("--endpoints lead to another cluster than %s: to add it, give it a name, as in init NAME",
				cl.Name)
		}
	}
	if f.cron && cl.Capture > 0 {
		if err := switchToCron(ctx, t); err != nil {
			return err
		}
	}

	narrate(env, "continuing with %s", env.ConfigFile)
	caller := process.SudoUser()
	isAdopted, err := setup.AdoptLogin(ctx, t.Config, caller, env.TimerSSHOptions)
	if err != nil {
		return err
	}
	if isAdopted {
		env.PrintNote("the recovered SSH login does not work on this machine, so ssh.local_user is now %s", caller)
	}

	result := initialized{File: env.ConfigFile, Cluster: cl.Name, Restore: t.Restorable(), Changed: isAdopted,
		Distribution: cl.Distribution}
	if len(cl.Signers) > 0 {
		result.Signer = string(cl.Signers[0])
	}
	if !lacksMembers(cl) {
		return firstBackup(ctx, env, result, f)
	}
	return initWithoutMembers(ctx, t, result, f)
}

// initWithoutMembers inspects the configured cluster, also if it does not serve. It writes the members if it has seen
// them all.
func initWithoutMembers(ctx context.Context, t *wiring.Target, result initialized, f initFlags) error {
	env, name := t.Env, t.Settings.Name
	d, err := draftMembers(ctx, t, f)
	if err != nil {
		return err
	}
	if d.Distribution() != "" {
		return message.Usage("%s restores this etcd itself, so it gets no members: add `distribution: %[1]s` to cluster %s in %s",
			d.Distribution(), name, env.ConfigFile)
	}

	// Another program may keep a file that init has not written, and would undo the change at each run.
	isOwn := setup.IsFromInit(env.ConfigFile)
	mayEdit := isOwn || d.IsDead() || cli.IsTerminal(env.In)
	if d.Complete() && mayEdit {
		how := "set endpoints in " + env.ConfigFile + " to"
		if err := refusePlainPassword(d, setting.Texts(t.Settings.Endpoints), how); err != nil {
			return err
		}
		if err := addMembers(ctx, t, d); err != nil {
			return err
		}
		result.Restore, result.Changed = true, true
	}

	switch {
	case !result.Restore && d.IsDead():
		fmt.Fprint(env.Err, d.MembersText())
		return fmt.Errorf("%s is not changed: repair what the warnings name and repeat this, or complete these lines and "+
			"add them to cluster %s", env.ConfigFile, name)

	case !result.Restore && !isOwn:
		env.PrintNote("warning: %s is not changed. A restore by one command needs these lines in cluster %s:",
			env.ConfigFile, name)
		fmt.Fprint(env.Err, d.MembersText())
		return firstBackup(ctx, env, result, f)

	case !d.IsDead():
		return firstBackup(ctx, env, result, f)

	case env.JSON():
		return env.PrintResult(result, nil)
	}
	fmt.Fprintf(env.Out, "%s has its members now. Next: %srepair %[1]s\n", name, env.CommandPrefix())
	return nil
}

// draftMembers finds out how the members of a configured cluster run.
func draftMembers(ctx context.Context, t *wiring.Target, f initFlags) (setup.Draft, error) {
	cl := t.Settings
	reach := config.Flags{Cluster: cl.Name, Endpoints: setting.Texts(cl.Endpoints), Username: cl.Username,
		Password: cl.Password.Reveal(), PasswordFile: string(cl.PasswordFile)}
	if cl.TLS != nil {
		reach.TLS = *cl.TLS
	}

	found, err := setup.Inspect(ctx, t.Env.Session, reach,
		setup.Search{DataDir: f.dataDir, InOutage: true, SSHUser: f.sshUser, Configured: t.Config})
	if err != nil {
		return setup.Draft{}, err
	}
	t.PrintNote("%s", found)
	return found.Draft(reach, cluster.Hostname()), nil
}

// addMembers writes the members of a complete draft into the configuration.
func addMembers(ctx context.Context, t *wiring.Target, d setup.Draft) error {
	old, err := disk.ReadFile(t.Config.File)
	if err != nil {
		return err
	}
	text, err := d.AddMembers(old)
	if err == nil {
		text, err = d.AddControlPlane(text, t.Settings)
	}
	if err != nil {
		return fmt.Errorf("edit %s: %w", t.Config.File, err)
	}
	return saveConfig(ctx, t, old, text)
}

// findContradiction returns a flag that asks for something else than the configuration has, or "".
func (f *initFlags) findContradiction(cfg *config.Config, cl *config.Cluster) string {
	isOtherStore := func(url string) bool { return setup.FindStore(cfg, cl.Stores, url) == "" }
	isOtherRecipient := func(r string) bool { return !slices.Contains(cl.Recipients, config.Recipient(r)) }
	tls := config.TLS{}
	if cl.TLS != nil {
		tls = *cl.TLS
	}
	switch {
	case slices.ContainsFunc(f.Stores, isOtherStore):
		return "--store"
	case f.Path != "" && f.Path != cl.Path:
		return "--path"
	case f.encrypt && len(cl.Recipients) == 0:
		return "--encrypt"
	case f.Unencrypted && len(cl.Recipients) > 0:
		return "--unencrypted"
	case slices.ContainsFunc(f.Recipients, isOtherRecipient):
		return "--recipient"
	case f.CA != "" && !disk.IsSameFile(f.CA, string(tls.CA)):
		return "--ca"
	case f.Cert != "" && !disk.IsSameFile(f.Cert, string(tls.Cert)):
		return "--cert"
	case f.Username != "" && f.Username != cl.Username:
		return "--username"
	}
	return ""
}

// askMembers returns the members of the cluster at some endpoints or, if they are nil, at the configured ones. Without
// a response, it returns nil.
func askMembers(ctx context.Context, t *wiring.Target, endpoints []string) []etcd.Member {
	client, err := t.Choosing(endpoints).DialTo(endpoints)
	if err != nil {
		return nil
	}
	defer client.Close()
	_, members, _ := client.CurrentMembers(ctx)
	return members
}
