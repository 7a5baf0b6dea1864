package selinux

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Attribute is the extended attribute that contains the label of a file.
const Attribute = "security.selinux"

// CopyLabel gives all files in staged the SELinux label of live. If live does not exist, that is the label which the
// policy has for this path. If there is no label, the kernel's own choice stays.
func CopyLabel(staged, live string) error {
	label := make([]byte, 4096)
	n, err := unix.Lgetxattr(live, Attribute, label)
	if errors.Is(err, unix.ENOENT) {
		label = policyLabel(live)
		n, err = len(label), nil
	}
	if n <= 0 && err == nil || errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the SELinux label of %s: %w", live, err)
	}
	return filepath.WalkDir(staged, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if err := unix.Lsetxattr(path, Attribute, label[:n], 0); err != nil {
			return fmt.Errorf("give %s the SELinux label of %s: %w", path, live, err)
		}
		return nil
	})
}

// policyLabel returns the label that the SELinux policy has for a path, or nil without a label or a policy.
func policyLabel(path string) []byte {
	out, err := exec.Command("matchpathcon", "-n", "-m", "dir", path).Output()
	label := bytes.TrimSpace(out)
	if err != nil || len(label) == 0 || bytes.HasPrefix(label, []byte("<<none>>")) {
		return nil
	}
	return append(label, 0) // as setfilecon writes it
}
