package setup

import (
	"net"
	"regexp"
	"strings"

	"github.com/requorum/requorum/internal/network"
)

// This file puts the addresses and names of successors into the shell commands of members. Paths stay as they are,
// also if they contain the name of a machine.

var (
	// hostAndPort matches a host before its port, at the start of a URL, a word or a value. Group 2 is the host.
	hostAndPort = regexp.MustCompile(`(//|[\s=,'"])(\[[0-9A-Fa-f:.]+\]|[\w.-]+):\d`)
	// nameSetting matches etcd's own name. Group 2 is the name.
	nameSetting = regexp.MustCompile(`((?:\s--?name[= ]\s*|\bETCD_NAME=)['"]?)([^\s'";&|)]+)`)
	// initialMember matches a member of initial-cluster, whose name is group 2.
	initialMember = regexp.MustCompile(`([\s=,'"])([^\s=,'"]+)=https?://`)
)

// moveInCommand returns a command with the new addresses of its hosts. Loopback is the same on every machine.
func moveInCommand(command string, moved map[string]string) string {
	return replaceSecondGroup(hostAndPort, command, func(written string) string {
		host := strings.Trim(written, "[]")
		if moved[host] == "" || network.IsLoopbackHost(host) {
			return ""
		}
		return strings.TrimSuffix(net.JoinHostPort(moved[host], ""), ":")
	})
}

// renameInCommand returns a command with the new names of members.
func renameInCommand(command string, renamed map[string]string) string {
	rename := func(old string) string {
		if !hostName.MatchString(renamed[old]) { // it can come from another machine, and a shell must read it as one word
			return ""
		}
		return renamed[old]
	}
	return replaceSecondGroup(initialMember, replaceSecondGroup(nameSetting, command, rename), rename)
}

// replaceSecondGroup replaces that group in each match, unless replacement returns "".
func replaceSecondGroup(pattern *regexp.Regexp, text string, replacement func(string) string) string {
	return pattern.ReplaceAllStringFunc(text, func(match string) string {
		groups := pattern.FindStringSubmatch(match)
		before, old := groups[1], groups[2]
		if now := replacement(old); now != "" {
			return before + now + strings.TrimPrefix(match, before+old)
		}
		return match
	})
}
