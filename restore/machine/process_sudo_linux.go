package machine

import (
	"os"
	"path/filepath"
)

// ReadSudoCall returns the arguments and the environment with which the sudo above this process was called, or nil.
// Its caller has chosen them, so they are only good for advice.
func ReadSudoCall() (argv, env []string) {
	const maxDepth = 8 // wrappers such as timeout or a shell
	pid := os.Getppid()
	for range maxDepth {
		argv := cmdline(pid)
		if len(argv) > 0 && filepath.Base(argv[0]) == "sudo" {
			return argv, readList(pid, "environ")
		}
		pid = parentOf(pid)
	}
	return nil, nil
}
