package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// reader checks the nodes of a file against the schema and reports every problem. What it returns decodes without an
// error: ${VAR} are filled in, paths are absolute, absent keys have their defaults, and wrong values are left out.
type reader struct {
	file     string
	dir      string // where relative paths start
	lookup   func(string) (string, bool)
	problems Problems
	at       map[string]position
	bad      map[string]bool

	strictness  strictness
	isRecovered bool     // see [Config.AwaitedFiles]
	absent      Problems // that are tolerated
	misplaced   Problems // see [Config.Misplaced]
}

// decode fills in what to points to from a document, as far as the document is right.
func (r *reader) decode(root *yaml.Node, to any) {
	r.at, r.bad = map[string]position{}, map[string]bool{}
	t := reflect.TypeOf(to).Elem()
	n := r.value(root, root, "", t)
	if n == nil && t.Kind() == reflect.Struct {
		n = defaults(t)
	}
	if n == nil {
		return
	}
	if err := n.Decode(to); err != nil {
		r.problem(root, "", err.Error(), "")
	}
}

// mostProblems is the number of problems after which the rest of a file is not read.
const mostProblems = 1000

// problem records a problem at a node.
func (r *reader) problem(n *yaml.Node, key, what, advice string) {
	r.bad[key] = true
	r.problems = append(r.problems,
		Problem{File: r.file, Line: n.Line, Column: n.Column, Key: key, What: what, Advice: advice})
}

// addFault records the error of a value.
func (r *reader) addFault(n *yaml.Node, key string, err error) {
	if e, ok := errors.AsType[*setting.Error](err); ok {
		r.problem(n, key, e.What, e.Advice)
		return
	}
	r.problem(n, key, err.Error(), "")
}

// value returns n as a value of the type t, or nil if it is invalid. If n is not a scalar, problems have the position
// of its key, the node at.
func (r *reader) value(at, n *yaml.Node, key string, t reflect.Type) *yaml.Node {
	place := at
	if n.Kind == yaml.ScalarNode || n.Kind == yaml.AliasNode {
		place = n
	}
	r.at[key] = position{place.Line, place.Column}
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if n.Kind == yaml.ScalarNode && n.Tag == "!!null" {
		r.problem(place, key, "the key has no value", "write a "+typeName(t)+" or remove the key")
		return nil
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch {
	case isValue(t):
		return r.scalar(place, n, key, t)
	case t.Kind() == reflect.Struct:
		return r.mapping(place, n, key, t)
	case t.Kind() == reflect.Map:
		return r.named(place, n, key, t)
	case t.Kind() == reflect.Slice:
		return r.list(place, n, key, t)
	}
	return r.scalar(place, n, key, t)
}

// wrongType reports that a node does not have the type t.
func (r *reader) wrongType(place, n *yaml.Node, key string, t reflect.Type) {
	what := describeNode(n)
	if t == reflect.TypeFor[Secret]() && n.Kind == yaml.ScalarNode {
		what = "something that YAML does not take for text"
	}
	r.problem(place, key, "expected "+article(typeName(t))+", found "+what, typeAdvice(n, t))
}

func article(s string) string {
	switch {
	case s == textName, s == boolName, s == allowed+" or "+refused:
		return s
	case strings.ContainsRune("aeiou", rune(s[0])):
		return "an " + s
	}
	return "a " + s
}

func describeNode(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Tag == "!!int", n.Tag == "!!float":
		return "the number " + n.Value
	case n.Tag == "!!bool":
		return n.Value
	case n.Tag == "!!timestamp":
		return "the date " + n.Value
	case n.Tag == "!!str" && strings.Contains(n.Value, "://"): // it can be a secret
		return "a URL"
	case n.Tag == "!!str":
		return "the text " + quote(n.Value)
	}
	return "a value of the type " + n.Tag
}

func typeAdvice(n *yaml.Node, t reflect.Type) string {
	scalar := n.Kind == yaml.ScalarNode
	switch {
	case t == reflect.TypeFor[Duration]() && scalar:
		return "write a number with a unit, such as 90s, 30m, 12h, 7d or 2w"
	case t.Kind() == reflect.Slice && scalar:
		return "write it in brackets: [" + n.Value + "]"
	case t.Kind() == reflect.Slice:
		return "write one - ITEM a line"
	case t == reflect.TypeFor[Permission]():
		return "write " + allowed + " or " + refused
	case t.Kind() == reflect.Bool && scalar:
		return "write true or false"
	case t.Kind() == reflect.Int && scalar:
		return "write a whole number"
	case scalar && (isValue(t) || t.Kind() != reflect.Struct && t.Kind() != reflect.Map):
		return "put it in quotes"
	case n.Kind == yaml.SequenceNode && (t.Kind() == reflect.String || isValue(t)):
		return "write one value without brackets"
	}
	return "see docs/reference/configuration.md for what goes here"
}

// scalar returns a value that is written as one text, number or truth value.
func (r *reader) scalar(place, n *yaml.Node, key string, t reflect.Type) *yaml.Node {
	isText := n.Kind == yaml.ScalarNode && n.Tag == "!!str"
	expanded := isText && strings.Contains(n.Value, "$")
	plain := t.Kind() == reflect.Int && n.Tag == "!!int" || t.Kind() == reflect.Bool && n.Tag == "!!bool"
	switch {
	case isValue(t) || t.Kind() == reflect.String:
		plain = isText
	case isText: // templates put numbers and truth values in quotes
		plain = true
	}
	if t == reflect.TypeFor[Bytes]() || t == reflect.TypeFor[Percent]() ||
		t == reflect.TypeFor[Duration]() && n.Value == "0" {
		plain = true // these types read numbers, and have their own advice
	}
	if n.Kind != yaml.ScalarNode || !plain && !expanded {
		r.wrongType(place, n, key, t)
		return nil
	}
	if n.Style == 0 && strings.ContainsAny(firstCharacter(n.Value), oddQuotes) {
		r.problem(place, key, "the quotation marks are not those of YAML", `write " or '`)
		return nil
	}
	text, expandErr := r.expand(n.Value)
	if expandErr != nil && r.acceptsUnset(key, n.Value) {
		r.bad[key] = true
		return nil
	}
	if expandErr != nil {
		if t == reflect.TypeFor[Secret]() && !soleVariable.MatchString(n.Value) {
			expandErr.What = "a ${ in the secret names no environment variable" // a part of the secret is not shown
		}
		r.addFault(place, key, expandErr)
		return nil
	}
	value, err := r.convert(key, text, t, n.Tag == "!!int")
	if absent, ok := errors.AsType[absentFile](err); ok && r.acceptsAbsent(key) {
		r.absent = append(r.absent, Problem{File: r.file, Line: place.Line, Column: place.Column, Key: key,
			What: absent.fault.What, Advice: absent.fault.Advice})
		return value
	}
	if err != nil {
		r.addFault(place, key, err)
		return nil
	}
	return value
}

// acceptsUnset reports whether the value of a key may name variables that are not set. Such a value is left out.
func (r *reader) acceptsUnset(key, value string) bool {
	switch r.strictness {
	case tolerant:
		return serviceKey.MatchString(key) && soleVariable.MatchString(value)
	case alone:
		withAll := reader{lookup: func(string) (string, bool) { return "", true }}
		_, mistake := withAll.expand(value)
		return mistake == nil
	}
	return false
}

// convert returns a text as a node of the type t. number reports whether YAML read the text as a number.
func (r *reader) convert(key, text string, t reflect.Type, number bool) (*yaml.Node, error) {
	value := &yaml.Node{Kind: yaml.ScalarNode}
	switch {
	case isValue(t):
		checked, err := r.check(key, text, t)
		value.SetString(checked)
		return value, err
	case t.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil {
			return nil, setting.NewError(quote(text)+" is not true or false", "")
		}
		value.Tag, value.Value = "!!bool", strconv.FormatBool(b)
	case t.Kind() == reflect.Int:
		i, err := strconv.ParseInt(text, 0, 32)
		switch {
		case err != nil && number:
			return nil, setting.NewError(text+" is too large", "")
		case err != nil:
			return nil, setting.NewError(quote(text)+" is not a number", "")
		case i < 0:
			return nil, setting.NewError(text+" is negative", "write 0 or more")
		}
		value.Tag, value.Value = "!!int", strconv.FormatInt(i, 10)
	default:
		value.SetString(text)
	}
	return value, nil
}

// check validates a value with a type of its own, and returns its text. Paths are absolute then.
func (r *reader) check(key, text string, t reflect.Type) (string, error) {
	file := t == reflect.TypeFor[File]()
	if file && archive.HasSecretKey(text) {
		return "", setting.NewError("this is a secret key, not the name of a file", "write it into a file, and name that")
	}
	if text != "" && (file || t == reflect.TypeFor[Path]()) {
		path, err := r.resolve(key, text)
		if err != nil {
			return "", err
		}
		text = path
	}
	if file && r.file != CommandLine {
		text = disk.CopiesIn(r.dir).Choose(text)
	}
	if err := reflect.New(t).Interface().(setting.Value).UnmarshalText([]byte(text)); err != nil {
		return "", err
	}
	if file && r.strictness != alone {
		return text, r.checkFile(text)
	}
	return text, nil
}

// checkFile returns an error if there is no file at a path.
func (r *reader) checkFile(p string) error {
	info, err := os.Stat(p)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		start := "the configuration's directory"
		if r.file == CommandLine {
			start = "the working directory"
		}
		if strings.HasPrefix(p, "/etc/kubernetes/") {
			return absentFile{setting.NewError("there is no file "+p, "on a new machine, begin with requorum restore-files")}
		}
		return absentFile{setting.NewError("there is no file "+p, "relative paths start at "+start)}
	case err != nil:
		return setting.NewError("cannot inspect the file: "+err.Error(), "check the path and its permissions")
	case info.IsDir():
		return setting.NewError(p+" is a directory", "name the file in it")
	}
	return nil
}

// pairs calls visit for the keys of a mapping. It reports keys that are repeated or not text.
func (r *reader) pairs(n *yaml.Node, key string, visit func(name string, k, value *yaml.Node)) {
	seen := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		k, value := n.Content[i], n.Content[i+1]
		switch line, twice := seen[k.Value]; {
		case len(r.problems) >= mostProblems:
			r.problem(k, key, "the rest is not read, because there are too many mistakes", "")
			return
		case k.Kind != yaml.ScalarNode:
			r.problem(k, key, "a key must be a plain text", "write NAME: VALUE")
		case k.Tag == "!!merge":
			r.problem(k, join2(key, k.Value), "merge keys are not supported",
				"write the keys out; whole values may be shared with &anchor and *alias")
		case twice:
			r.problem(k, join2(key, k.Value), fmt.Sprintf("the key is written twice, first in line %d", line),
				"keep one of them")
		default:
			seen[k.Value] = k.Line
			visit(k.Value, k, value)
		}
	}
}

// expandShort returns the mapping that a scalar stands for.
func expandShort(n *yaml.Node, short field) *yaml.Node {
	name := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: short.name, Line: n.Line, Column: n.Column}
	return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map", Content: []*yaml.Node{name, n}, Line: n.Line,
		Column: n.Column}
}

// mapping returns a mapping with the known keys. Missing and invalid keys have their defaults.
func (r *reader) mapping(place, n *yaml.Node, key string, t reflect.Type) *yaml.Node {
	known, isString := fields(t), n.Kind == yaml.ScalarNode && n.Tag == "!!str"
	if i := slices.IndexFunc(known, func(f field) bool { return f.short }); i >= 0 && isString {
		n = expandShort(n, known[i])
	}
	if n.Kind != yaml.MappingNode {
		r.wrongType(place, n, key, t)
		return defaults(t)
	}
	written, right := map[string]bool{}, map[string]*yaml.Node{}
	r.pairs(n, key, func(name string, k, value *yaml.Node) {
		i := slices.IndexFunc(known, func(f field) bool { return f.name == name })
		if i < 0 {
			if before, _, found := strings.Cut(name, ":"); found { // the rest is a value, and can be a secret
				r.problem(k, join2(key, before), "its colon has no space after it", "add one")
				return
			}
			r.problem(k, join2(key, name), "unknown key", similarKey(name, t))
			return
		}
		written[name] = true
		v := r.value(k, value, join2(key, name), known[i].typ)
		if known[i].def == `""` || !r.isEmpty(v, value, join2(key, name), known[i].typ) {
			right[name] = v
		}
	})
	whole := mapping()
	for _, f := range known {
		if f.required && !written[f.name] {
			advice := "write " + article(typeName(f.typ))
			if f.typ.Kind() == reflect.Struct && !isValue(f.typ) {
				advice += " of " + join(names(f.typ))
			}
			r.problem(place, join2(key, f.name), "the key is missing", advice)
		}
		v := right[f.name]
		if v == nil {
			v = f.defaultNode()
		}
		if v != nil {
			addKey(whole, f.name, v)
		}
	}
	return whole
}

// named returns a mapping whose keys are names that the user chooses.
func (r *reader) named(place, n *yaml.Node, key string, t reflect.Type) *yaml.Node {
	if n.Kind != yaml.MappingNode {
		r.wrongType(place, n, key, t)
		return nil
	}
	whole := mapping()
	r.pairs(n, key, func(name string, k, value *yaml.Node) {
		if !nameForm.MatchString(name) {
			r.problem(k, join2(key, name), quote(name)+" is no name", nameAdvice)
			return
		}
		if v := r.value(k, value, join2(key, name), t.Elem()); v != nil {
			addKey(whole, name, v)
		}
	})
	return whole
}

// isEmpty reports an empty text as a problem. Users must remove a key to leave it out.
func (r *reader) isEmpty(v, n *yaml.Node, key string, t reflect.Type) bool {
	if v == nil || v.Value != "" || t.Kind() != reflect.String || isValue(t) {
		return false
	}
	r.problem(n, key, "the text is empty", "write one or remove the key")
	return true
}

func firstCharacter(text string) string {
	for _, r := range text {
		return string(r)
	}
	return ""
}

// list returns a list. An invalid mapping in it is replaced by defaults. With any other invalid item, the whole list is
// left out.
func (r *reader) list(place, n *yaml.Node, key string, t reflect.Type) *yaml.Node {
	whole, item := list(), t.Elem()
	if t == reflect.TypeFor[Crons]() && n.Kind == yaml.ScalarNode { // one expression is a list of one
		one := r.scalar(place, n, key, item)
		if one == nil {
			return nil
		}
		whole.Content = []*yaml.Node{one}
		return whole
	}
	if n.Kind != yaml.SequenceNode {
		r.wrongType(place, n, key, t)
		return nil
	}
	right := true
	for i, inner := range n.Content {
		at := setting.Item(key)(i)
		v := r.value(inner, inner, at, item)
		if v == nil && item.Kind() == reflect.Struct && !isValue(item) {
			v = defaults(item)
		}
		if v == nil || r.isEmpty(v, inner, at, item) {
			right = false
			continue
		}
		whole.Content = append(whole.Content, v)
	}
	if !right {
		r.bad[key] = true
		return nil
	}
	return whole
}
