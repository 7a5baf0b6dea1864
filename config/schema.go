package config

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/setting"
)

// field is one key of a mapping, read from a struct's tags.
type field struct {
	name     string
	required bool
	short    bool   // its value may be written instead of the whole mapping
	def      string // YAML, or a remark in parentheses
	typ      reflect.Type
	index    []int // of the field, for [reflect.Value.FieldByIndex]
}

// fields returns the keys of a struct in the order of its fields. Those of an embedded struct are keys of the outer
// one.
func fields(t reflect.Type) []field {
	var all []field
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("yaml"), ",")
		if name != "" && name != "-" {
			all = append(all, field{name, f.Tag.Get("required") == "true", f.Tag.Get("short") == "true",
				f.Tag.Get("default"), f.Type, f.Index})
		}
	}
	return all
}

// isRemark reports whether the default is a description instead of a value.
func (f field) isRemark() bool { return f.def == "" || strings.HasPrefix(f.def, "(") }

// defaultNode returns the value of a missing key, or nil without a default.
func (f field) defaultNode() *yaml.Node {
	var n yaml.Node
	switch {
	case !f.isRemark() && yaml.Unmarshal([]byte(f.def), &n) == nil:
		return n.Content[0]
	case f.typ.Kind() == reflect.Struct && !isValue(f.typ):
		return defaults(f.typ)
	}
	return nil
}

// defaults returns a mapping with all default values.
func defaults(t reflect.Type) *yaml.Node {
	whole := mapping()
	for _, f := range fields(t) {
		if v := f.defaultNode(); v != nil {
			addKey(whole, f.name, v)
		}
	}
	return whole
}

func join2(prefix, name string) string {
	if prefix == "" {
		return name
	}
	return prefix + "." + name
}

// isValue reports whether a type is written as one text, which its own method reads.
func isValue(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(reflect.TypeFor[setting.Value]())
}

// Names of types that take no article.
const (
	textName = "text"
	boolName = "true or false"
)

// typeName returns the name of a type in messages and in the reference.
func typeName(t reflect.Type) string {
	if isValue(t) {
		return reflect.New(t).Interface().(setting.Value).Describe()
	}
	switch t.Kind() {
	case reflect.Pointer:
		return typeName(t.Elem())
	case reflect.Struct, reflect.Map:
		return "mapping"
	case reflect.Slice:
		if t == reflect.TypeFor[Crons]() {
			return "cron expression or list of them"
		}
		return "list of " + plural(typeName(t.Elem()))
	case reflect.Int:
		return "number"
	case reflect.Bool:
		return boolName
	}
	return textName
}

func plural(name string) string {
	if noun, place, found := strings.Cut(name, " on "); found {
		return plural(noun) + " on " + place
	}
	if strings.HasSuffix(name, "x") {
		return name + "es"
	}
	return name + "s"
}

// tlsKeys are our keys for those of etcdctl, etcd, Patroni and Prometheus. By its letters, cacert would be cert.
var tlsKeys = map[string]string{
	"cacert": "ca", "ca_cert": "ca", "cafile": "ca", "ca_file": "ca", "trusted_ca_file": "ca",
	"certfile": "cert", "cert_file": "cert", "keyfile": "key", "key_file": "key",
}

// similarKey returns advice for an unknown key: a similar one, or the mapping in which the key is valid.
func similarKey(wrong string, t reflect.Type) string {
	if len(wrong) > 60 {
		return "known here are " + join(names(t))
	}
	best, distance := "", 1+max(1, len(wrong)/3)
	norm := strings.ReplaceAll(strings.ToLower(wrong), "-", "_")
	here := fields(t)
	if ours := tlsKeys[norm]; ours != "" && slices.Contains(names(t), ours) {
		return "did you mean " + ours + "?"
	}
	for _, f := range here {
		if d := edits(norm, f.name); d < distance {
			best, distance = f.name, d
		}
	}
	if best != "" {
		return "did you mean " + best + "?"
	}
	for _, f := range here {
		inner := f.typ
		for inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		if inner.Kind() == reflect.Struct && !isValue(inner) && slices.ContainsFunc(fields(inner),
			func(g field) bool { return g.name == norm }) {
			return "it belongs into " + f.name
		}
	}
	return "known here are " + join(names(t))
}

func names(t reflect.Type) []string {
	var all []string
	for _, f := range fields(t) {
		all = append(all, f.name)
	}
	return all
}

// edits returns how many letters must be changed, added, removed or swapped to turn one name into the other.
func edits(a, b string) int {
	before, row := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		next := make([]int, len(b)+1)
		next[0] = i + 1
		for j := range len(b) {
			cost := 1
			if a[i] == b[j] {
				cost = 0
			}
			next[j+1] = min(row[j]+cost, next[j]+1, row[j+1]+1)
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				next[j+1] = min(next[j+1], before[j-1]+1)
			}
		}
		before, row = row, next
	}
	return row[len(b)]
}
