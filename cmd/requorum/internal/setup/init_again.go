package setup

import (
	"context"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/setting"
)

// canContinueInit reports whether the configuration is from an earlier init that may have left something to do.
func canContinueInit(a *cli.App, f initFlags) bool {
	isFromInit, lacksMembers := setup.IsFromInit(a.ConfigFile)
	return isFromInit && (lacksMembers || f.cron || setup.ServiceFor(a.ConfigFile) != nil)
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
	cl := t.Cluster
	if flag := f.findContradiction(t.Config, cl); flag != "" {
		return cli.Usage("%s exists and is not overwritten, and %s asks for something else: edit the file, or leave the "+
			"flag out", env.ConfigFile, flag)
	}
	env.PrintNote("continuing with %s", env.ConfigFile)
	result := initialized{File: env.ConfigFile, Cluster: cl.Name, Restore: t.Restorable()}
	if len(cl.Signers) > 0 {
		result.Signer = string(cl.Signers[0])
	}
	if _, lacksMembers := setup.IsFromInit(env.ConfigFile); lacksMembers && !result.Restore {
		reach := config.Flags{Cluster: cl.Name, Endpoints: setting.Texts(cl.Endpoints), Username: cl.Username,
			Password: cl.Password.Reveal(), PasswordFile: string(cl.PasswordFile)}
		if cl.TLS != nil {
			reach.TLS = *cl.TLS
		}
		found, err := env.InspectCluster(ctx, reach, setup.Search{DataDir: f.dataDir})
		if err != nil {
			return err
		}
		env.PrintNote("%s", found)
		if d := found.Draft(reach, wiring.Hostname()); d.Complete() {
			if err := d.CompleteMembers(env.ConfigFile); err != nil {
				return err
			}
			result.Restore = true
			env.PrintNote("wrote the members to %s", env.ConfigFile)
		}
	}
	return firstBackup(ctx, env, result, f)
}

// findContradiction returns a flag that asks for something else than the configuration has, or "".
func (f *initFlags) findContradiction(cfg *config.Config, cl *config.Cluster) string {
	isOtherStore := func(url string) bool {
		given, err := config.ParseStoreURL(url)
		return err != nil || !slices.ContainsFunc(cl.Stores, func(name string) bool {
			configured := *cfg.Stores[name]
			if configured.S3 != nil && given.S3 != nil && given.S3.Endpoint == "" { // init has taken it from the shell
				given.S3.Endpoint = configured.S3.Endpoint
			}
			return configured.Same(given)
		})
	}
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
	case f.unencrypted && len(cl.Recipients) > 0:
		return "--unencrypted"
	case slices.ContainsFunc(f.Recipients, isOtherRecipient):
		return "--recipient"
	case f.Cert != "" && !disk.IsSameFile(f.Cert, string(tls.Cert)):
		return "--cert"
	case f.Username != "" && f.Username != cl.Username:
		return "--username"
	case f.cron && cl.Capture > 0:
		return "--cron, which has no capture,"
	}
	return ""
}
