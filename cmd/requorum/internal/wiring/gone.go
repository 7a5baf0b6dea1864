package wiring

import (
	"context"
	"slices"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/repair"
)

// ApplyGone adds the flags for which --gone stands, and says what it gives up.
func (t *Target) ApplyGone(ctx context.Context, f *RestoreFlags) error {
	if err := t.CheckGone(ctx, f.Gone); err != nil {
		return err
	}
	for _, name := range f.Gone {
		if !slices.Contains(f.Without, name) {
			f.Without = append(f.Without, name)
		}
		if !slices.Contains(f.Fenced, name) {
			f.Fenced = append(f.Fenced, name)
		}
	}
	if len(f.Gone) > 0 {
		lost := "the writes to etcd"
		if len(t.Cluster.Scopes()) > 0 {
			lost += " and the rows of PostgreSQL"
		}
		t.PrintNote("warning: --gone gives up %s that only %s had", lost, cli.JoinOr(f.Gone))
	}
	return nil
}

// CheckGone returns an error if one of these members is unknown, or if [repair.Cluster.CheckGone] refuses it.
func (t *Target) CheckGone(ctx context.Context, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	for _, name := range gone {
		if err := t.RefuseUnknownMember("--gone "+name, name); err != nil {
			return err
		}
	}
	machines, err := t.machines()
	if err != nil {
		return err
	}
	return machines.CheckGone(ctx, gone)
}

// machines returns the members with their hosts, and the Patroni nodes. It opens no connection.
func (t *Target) machines() (repair.Cluster, error) {
	members, err := t.MemberHosts()
	if err != nil {
		return repair.Cluster{}, err
	}
	var scopes []repair.Scope
	for _, a := range t.Cluster.Agents {
		if a.Patroni != nil {
			scopes = append(scopes, repair.Scope{Name: a.Name(), REST: setting.Texts(a.Patroni.REST)})
		}
	}
	return repair.Cluster{Name: t.Cluster.Name, Members: members, Scopes: scopes}, nil
}
