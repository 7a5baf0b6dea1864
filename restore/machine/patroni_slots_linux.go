package machine

import (
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// createdAt returns when an entry of dir was created, or the zero time if its file system does not record that.
func createdAt(dir *os.File, name string) time.Time {
	var stat unix.Statx_t
	err := unix.Statx(int(dir.Fd()), name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &stat)
	if err != nil || stat.Mask&unix.STATX_BTIME == 0 {
		return time.Time{}
	}
	return time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)).UTC()
}
