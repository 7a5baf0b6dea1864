package child

import "syscall"

// dieWithParent returns attributes that make the kernel kill the child when its parent ends.
func dieWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
