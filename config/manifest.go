package config

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"
	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// storedConfig is the form of a configuration in manifests: as written in the file, without secrets.
type storedConfig struct {
	Config  map[string]any `json:"config"`
	Missing []string       `json:"missing,omitempty"` // keys of the secrets left out
	// Sealed is the same with its commands, templates and prefixes of keys, encrypted like a backup.
	Sealed []byte `json:"sealed,omitempty"`

	withText, hasText bool // commands and templates are kept; something is only in Sealed
	hidesKeys         bool // settings that name keys of etcd are left out
}

// Sanitized returns the part of the configuration for the manifests of a cluster: the cluster, its stores and the
// common settings. Values are as written in the file, including ${VAR} and relative paths. Secrets are left out unless
// they are a single ${VAR}, and commands and templates are only in encrypted form. With recipients, so are the settings
// that name keys of etcd. The keys of what is missing are in a list.
//
// implied are the recipients of a backup that is encrypted although the configuration has none.
func (c *Config) Sanitized(cluster string, implied ...age.Recipient) (json.RawMessage, error) {
	cl := c.Clusters[cluster]
	if cl == nil {
		return nil, fmt.Errorf("configuration of cluster %s for its manifest: there is no such cluster", quote(cluster))
	}
	isEncrypted := len(cl.Recipients)+len(implied) > 0
	s := storedConfig{hidesKeys: isEncrypted}
	s.fill(c, cluster)
	var err error
	if s.hasText && isEncrypted {
		whole := storedConfig{withText: true}
		whole.fill(c, cluster)
		if s.Sealed, err = whole.encode(); err == nil {
			s.Sealed, err = cl.sealTo(s.Sealed, implied)
		}
	}
	text, encodeErr := s.encode()
	if err = errors.Join(err, encodeErr); err != nil {
		return nil, fmt.Errorf("configuration of cluster %s for its manifest: %w", cluster, err)
	}
	return text, nil
}

// Digest returns the sha256 of the configuration of a cluster, without secrets, commands and templates.
func (c *Config) Digest(cluster string) (string, error) {
	var s storedConfig
	var text []byte
	var err error
	if c.Clusters[cluster] != nil && c.File != CommandLine {
		s.fill(c, cluster)
		text, err = s.encode()
	}
	return fmt.Sprintf("%x", sha256.Sum256(text)), err
}

// fill takes a cluster, its stores and the common settings from a configuration.
func (s *storedConfig) fill(c *Config, cluster string) {
	keep := func(key string) bool {
		parent, name, _ := strings.Cut(key, ".")
		switch parent {
		case "clusters":
			return name == "" || key == "clusters."+cluster || strings.HasPrefix(key, "clusters."+cluster+".")
		case "stores":
			return name == "" || slices.ContainsFunc(c.Clusters[cluster].Stores, func(st string) bool {
				return name == st || strings.HasPrefix(name, st+".")
			})
		}
		return true
	}
	s.Config, _ = s.written(c.source, reflect.TypeFor[Config](), "", keep).(map[string]any)
}

func (s *storedConfig) encode() ([]byte, error) {
	slices.Sort(s.Missing)
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	err := enc.Encode(s)
	return bytes.TrimSpace(b.Bytes()), err
}

// AddStores adds the stores of a cluster in c to raw, a configuration from a manifest, so that it finds the backups
// that c finds. The new stores come first, with the names recovered, recovered2 and so on. The clusters in raw get the
// path of that cluster.
func (c *Config) AddStores(raw json.RawMessage, cluster string) (json.RawMessage, error) {
	own, err := c.Sanitized(cluster)
	if err != nil {
		return nil, err
	}
	type parts struct {
		Clusters map[string]map[string]any `json:"clusters"`
		Stores   map[string]any            `json:"stores"`
	}
	var found struct{ Config parts }
	var kept storedConfig
	var into struct{ Config parts }
	for _, err := range []error{json.Unmarshal(own, &found), json.Unmarshal(raw, &kept), json.Unmarshal(raw, &into)} {
		if err != nil {
			return nil, fmt.Errorf("the configuration in the manifest: %w", err)
		}
	}
	if kept.Config == nil || into.Config.Stores == nil {
		return nil, errors.New("the configuration in the manifest has no stores")
	}
	var names []any
	for _, name := range slices.Sorted(maps.Keys(found.Config.Stores)) {
		as := "recovered"
		for i := 2; into.Config.Stores[as] != nil; i++ {
			as = fmt.Sprintf("recovered%d", i)
		}
		into.Config.Stores[as] = found.Config.Stores[name]
		names = append(names, as)
	}
	for _, cl := range into.Config.Clusters {
		if cl != nil {
			before, _ := cl["stores"].([]any)
			cl["stores"], cl["path"] = slices.Concat(names, before), c.Clusters[cluster].Path
		}
	}
	kept.Config["clusters"], kept.Config["stores"] = into.Config.Clusters, into.Config.Stores
	return json.Marshal(kept)
}

// written converts a node to plain values. It returns nil for values that are left out.
func (s *storedConfig) written(n *yaml.Node, t reflect.Type, key string, keep func(string) bool) any {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if n.Kind == yaml.ScalarNode && t.Kind() == reflect.Struct {
		for _, f := range fields(t) {
			if f.short && f.typ == reflect.TypeFor[Secret]() {
				n = expandShort(n, f)
			}
		}
	}
	switch {
	case t == reflect.TypeFor[Secret]():
		if !soleVariable.MatchString(n.Value) {
			s.Missing = append(s.Missing, key)
			return nil
		}
		return n.Value
	case !s.withText && mayHaveSecret(key, n.Value), s.hidesKeys && namesKeys(t) && len(n.Content) > 0:
		s.Missing, s.hasText = append(s.Missing, key), true
		return nil
	case n.Kind == yaml.ScalarNode && n.Tag == "!!int":
		i, err := strconv.ParseInt(n.Value, 0, 64)
		if err != nil {
			return n.Value
		}
		return i
	case n.Kind == yaml.ScalarNode && n.Tag == "!!bool":
		b, err := strconv.ParseBool(n.Value)
		if err != nil {
			return n.Value
		}
		return b
	case n.Kind == yaml.ScalarNode:
		return n.Value
	case n.Kind == yaml.SequenceNode && t.Kind() == reflect.Slice:
		items := make([]any, 0, len(n.Content))
		for i, inner := range n.Content {
			items = append(items, s.written(inner, t.Elem(), setting.Item(key)(i), keep))
		}
		return items
	case n.Kind == yaml.MappingNode:
		m := map[string]any{}
		for i := 0; i+1 < len(n.Content); i += 2 {
			name := n.Content[i].Value
			at := join2(key, name)
			inner := typeOfKey(t, name)
			if inner == nil || !keep(at) {
				continue
			}
			if v := s.written(n.Content[i+1], inner, at, keep); v != nil {
				m[name] = v
			}
		}
		return m
	}
	return nil
}

// typeOfKey returns the type of the value of a key, or nil if there is no such key.
func typeOfKey(t reflect.Type, name string) reflect.Type {
	switch t.Kind() {
	case reflect.Pointer:
		return typeOfKey(t.Elem(), name)
	case reflect.Map:
		return t.Elem()
	case reflect.Struct:
		for _, f := range fields(t) {
			if f.name == name {
				return f.typ
			}
		}
	}
	return nil
}

// FromManifest writes a configuration file from what [Config.Sanitized] left in a manifest, in the order of the
// reference. missing are the keys of the secrets that have to be filled in; comments in the file mark them, and list at
// its top the files and environment variables that it needs.
func FromManifest(raw json.RawMessage) (file []byte, missing []string, err error) {
	dec := json.NewDecoder(bytes.NewReader(raw))
	dec.UseNumber()
	var s storedConfig
	if err := dec.Decode(&s); err != nil {
		return nil, nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return nil, nil, errors.New("the configuration in the manifest: something follows its JSON")
	}
	if len(s.Config) == 0 {
		return nil, nil, errors.New("the manifest holds no configuration: it was made without one, or by import")
	}
	w := recoveryWriter{missing: s.Missing}
	root := w.node(s.Config, reflect.TypeFor[Config](), "")
	root.HeadComment = w.head()
	var b bytes.Buffer
	enc := yaml.NewEncoder(&b)
	enc.SetIndent(2)
	if err := enc.Encode(root); err != nil {
		return nil, nil, fmt.Errorf("write the recovered configuration: %w", err)
	}
	if err := enc.Close(); err != nil {
		return nil, nil, fmt.Errorf("write the recovered configuration: %w", err)
	}
	return b.Bytes(), s.Missing, nil
}

// A recoveryWriter builds the recovered file, and collects which secrets, files and variables it needs.
type recoveryWriter struct {
	missing, commands, addresses, stored []string
	files, variables                     []dependency
}

// A dependency is something outside of the configuration, such as a file, with the key that names it.
type dependency struct{ name, key string }

func (d dependency) String() string { return d.name + " (" + d.key + ")" }

func (w *recoveryWriter) node(v any, t reflect.Type, key string) *yaml.Node {
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch v := v.(type) {
	case map[string]any:
		n = mapping()
		for _, name := range ordered(v, t) {
			var inner reflect.Type
			if t != nil {
				inner = typeOfKey(t, name)
			}
			k := &yaml.Node{}
			k.SetString(name)
			n.Content = append(n.Content, k, w.node(v[name], inner, join2(key, name)))
		}
		w.markSecret(n, key)
	case []any:
		n = list()
		var inner reflect.Type
		if t != nil && t.Kind() == reflect.Slice {
			inner = t.Elem()
		}
		for i, value := range v {
			n.Content = append(n.Content, w.node(value, inner, setting.Item(key)(i)))
		}
		if inner != nil && inner.Kind() == reflect.String {
			n.Style = yaml.FlowStyle
		}
	case string:
		n.SetString(v)
		item := dependency{v, key}
		switch {
		case t == reflect.TypeFor[File]():
			w.files = append(w.files, item)
		case filesKey.MatchString(key):
			w.stored = append(w.stored, v)
		case commandKey.MatchString(key):
			w.commands = append(w.commands, item.String())
		case strings.Contains(v, "://") || addressKey.MatchString(key):
			w.addresses = append(w.addresses, item.String())
		}
		for rest := v; ; {
			_, after, ok := strings.Cut(strings.ReplaceAll(rest, "$$", ""), "${")
			if !ok {
				break
			}
			name, tail, _ := strings.Cut(after, "}")
			w.variables = append(w.variables, dependency{name, key})
			rest = tail
		}
	case json.Number:
		n.Tag, n.Value = "!!int", v.String()
	case bool:
		n.Tag, n.Value = "!!bool", strconv.FormatBool(v)
	default:
		n.Tag, n.Value = "!!null", "null"
	}
	return n
}

// ordered returns the keys in the order of the schema. Unknown keys come last.
func ordered(m map[string]any, t reflect.Type) []string {
	var names []string
	if t != nil && t.Kind() == reflect.Struct {
		for _, f := range fields(t) {
			if _, ok := m[f.name]; ok {
				names = append(names, f.name)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// markSecret adds a comment for each missing secret of this mapping.
func (w *recoveryWriter) markSecret(n *yaml.Node, key string) {
	var lines []string
	for _, m := range w.missing {
		if parentKey(m) == key {
			lines = append(lines, comment(strings.TrimPrefix(m, key+".")+": …   fill in: secrets are not kept in "+
				"backups; better use a _file key or ${VAR}"))
		}
	}
	if len(lines) > 0 && len(n.Content) > 0 {
		n.Content[0].HeadComment = strings.Join(lines, "\n")
	}
}

const untrusted = "UNTRUSTED: whoever can write to the store\n" +
	"# could have written it. Read it before any command uses it, also requorum config check."

// MarkSigned returns a result of [FromManifest] with the head for a manifest whose signature is valid.
func MarkSigned(file []byte) []byte {
	return bytes.Replace(file, []byte(untrusted), []byte("Its signature is valid."), 1)
}

// head returns the comment at the top of the file.
func (w *recoveryWriter) head() string {
	lines := []string{message.RecoveredMark + " from the manifest of a backup. " + untrusted}
	for _, part := range []struct {
		title string
		items []string
	}{
		{"Commands that requorum would run:", w.commands},
		{"Files that backups would read, and restore-files would write, on the hosts:", w.stored},
		{"Addresses that it would contact:", w.addresses},
		{"Secrets to fill in (--identity-file recovers commands, templates and agents of encrypted backups):", w.missing},
		{"Files that must be there (relative ones beside this file):", shortenList(w.files)},
		{"Environment variables that must be set:", shortenList(w.variables)},
	} {
		if len(part.items) == 0 {
			continue
		}
		lines = append(lines, "# "+part.title)
		for _, item := range part.items {
			lines = append(lines, comment("  "+item))
		}
	}
	return strings.Join(lines, "\n") + "\n"
}

// shortenList returns a line for each dependency. A name with more than three keys gets only one line.
func shortenList(items []dependency) (lines []string) {
	keysByName := map[string][]string{}
	var names []string
	for _, item := range items {
		if keysByName[item.name] == nil {
			names = append(names, item.name)
		}
		keysByName[item.name] = append(keysByName[item.name], item.key)
	}

	for _, name := range names {
		keys := keysByName[name]
		if len(keys) > 3 {
			keys = []string{fmt.Sprintf("%s and %d more", keys[0], len(keys)-1)}
		}
		for _, key := range keys {
			lines = append(lines, dependency{name, key}.String())
		}
	}
	return lines
}

// comment returns a text as a comment of one line. It replaces all characters that could end the line.
func comment(s string) string {
	return "# " + strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r == 0x85 || r == 0x2028 || r == 0x2029 || r == 0xfeff {
			return ' '
		}
		return r
	}, s)
}

// MembersDigest returns a text that changes with the members, or "" if the file lists no member. It leaves out their
// order and how they are reached, which differ between the machines that restore one cluster.
func (c *Cluster) MembersDigest() string {
	if len(c.Members) == 0 || c.StatefulSet != nil {
		return ""
	}
	var lines []string
	for _, m := range c.Members {
		s := m.Service
		line := fmt.Sprintf("%q", []string{m.Name, string(m.PeerURL), string(m.ClientURL),
			string(m.DataDir), string(m.WALDir), s.Systemd, string(s.StaticPod), s.Start, s.Stop, s.Status})
		lines = append(lines, line+s.Docker) // outside of the list, so that stored digests stay the same
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return fmt.Sprintf("%x", sum[:8])
}
