package config

import (
	"bytes"
	"cmp"
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// This file has what a rebuild reads and changes in the text of a recovered configuration.

// IsRecovered reports whether a text is a result of [FromManifest].
func IsRecovered(file []byte) bool { return bytes.HasPrefix(file, []byte(message.RecoveredMark)) }

// IsUntrusted reports whether neither a signature nor the operator has confirmed a result of [FromManifest].
func IsUntrusted(file []byte) bool {
	return IsRecovered(file) && bytes.Contains(file, []byte(untrusted))
}

// MarkConfirmed returns a result of [FromManifest] with the head for a file that the operator has read.
func MarkConfirmed(file []byte) []byte {
	return bytes.Replace(file, []byte(untrusted), []byte("A person has confirmed it."), 1)
}

// Has reports whether the text has a key of the cluster, so that its value is no default.
func (e *Edit) Has(key string) bool { return e.find(key) != nil }

// find returns the value of a key of the cluster, or nil.
func (e *Edit) find(key string) *yaml.Node {
	var doc yaml.Node
	if yaml.Unmarshal(e.text, &doc) != nil || len(doc.Content) == 0 {
		return nil
	}
	return child(child(child(doc.Content[0], "clusters"), e.cluster), key)
}

// RenameMembers gives the members these names, in their order.
func (e *Edit) RenameMembers(names []string) {
	e.change("members", func(n *yaml.Node) {
		for i, member := range n.Content {
			if name := entry(member, "name"); name.Value != names[i] {
				replace(name, text(names[i]))
			}
		}
	})
}

// RewriteCommands changes the commands that start, stop and find the members. rewrite gets them as they are written, so
// that their variables stay.
func (e *Edit) RewriteCommands(rewrite func(written string) string) {
	e.change("members", func(n *yaml.Node) {
		for _, member := range n.Content {
			for _, key := range []string{"start", "stop", "status"} {
				if command := child(child(member, "service"), key); command != nil {
					command.Value = rewrite(command.Value)
				}
			}
		}
	})
}

// StartCommands returns the start commands of the members that have one, as they are written.
func (e *Edit) StartCommands() (commands []string) {
	members := e.find("members")
	if members == nil {
		return nil
	}

	for _, member := range members.Content {
		if start := child(child(member, "service"), "start"); start != nil {
			commands = append(commands, start.Value)
		}
	}
	return commands
}

// SetLocalUser sets ssh.local_user.
func (e *Edit) SetLocalUser(name string) {
	var doc yaml.Node
	if e.err = cmp.Or(e.err, yaml.Unmarshal(e.text, &doc)); e.err != nil {
		return
	}
	section := child(doc.Content[0], "ssh")
	if child(section, "local_user") == nil {
		e.Append("ssh", "  local_user: "+setting.Scalar(name)+"\n")
		return
	}

	e.text = splice(e.text, section, "local_user", func(n *yaml.Node) { replace(n, text(name)) })
	if e.text == nil {
		e.err = errors.New("ssh.local_user has no line of its own")
	}
}

// DropSSHUsers removes the users from the hosts of the members and of the control plane, so that the SSH configuration
// of the local user chooses them.
func (e *Edit) DropSSHUsers() {
	drop := func(n *yaml.Node) {
		if _, machine, hasUser := strings.Cut(n.Value, "@"); hasUser && strings.HasPrefix(n.Value, "ssh://") {
			n.Value = "ssh://" + machine
		}
	}
	for _, key := range []string{"members", "control_plane"} {
		if e.Has(key) {
			e.change(key, func(n *yaml.Node) { visit(n, drop) })
		}
	}
}
