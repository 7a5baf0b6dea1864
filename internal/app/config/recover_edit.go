package config

import (
	"bytes"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/text/released"
)

// This file has what a rebuild reads and changes in the text of a recovered configuration.

// IsRecovered reports whether a text is a result of [FromManifest].
func IsRecovered(file []byte) bool { return bytes.HasPrefix(file, []byte(released.RecoveredMark)) }

// IsUntrusted reports whether neither a signature nor a person has confirmed a result of [FromManifest].
func IsUntrusted(file []byte) bool {
	return IsRecovered(file) && bytes.Contains(file, []byte(untrusted))
}

// MarkConfirmed returns a result of [FromManifest] with the head for a file that a person has read.
func MarkConfirmed(file []byte) []byte {
	return bytes.Replace(file, []byte(untrusted), []byte("A person has confirmed it."), 1)
}

// Has reports whether the text has a key of the cluster, so that its value is no default.
func (e *Edit) Has(key string) bool {
	var doc yaml.Node
	if yaml.Unmarshal(e.text, &doc) != nil || len(doc.Content) == 0 {
		return false
	}
	return child(child(child(doc.Content[0], "clusters"), e.cluster), key) != nil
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
