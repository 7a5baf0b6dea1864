package setup

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/setting"
)

// LacksMembers reports whether a restore of a cluster needs members that the configuration does not have.
func LacksMembers(cl *config.Cluster) bool {
	return len(cl.Members) == 0 && cl.StatefulSet == nil && cl.Distribution == ""
}

// resume completes the configuration of an earlier init. Keys and settings stay.
func (r *initRun) resume(ctx context.Context) error {
	c, err := r.open()
	if err != nil {
		return err
	}
	cl := c.Settings
	r.Name = cl.Name
	if flag := r.findContradiction(c.Config, cl); flag != "" {
		return message.Usage("%s exists and is not overwritten, and %s asks for something else: edit the file, or leave "+
			"the flag out", r.File, flag)
	}
	if err := r.refuseOtherEndpoints(ctx, c); err != nil {
		return err
	}
	if unused := r.findUnusedFlags(c.Config, cl); len(unused) > 0 {
		r.narrate("not used, because %s exists and keeps its settings: %s", r.File, strings.Join(unused, ", "))
	}
	if r.Cron && cl.Capture > 0 {
		if err := r.switchToCron(ctx, c); err != nil {
			return err
		}
	}

	r.narrate("continuing with %s", r.File)
	caller := process.SudoUser()
	isAdopted, err := adoptLogin(ctx, c.Config, caller, r.session.TimerSSHOptions)
	if err != nil {
		return err
	}
	if isAdopted {
		r.note("the recovered SSH login does not work on this machine, so ssh.local_user is now %s", caller)
	}

	r.result = InitResult{Cluster: cl.Name, HasMembers: c.Restorable(), HasChanged: isAdopted,
		Distribution: cl.Distribution}
	if len(cl.Signers) > 0 {
		r.result.Signer = cl.Signers[0]
	}
	if LacksMembers(cl) {
		return r.completeMembers(ctx, c)
	}
	return nil
}

// switchToCron ends the capture in a configuration that was written for serve, if the operator agrees. With the
// capture, check would report the writes that are not saved.
func (r *initRun) switchToCron(ctx context.Context, c *cluster.Cluster) error {
	hasService := ServiceFor(c.Config.File) != nil // serve would continue beside cron
	if hasService || !r.IsInteractive {
		return message.Usage(`the configuration captures the writes between backups, which cron cannot do. To switch to `+
			`cron, stop "requorum serve", set "capture: 0s" in %s, and repeat this command`, r.File)
	}

	agrees, err := r.ask.Confirm(ctx, SwitchToCron)
	if err != nil {
		return err
	}
	if !agrees {
		return message.Usage("nothing was changed. To take backups without cron, run: %sserve",
			config.CommandPrefix(r.File))
	}

	return editConfig(ctx, c, func(e *config.Edit) { e.SetText("capture", "0s") })
}

// completeMembers inspects the configured cluster, also if it does not serve. It writes the members if it has seen
// them all.
func (r *initRun) completeMembers(ctx context.Context, c *cluster.Cluster) error {
	d, err := r.draftMembers(ctx, c)
	if err != nil {
		return err
	}
	if d.Distribution() != "" {
		return message.Usage("%s restores this etcd itself, so it gets no members: add `distribution: %[1]s` to cluster "+
			"%s in %s", d.Distribution(), r.Name, r.File)
	}

	// Another program may keep a file that init has not written, and would undo the change at each run.
	isOwn := isFromInit(r.File)
	mayEdit := isOwn || d.IsDead() || r.IsInteractive
	switch {
	case d.Complete() && mayEdit:
		if err := d.refusePlainPassword(setting.Texts(c.Settings.Endpoints), "set endpoints in "+r.File+" to"); err != nil {
			return err
		}
		if err := saveMembers(ctx, c, d); err != nil {
			return err
		}
		r.result.HasMembers, r.result.HasChanged, r.result.IsDown = true, true, d.IsDead()

	case d.IsDead():
		r.display.ShowMembers(d.MembersText())
		return fmt.Errorf("%s is not changed: repair what the warnings name and repeat this, or complete these lines and "+
			"add them to cluster %s", r.File, r.Name)

	case !isOwn:
		r.note("warning: %s is not changed. A restore by one command needs these lines in cluster %s:", r.File, r.Name)
		r.display.ShowMembers(d.MembersText())
	}
	return nil
}

// draftMembers finds out how the members of a configured cluster run.
func (r *initRun) draftMembers(ctx context.Context, c *cluster.Cluster) (Draft, error) {
	cl := c.Settings
	reach := config.Flags{Cluster: cl.Name, Endpoints: setting.Texts(cl.Endpoints), Username: cl.Username,
		Password: cl.Password.Reveal(), PasswordFile: string(cl.PasswordFile)}
	if cl.TLS != nil {
		reach.TLS = *cl.TLS
	}

	found, err := Inspect(ctx, r.session, reach,
		Search{DataDir: r.DataDir, InOutage: true, SSHUser: r.SSHUser, Configured: c.Config})
	if err != nil {
		return Draft{}, err
	}
	r.note("%s", found)
	return found.Draft(reach, cluster.Hostname()), nil
}

// saveMembers writes the members of a complete draft into the configuration.
func saveMembers(ctx context.Context, c *cluster.Cluster, d Draft) error {
	old, err := disk.ReadFile(c.Config.File)
	if err != nil {
		return err
	}
	text, err := d.AddMembers(old)
	if err == nil {
		text, err = d.AddControlPlane(text, c.Settings)
	}
	if err != nil {
		return fmt.Errorf("edit %s: %w", c.Config.File, err)
	}
	return saveConfig(ctx, c, old, text)
}

// findContradiction returns a flag that asks for something else than the configuration has, or "".
func (r *InitRequest) findContradiction(cfg *config.Config, cl *config.Cluster) string {
	isOtherStore := func(url string) bool { return findStore(cfg, cl.Stores, url) == "" }
	isOtherRecipient := func(key string) bool { return !slices.Contains(cl.Recipients, config.Recipient(key)) }
	tls := config.TLS{}
	if cl.TLS != nil {
		tls = *cl.TLS
	}
	switch {
	case slices.ContainsFunc(r.Stores, isOtherStore):
		return "--store"
	case r.Path != "" && r.Path != cl.Path:
		return "--path"
	case r.Encrypt && len(cl.Recipients) == 0:
		return "--encrypt"
	case r.Unencrypted && len(cl.Recipients) > 0:
		return "--unencrypted"
	case slices.ContainsFunc(r.Recipients, isOtherRecipient):
		return "--recipient"
	case r.CA != "" && !disk.IsSameFile(r.CA, string(tls.CA)):
		return "--ca"
	case r.Cert != "" && !disk.IsSameFile(r.Cert, string(tls.Cert)):
		return "--cert"
	case r.Username != "" && r.Username != cl.Username:
		return "--username"
	}
	return ""
}

// refuseOtherEndpoints returns an error if --endpoints lead to another cluster, or work where the configured ones fail.
func (r *initRun) refuseOtherEndpoints(ctx context.Context, c *cluster.Cluster) error {
	if len(r.Endpoints) == 0 {
		return nil
	}
	given, configured := askMembers(ctx, c, r.Endpoints), askMembers(ctx, c, nil)
	switch {
	case given == nil:
	case configured == nil && r.hasOtherEndpoints(c.Settings):
		return message.Usage("etcd answers at --endpoints, but not at the endpoints in %s, which is not overwritten: set "+
			"`endpoints: %s` in cluster %s there, and correct client_url of its members", r.File, inlineList(r.Endpoints),
			r.Name)
	case configured != nil && !reflect.DeepEqual(given, configured):
		return message.Usage("--endpoints lead to another cluster than %s: to add it, give it a name, as in init NAME",
			r.Name)
	}
	return nil
}

func (r *InitRequest) hasOtherEndpoints(cl *config.Cluster) bool {
	return slices.ContainsFunc(r.Endpoints, func(e string) bool { return !slices.Contains(cl.Endpoints, config.URL(e)) })
}

// findUnusedFlags returns the flags that differ from the configuration, and are no contradiction: it works without
// them, or its check fails.
func (r *InitRequest) findUnusedFlags(cfg *config.Config, cl *config.Cluster) (flags []string) {
	tls := cmp.Or(cl.TLS, &config.TLS{})
	isOtherFile := func(given, configured string) bool {
		return given != "" && absolute(given) != configured && !disk.IsSameFile(given, configured)
	}
	hasDataDir := func(m config.Member) bool { return !isOtherFile(r.DataDir, string(m.DataDir)) }
	hasUser := func(m config.Member) bool { return strings.HasPrefix(string(m.Host), "ssh://"+r.SSHUser+"@") }

	for flag, isUnused := range map[string]bool{
		"--endpoints":         r.hasOtherEndpoints(cl),
		"--key":               isOtherFile(r.Key, string(tls.Key)),
		"--server-name":       r.ServerName != "" && r.ServerName != tls.ServerName,
		"--password":          r.Password != "",
		"--password-file":     isOtherFile(r.PasswordFile, string(cl.PasswordFile)),
		"--spool-dir":         isOtherFile(r.SpoolDir, string(cfg.SpoolDir)),
		"--allow-tmpfs-spool": r.AllowTmpfsSpool && !cfg.AllowTmpfsSpool,
		"--statefulset":       r.StatefulSet != nil && (cl.StatefulSet == nil || cl.StatefulSet.Name != r.StatefulSet.Name),
		"--data-dir":          r.DataDir != "" && !LacksMembers(cl) && !slices.ContainsFunc(cl.Members, hasDataDir),
		"--ssh-user":          r.SSHUser != "" && !LacksMembers(cl) && !slices.ContainsFunc(cl.Members, hasUser),
	} {
		if isUnused {
			flags = append(flags, flag)
		}
	}
	slices.Sort(flags)
	return flags
}

// askMembers returns the members of the cluster at some endpoints or, if they are nil, at the configured ones. Without
// a response, it returns nil.
func askMembers(ctx context.Context, c *cluster.Cluster, endpoints []string) []etcd.Member {
	client, err := c.Choosing(endpoints).DialTo(endpoints)
	if err != nil {
		return nil
	}
	defer client.Close()
	_, members, _ := client.CurrentMembers(ctx)
	return members
}
