package repair

import (
	"context"
	"errors"
	"path"
	"slices"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/setup"
)

// This file keeps a repair by flags from taking the etcd of this machine for the cluster in the store.

// refuseBesideConfiguration returns an error if flags name no endpoints, and a configuration on this machine keeps the
// repair from recovering that of the backups.
func (r *Run) refuseBesideConfiguration(ctx context.Context) error {
	lacksEndpoints := len(r.Cluster.Settings.Endpoints) == 0 // the configuration has a cluster of this name
	file, err := config.Find("")
	namesEndpoints := !lacksEndpoints && !r.Cluster.HasDefaultEndpoint
	if err != nil || !r.Cluster.IsByFlags() || namesEndpoints {
		return nil
	}

	cfg := config.Readable(r.Session.CommandLine.ConfigFile())
	if len(cfg.Clusters) == 0 && !lacksEndpoints { // a user without root cannot read that of the package
		return nil
	}

	for _, cl := range cfg.Sorted() {
		if slices.Contains(setup.FindPaths(cfg, cl, r.Source.Stores), r.Cluster.Settings.Path) {
			return message.Usage("this machine has a configuration of %s: leave --store out, or add --endpoints", cl.Name)
		}
	}

	if !lacksEndpoints && !r.hasStoredConfig(ctx) {
		return nil
	}
	return r.refuseLocalEtcd(ctx, "no cluster in "+file+" has these backups of "+r.Cluster.Settings.Name)
}

// refuseUnrelated returns an error if the last check has found another cluster at the default endpoint.
func (r *Run) refuseUnrelated(ctx context.Context) error {
	if !r.Cluster.HasDefaultEndpoint || !r.Checked.IsUnrelated {
		return nil
	}
	name := r.Cluster.Settings.Name
	return r.refuseLocalEtcd(ctx, "the etcd on this machine shares no member and no address with "+name)
}

// refuseLocalEtcd returns the error with the ways to the cluster that the backups belong to.
func (r *Run) refuseLocalEtcd(ctx context.Context, reason string) error {
	var choices []message.Choice
	if r.hasKey() && r.hasStoredConfig(ctx) {
		own := message.Flag{Name: "--config", Value: "requorum-" + path.Base(r.Cluster.Settings.Name) + ".yaml"}
		choices = append(choices, message.Repeat(own).Noting("recovers its configuration into that file"))
	}

	endpoints := message.Flag{Name: "--endpoints", Value: "URL"}
	choices = append(choices, message.Repeat(endpoints).Noting("sees no disks"))
	return &message.Error{Offer: message.Of(choices...),
		Err: message.Usage("%s, so it is unknown where that cluster runs", reason)}
}

// hasStoredConfig reports whether the backups have a configuration, or need another key to show that.
func (r *Run) hasStoredConfig(ctx context.Context) bool {
	repo, err := r.Cluster.Repository(ctx)
	if err == nil {
		_, err = setup.NewestConfigured(ctx, repo, func(error) {}) // the recovery warns of damaged manifests
	}
	_, needsOtherKey := errors.AsType[agents.Refusal](err)
	return err == nil || needsOtherKey
}
