package cluster

import (
	"fmt"
	"os"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
)

// Hostname returns the name of this machine, or "unknown".
func Hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "unknown"
	}
	return name
}

// Username returns the name of the current user, or else the uid.
func Username() string {
	u, err := process.CurrentUser()
	if err != nil { // a container's user needs no name
		return fmt.Sprintf("uid %d", os.Getuid())
	}
	return u.Name
}

// DescribeUser returns who runs the command, for records and reports: the current user, and the caller of sudo.
func DescribeUser() string {
	name := Username()
	if caller := os.Getenv("SUDO_USER"); caller != "" && caller != name {
		return fmt.Sprintf("%s (sudo by %s)", name, message.SafeLine(caller))
	}
	return name
}
