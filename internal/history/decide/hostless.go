package decide

import (
	"slices"

	"github.com/requorum/requorum/internal/text/advice"
)

var dataDirFlag = advice.Flag{Name: "--data-dir", Value: "DIR"}

// OfferDataDir returns a choice of restore as one that needs no way to the hosts.
func OfferDataDir(restore advice.Choice) advice.Choice {
	return restore.With(dataDirFlag).
		OnlyIf("the members' data is lost").
		After("stop etcd on every member, and move any old data dir aside (DIR must be empty)").
		Losing("any writes that requorum has not saved, even those in an old data dir")
}

// OfferInit returns the choice to give a configuration without members a way to the hosts.
func OfferInit(cluster string) advice.Choice {
	return advice.Run("init", cluster).Inheriting(advice.NoEndpoints).
		OnlyIf("a member still has its data").
		After("start no member yet; log in as root where that data is").
		Noting("writes the configuration that repair needs; if etcd has no systemd unit, add --data-dir DIR")
}

// OfferStore is [OfferDataDir] for a machine without a configuration.
func OfferStore() advice.Choice {
	choice := OfferDataDir(advice.RunGlobal("restore").With(advice.Flag{Name: "--store", Value: "URL"}))
	choice.If += ", and requorum has backups at URL"
	return choice
}

// WithoutHosts returns a choice that replaces a running cluster as one that needs no way to the hosts. It returns
// other choices as they are.
func WithoutHosts(c advice.Choice) advice.Choice {
	stopsEtcd := func(f advice.Flag) bool { return f.Name == "--replace-healthy" }
	if c.Command.Verb != string(Restore) || !slices.ContainsFunc(c.Command.Flags, stopsEtcd) {
		return c
	}

	c.Command.Flags = slices.DeleteFunc(slices.Clone(c.Command.Flags), stopsEtcd)
	return c.With(dataDirFlag).After("stop etcd on every member, and move its data dir, DIR, away")
}
