package machine

import (
	"strconv"

	"github.com/requorum/requorum/internal/process"
)

// ownerOfUnit returns the owner that User= and Group= of a unit name, or nil if it is unknown. A number needs no entry.
func ownerOfUnit(user, group string) *Owner {
	var owner Owner
	if user != "" && user != "root" {
		found, err := process.LookupUser(user)
		if err != nil && group != "" {
			found.UID, err = strconv.Atoi(user)
		}
		if err != nil {
			return nil
		}
		owner = Owner{UID: found.UID, GID: found.GID}
	}
	if group == "" {
		return &owner
	}

	gid, err := process.LookupGroup(group)
	if err != nil {
		gid, err = strconv.Atoi(group)
	}
	if err != nil {
		return nil
	}
	return &Owner{UID: owner.UID, GID: gid}
}
