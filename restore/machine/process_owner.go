package machine

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"github.com/requorum/requorum/internal/message"
)

// Owner is a user and a group, by number.
type Owner struct{ UID, GID int }

// ChownCommand returns the command that gives directories to the owner.
func (o *Owner) ChownCommand(dirs ...string) string {
	return message.QuoteCommand(append([]string{"chown", "-R", fmt.Sprintf("%d:%d", o.UID, o.GID)}, dirs...)...)
}

// LacksAccess reports whether a directory or a file exists and the owner may not write in it. The owner can be nil.
func (o *Owner) LacksAccess(path string) bool {
	if o == nil || o.UID == 0 {
		return false
	}
	info, err := os.Stat(path)
	if err != nil {
		return false
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	mode := info.Mode().Perm()
	return ok && int(st.Uid) != o.UID && (int(st.Gid) != o.GID || mode&0o020 == 0) && mode&0o002 == 0
}

// Nobody is the user and the group without rights.
var Nobody = Owner{65534, 65534}

// OwnerOfFile returns the owner of a file, or [Nobody] if that is unknown.
func OwnerOfFile(info fs.FileInfo) Owner {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return Owner{int(st.Uid), int(st.Gid)}
	}
	return Nobody
}
