package cluster

import (
	"regexp"

	"github.com/requorum/requorum/internal/message"
)

// remoteDir matches a directory of another machine as scp, restic and mount write it: USER@HOST:DIR, sftp:…, ssh://…,
// or HOST:/DIR with an address or a domain.
var remoteDir = regexp.MustCompile(`^([^/:@]+@[^/]+:|(?i:sftp:|ssh://|scp://)|([\w-]+(\.[\w-]+)+|\[[^/]+\]):/([^/]|$))`)

// refuseRemoteDir returns an error if a value of --store names a directory of another machine. The error omits the
// value, because a URL can have a password.
func refuseRemoteDir(store string) error {
	if !remoteDir.MatchString(store) {
		return nil
	}
	return message.Usage("--store names a directory of another machine, but SFTP is not a kind of store: mount the " +
		"directory, with sshfs or NFS, and give its mount point. For a local directory of that name, begin with ./")
}
