package systemctl

import (
	"strconv"

	"github.com/requorum/requorum/internal/hosts/procs"
	"github.com/requorum/requorum/internal/sys/users"
)

// OwnerOf returns the owner that User= and Group= of a unit name, or nil if it is unknown. A number needs no entry.
func OwnerOf(user, group string) *procs.Owner {
	var owner procs.Owner
	if user != "" && user != "root" {
		found, err := users.Lookup(user)
		if err != nil && group != "" {
			found.UID, err = strconv.Atoi(user)
		}
		if err != nil {
			return nil
		}
		owner = procs.Owner{UID: found.UID, GID: found.GID}
	}
	if group == "" {
		return &owner
	}

	gid, err := users.LookupGroup(group)
	if err != nil {
		gid, err = strconv.Atoi(group)
	}
	if err != nil {
		return nil
	}
	return &procs.Owner{UID: owner.UID, GID: gid}
}
