package local

import (
	"context"

	"github.com/requorum/requorum/restore/machine"
)

// isOwnedBy reports whether the user of a process owns the member's data dir or, if that is lost, may create it.
func (d *memberDirs) isOwnedBy(proc machine.Process) bool {
	return proc.Owns(d.data) || machine.FindKeeper(d.data).UID == proc.UID
}

// programAccount returns the account for the program that the member's service names. If the service runs as root, it
// may still change the user before it starts etcd.
func (d *memberDirs) programAccount(o machine.Launch) machine.Account {
	switch {
	case o.Owner != nil && o.Owner.UID != 0:
		return machine.Account{Owner: *o.Owner}
	case o.Owner == nil && d.member.ServiceProperties().MayHaveDynamicUser:
		return machine.Account{Owner: machine.Nobody}
	}
	return machine.FindKeeper(d.data)
}

// isUserOf reports whether a process belongs to the user of the member's etcd.
func (d *memberDirs) isUserOf(ctx context.Context, proc machine.Process) bool {
	if d.isOwnedBy(proc) {
		return true
	}
	user := d.service().forecast(ctx).Owner // who gets a data dir that is lost
	return user != nil && user.UID == proc.UID
}
