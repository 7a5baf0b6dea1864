package config

import (
	"bytes"
	"cmp"
	"errors"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/setting"
)

// An Edit changes keys of one cluster in the text of a configuration. Comments stay, and so does each value that does
// not change, with its ${VAR}. The lines of other keys stay as they are, unless they share a line or an anchor with a
// changed key.
type Edit struct {
	text    []byte
	cluster string
	err     error // the first one
}

// NewEdit begins to edit a cluster in a valid configuration.
func NewEdit(file []byte, cluster string) *Edit {
	return &Edit{text: setting.DecodeText(file), cluster: cluster}
}

// Text returns the configuration with all changes, or the first error.
func (e *Edit) Text() ([]byte, error) { return e.text, e.err }

// SetText sets a key to one text.
func (e *Edit) SetText(key, value string) {
	e.change(key, func(n *yaml.Node) { replace(n, text(value)) })
}

// SetInner sets a key in the mapping of another key to one text.
func (e *Edit) SetInner(outer, key, value string) {
	e.change(outer, func(n *yaml.Node) {
		if n.Kind != yaml.MappingNode {
			replace(n, &yaml.Node{Kind: yaml.MappingNode, Style: yaml.FlowStyle})
		}
		replace(entry(n, key), text(value))
	})
}

// SetList changes a list of texts. was is its value in the loaded configuration.
func (e *Edit) SetList(key string, was, now []string) {
	if !slices.Equal(was, now) {
		e.change(key, func(n *yaml.Node) { setItems(n, was, now) })
	}
}

// SetMembers changes the members. was is their value in the loaded configuration.
func (e *Edit) SetMembers(was, now []Member) {
	if slices.Equal(was, now) {
		return
	}
	e.change("members", func(n *yaml.Node) {
		var items []*yaml.Node
		for _, m := range now {
			item, before := mapping(), Member{Host: hostLocal}
			if i := slices.IndexFunc(was, func(w Member) bool { return w.Name == m.Name }); i >= 0 {
				item, before = n.Content[i], was[i]
			}
			setValues(item, before.Values(), m.Values())
			items = append(items, item)
		}
		n.Content = items
	})
}

// SetREST changes the REST URLs of the Patroni scope that is the agent with an index.
func (e *Edit) SetREST(agent int, was, now []string) {
	if !slices.Equal(was, now) {
		e.change("agents", func(n *yaml.Node) { setItems(entry(entry(n.Content[agent], "patroni"), "rest"), was, now) })
	}
}

// AddAgent adds an agent, which is given as YAML.
func (e *Edit) AddAgent(written string) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(written), &doc); err != nil {
		e.err = cmp.Or(e.err, err)
		return
	}
	e.change("agents", func(n *yaml.Node) {
		n.Kind, n.Content = yaml.SequenceNode, append(n.Content, doc.Content...)
	})
}

// SetWritten sets a key to its value in written, which is a mapping in YAML.
func (e *Edit) SetWritten(key, written string) {
	var doc yaml.Node
	if err := yaml.Unmarshal([]byte(written), &doc); err != nil {
		e.err = cmp.Or(e.err, err)
		return
	}
	e.change(key, func(n *yaml.Node) { replace(n, entry(doc.Content[0], key)) })
}

// A KeyValue is a value of a member. Its key is written as in messages, such as service.systemd.
type KeyValue struct{ Key, Value string }

// Values returns all values of a member, also the empty ones, in the order of the reference.
func (m Member) Values() []KeyValue {
	s := m.Service
	return []KeyValue{
		{"name", m.Name}, {"host", string(m.Host)}, {"local_on", m.LocalOn},
		{"peer_url", string(m.PeerURL)}, {"client_url", string(m.ClientURL)},
		{"data_dir", string(m.DataDir)}, {"wal_dir", string(m.WALDir)},
		{"service.systemd", s.Systemd}, {"service.static_pod", string(s.StaticPod)}, {"service.docker", s.Docker},
		{"service.start", s.Start}, {"service.stop", s.Stop}, {"service.status", s.Status},
		{"service.inhibit", s.Inhibit}, {"service.allow", s.Allow},
	}
}

// setValues writes the values that differ into the mapping of a member.
func setValues(member *yaml.Node, was, now []KeyValue) {
	for i, v := range now {
		if v == was[i] {
			continue
		}
		n, key := member, v.Key
		if outer, inner, isNested := strings.Cut(v.Key, "."); isNested {
			n, key = entry(member, outer), inner
			n.Kind = yaml.MappingNode
		}
		if v.Value == "" {
			removeEntry(n, key)
		} else {
			replace(entry(n, key), text(v.Value))
		}
	}
}

// setItems changes a list of texts, and keeps the nodes of the items that stay.
func setItems(n *yaml.Node, was, now []string) {
	items := textList(now)
	if n.Kind != yaml.SequenceNode || len(n.Content) != len(was) { // it is new, or has endpoints with commas
		items.Style = yaml.FlowStyle
		replace(n, items)
		return
	}
	for i, value := range now {
		if kept := slices.Index(was, value); kept >= 0 {
			items.Content[i] = n.Content[kept]
		}
	}
	n.Content = items.Content
}

// replace gives a node another value, and keeps its comments.
func replace(n, with *yaml.Node) {
	with.HeadComment, with.LineComment, with.FootComment = n.HeadComment, n.LineComment, n.FootComment
	*n = *with
}

// change applies f to the value of a key, which is an empty node if the key is missing. f can be called twice, each
// time with the old value.
func (e *Edit) change(key string, f func(*yaml.Node)) {
	var doc yaml.Node
	if e.err = cmp.Or(e.err, yaml.Unmarshal(e.text, &doc)); e.err != nil {
		return
	}
	var cluster *yaml.Node
	if len(doc.Content) > 0 {
		cluster = child(child(doc.Content[0], "clusters"), e.cluster) // it can be an alias, which unshare replaces
	}
	if cluster == nil {
		e.err = errors.New("the file no longer has the cluster " + quote(e.cluster))
		return
	}
	spliced := splice(e.text, cluster, key, f)
	unshare(&doc, cluster, key)
	f(entry(cluster, key))
	if e.text, e.err = encodeYAML(&doc); e.err == nil && haveSameValues(spliced, e.text) {
		e.text = spliced
	}
}

// splice returns a file in which only the lines of one key of a mapping are written anew, or nil. A missing key is
// added below stores. The caller checks the result.
func splice(file []byte, cluster *yaml.Node, key string, f func(*yaml.Node)) []byte {
	isNew := child(cluster, key) == nil
	at := indexOfKey(cluster, key)
	if isNew {
		at = indexOfKey(cluster, "stores")
	}
	if at < 0 {
		return nil
	}
	lines, place := slices.Collect(strings.Lines(strings.TrimSuffix(string(file), "\n")+"\n")), cluster.Content[at]
	if place.Line > len(lines) { // YAML knows further kinds of line breaks
		return nil
	}
	first, indent := place.Line-1, place.Column-1
	end := endOfValue(lines, first, indent)
	part := &yaml.Node{Kind: yaml.DocumentNode, Content: []*yaml.Node{mapping()}}
	if isNew {
		first = end
	} else if yaml.Unmarshal([]byte(strings.Join(lines[first:end], "")), part) != nil {
		return nil
	}
	if child(part.Content[0], key) == nil && !isNew {
		return nil
	}
	unshare(part, part.Content[0], key)
	f(entry(part.Content[0], key))
	written, err := encodeYAML(part)
	if err != nil {
		return nil
	}
	var replacement []string
	for line := range strings.Lines(string(written)) {
		if line != "\n" {
			line = strings.Repeat(" ", indent) + line
		}
		if strings.HasSuffix(lines[0], "\r\n") {
			line = strings.TrimSuffix(line, "\n") + "\r\n"
		}
		replacement = append(replacement, line)
	}
	return []byte(strings.Join(slices.Replace(lines, first, end, replacement...), ""))
}

// endOfValue returns the index after the last line of the value whose key is in the line first.
func endOfValue(lines []string, first, indent int) int {
	end := first + 1
	for i := end; i < len(lines); i++ {
		content := strings.TrimLeft(lines[i], " ")
		if strings.TrimSpace(content) == "" || strings.HasPrefix(content, "#") {
			continue
		}
		depth := len(lines[i]) - len(content)
		if depth < indent || depth == indent && !strings.HasPrefix(content, "-") && !strings.HasPrefix(content, "]") {
			break
		}
		end = i + 1
	}
	return end
}

// unshare replaces aliases by copies, so that the value of a key can change without changing any other value.
func unshare(doc, cluster *yaml.Node, key string) {
	affected := map[*yaml.Node]bool{cluster: true}
	if at := indexOfKey(cluster, key); at >= 0 {
		visit(cluster.Content[at+1], func(n *yaml.Node) { affected[n] = true })
	}
	visit(doc, func(n *yaml.Node) {
		if n.Kind == yaml.AliasNode && (affected[n] || affected[n.Alias]) {
			replace(n, expanded(n))
		}
	})
}

func visit(n *yaml.Node, f func(*yaml.Node)) {
	f(n)
	for _, inner := range n.Content {
		visit(inner, f)
	}
}

// expanded returns a copy of a node without anchors and aliases.
func expanded(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return expanded(n.Alias)
	}
	own := *n
	own.Anchor, own.Content = "", nil
	for _, inner := range n.Content {
		own.Content = append(own.Content, expanded(inner))
	}
	return &own
}

func encodeYAML(n *yaml.Node) ([]byte, error) {
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	err := errors.Join(enc.Encode(n), enc.Close())
	return b.Bytes(), err
}

func haveSameValues(a, b []byte) bool {
	var valuesA, valuesB any
	return yaml.Unmarshal(a, &valuesA) == nil && yaml.Unmarshal(b, &valuesB) == nil && reflect.DeepEqual(valuesA, valuesB)
}

// indexOfKey returns the index of a key in the content of a mapping, or -1.
func indexOfKey(n *yaml.Node, key string) int {
	for i := 0; i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// entry returns the value of a key in a mapping, and adds an empty one if it is missing.
func entry(n *yaml.Node, key string) *yaml.Node {
	if at := indexOfKey(n, key); at >= 0 {
		return n.Content[at+1]
	}
	addKey(n, key, &yaml.Node{})
	return n.Content[len(n.Content)-1]
}

func removeEntry(n *yaml.Node, key string) {
	if at := indexOfKey(n, key); at >= 0 {
		n.Content = slices.Delete(n.Content, at, at+2)
	}
}
