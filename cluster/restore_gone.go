package cluster

import (
	"context"
	"slices"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// applyGone adds the flags for which --gone stands, and says what it gives up.
func (c *Cluster) applyGone(ctx context.Context, f *RestoreRequest) error {
	if err := c.CheckGone(ctx, f.Gone); err != nil {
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
		if len(c.Settings.Scopes()) > 0 {
			lost += " and the rows of PostgreSQL"
		}
		c.Note("warning: --gone gives up %s that only %s had", lost, message.JoinOr(f.Gone))
	}
	return nil
}

// CheckGone returns an error if one of these members is unknown, or if [machines.CheckGone] refuses it.
func (c *Cluster) CheckGone(ctx context.Context, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	for _, name := range gone {
		if err := c.refuseUnknownMember("--gone "+name, name); err != nil {
			return err
		}
	}
	machines, err := c.machines()
	if err != nil {
		return err
	}
	return machines.CheckGone(ctx, gone)
}

// machines returns the members with their hosts, and the Patroni nodes. It opens no connection.
func (c *Cluster) machines() (machines, error) {
	members, err := c.MemberHosts()
	if err != nil {
		return machines{}, err
	}
	var scopes []patroniScope
	for _, a := range c.Settings.Agents {
		if a.Patroni != nil {
			scopes = append(scopes, patroniScope{Name: a.Name(), REST: setting.Texts(a.Patroni.REST)})
		}
	}
	return machines{Name: c.Settings.Name, Members: members, Scopes: scopes}, nil
}
