package main

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/app/setup"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/internal/text/setting"
)

// canContinueInit reports whether the configuration is from an earlier init that may have left something to do.
func canContinueInit(a *app, f initFlags) bool {
	isFromInit, lacksMembers := setup.IsFromInit(a.configFile)
	return isFromInit && (lacksMembers || f.cron || setup.ServiceFor(a.configFile) != nil)
}

// initAgain does what an earlier init has left: it completes the members, and starts the service. Keys and settings
// stay.
func initAgain(ctx context.Context, env *Env, name string, f initFlags) error {
	if err := f.completeURLs(); err != nil {
		return err
	}
	t, err := env.target(name)
	if err != nil {
		return err
	}
	cl := t.cluster
	if flag := f.findContradiction(t.cfg, cl); flag != "" {
		return usage("%s exists and is not overwritten, and %s asks for something else: edit the file, or leave the "+
			"flag out", env.configFile, flag)
	}
	env.printNote("continuing with %s", env.configFile)
	result := initialized{File: env.configFile, Cluster: cl.Name, Restore: t.restorable()}
	if len(cl.Signers) > 0 {
		result.Signer = string(cl.Signers[0])
	}
	if _, lacksMembers := setup.IsFromInit(env.configFile); lacksMembers && !result.Restore {
		reach := config.Flags{Cluster: cl.Name, Endpoints: setting.Texts(cl.Endpoints), Username: cl.Username,
			Password: cl.Password.Reveal(), PasswordFile: string(cl.PasswordFile)}
		if cl.TLS != nil {
			reach.TLS = *cl.TLS
		}
		found, err := env.inspectCluster(ctx, reach, setup.Search{DataDir: f.dataDir})
		if err != nil {
			return err
		}
		env.printNote("%s", found)
		if d := found.Draft(reach, hostname()); d.Complete() {
			if err := d.CompleteMembers(env.configFile); err != nil {
				return err
			}
			result.Restore = true
			env.printNote("wrote the members to %s", env.configFile)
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
	case slices.ContainsFunc(f.stores, isOtherStore):
		return "--store"
	case f.path != "" && f.path != cl.Path:
		return "--path"
	case f.encrypt && len(cl.Recipients) == 0:
		return "--encrypt"
	case f.unencrypted && len(cl.Recipients) > 0:
		return "--unencrypted"
	case slices.ContainsFunc(f.recipients, isOtherRecipient):
		return "--recipient"
	case f.crt != "" && !disk.IsSameFile(f.crt, string(tls.Cert)):
		return "--cert"
	case f.username != "" && f.username != cl.Username:
		return "--username"
	case f.cron && cl.Capture > 0:
		return "--cron, which has no capture,"
	}
	return ""
}
