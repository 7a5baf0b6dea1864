package config

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// serviceFile is the configuration of the packaged service.
const serviceFile = "/etc/requorum/requorum.yaml"

// SearchPath returns the files that are tried if the user names no configuration, the first one first.
func SearchPath() []string { return []string{"requorum.yaml", serviceFile} }

// ErrNoFile means that no configuration file was named or found.
var ErrNoFile = errors.New("no configuration file: neither ./requorum.yaml nor /etc/requorum/requorum.yaml is there; " +
	"write one with requorum init, or name one with -c")

// FileVariable is the environment variable that names the configuration file.
const FileVariable = "REQUORUM_CONFIG"

// Find returns the configuration file to read: the one that was named, else that of [FileVariable], else the first of
// [SearchPath] that is there, else [ErrNoFile]. It also returns a file that cannot be opened, so that reading it
// returns the reason.
func Find(named string) (string, error) {
	if file := cmp.Or(named, os.Getenv(FileVariable)); file != "" {
		return file, nil
	}

	for _, f := range SearchPath() {
		if _, err := os.Stat(f); !errors.Is(err, fs.ErrNotExist) {
			return f, nil
		}
	}
	return "", ErrNoFile
}

// maxFile is the maximum size of a configuration file in bytes.
const maxFile = 4 << 20

// Load reads a configuration file. lookup finds environment variables: os.LookupEnv.
//
// An error is [Problems] with all mistakes. Then the configuration contains what could be read, only for config check.
// It is nil if the file could not be read or is no YAML.
func Load(file string, lookup func(string) (string, bool)) (*Config, error) {
	return load(file, lookup, strict)
}

func load(file string, lookup func(string) (string, bool), how strictness) (*Config, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	defer func() { _ = f.Close() }()
	data, err := io.ReadAll(io.LimitReader(f, maxFile+1))
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	c, err := parse(file, data, lookup, how)
	if c != nil {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() { // a pipe cannot be read again
			c.sum = sumOf(data)
		}
		c.warnInline(f)
	}
	return c, err
}

// FileSum returns the SHA-256 of the file as it was loaded, or "" if the configuration is not from a regular file.
func (c *Config) FileSum() string { return c.sum }

// ReadFileSum returns the [Config.FileSum] that a file would have now.
func ReadFileSum(file string) (string, error) {
	data, err := disk.ReadFile(file)
	return sumOf(data), err
}

func sumOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// warnInline warns of secrets in a file that every user of the machine can read.
func (c *Config) warnInline(f *os.File) {
	info, err := f.Stat()
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return
	}
	s := storedConfig{withText: true}
	s.written(c.source, reflect.TypeFor[Config](), "", func(string) bool { return true })
	ch := newChecker(c)
	for _, key := range s.Missing {
		ch.Warn(key, "a secret is in a file that everyone on this machine may read",
			message.QuoteCommand("chmod", "600", c.File)+", or move the secret into a file of its own")
	}
	c.Warnings.Sort()
}

func unreadable(file string, err error) Problem {
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		err = pe.Err
	}
	advice := "check the name and its permissions"
	if errors.Is(err, fs.ErrPermission) && file == serviceFile {
		advice = "use sudo; if the service cannot read it, run sudo requorum init"
	}
	return Problem{File: file, What: "cannot read the configuration: " + err.Error(), Advice: advice}
}

// Parse reads a configuration from memory. file is what problems call it; relative paths in it start at its directory.
// The result is that of [Load].
func Parse(file string, data []byte, lookup func(string) (string, bool)) (*Config, error) {
	return parse(file, data, lookup, strict)
}

func parse(file string, data []byte, lookup func(string) (string, bool), how strictness) (*Config, error) {
	data = setting.DecodeText(data)
	if p := otherEncoding(file, data); p != nil {
		return nil, Problems{*p}
	}
	root, p := document(file, data)
	if p != nil {
		if unquoted := findUnquotedSchedules(file, data); unquoted != nil {
			return nil, unquoted
		}
		if odd := findOddCharacter(file, data); odd != nil {
			p = odd
		}
		return nil, Problems{*p}
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, Problems{unreadable(file, err)}
	}
	r := &reader{file: file, dir: dir, lookup: lookup, strictness: how, isRecovered: IsRecovered(data)}
	r.completeEndpoints(root)
	c, err := decode(r, root)
	if problems, ok := errors.AsType[Problems](err); ok {
		if odd := findOddCharacter(file, data); odd != nil {
			problems = append(problems, *odd)
			problems.Sort()
			return c, problems
		}
	}
	return c, err
}

// decode fills a configuration from a document's root and checks it.
func decode(r *reader, root *yaml.Node) (*Config, error) {
	c := &Config{File: r.file, source: root}
	r.decode(root, c)
	c.at, c.bad, c.absent = r.at, r.bad, r.absent
	c.Misplaced, c.Warnings = r.misplaced, slices.Clone(r.misplaced)
	c.derive()
	c.readEndpointsFrom(r)
	if r.isRecovered {
		c.findAwaitedFiles()
	}
	problems := append(r.problems, slices.DeleteFunc(c.check(), func(p Problem) bool {
		return r.strictness == tolerant && serviceKey.MatchString(p.Key)
	})...)
	problems.Sort()
	c.Warnings.Sort()
	return c, problems.err()
}

var yamlLine = regexp.MustCompile(`^(?:yaml: )?(?:line (\d+): )?((?s).*)$`)

// grammar matches the errors of the library's parser, which count lines from 0; those of its scanner count from 1.
var grammar = regexp.MustCompile(`^did not find expected (<|node content|'-' indicator|key$|',' or)`)

// document parses YAML and returns the root of its only document.
func document(file string, data []byte) (*yaml.Node, *Problem) {
	problem := func(line int, what, advice string) (*yaml.Node, *Problem) {
		return nil, &Problem{File: file, Line: line, Column: min(line, 1), What: what, Advice: advice}
	}
	if len(data) > maxFile {
		return problem(0, fmt.Sprintf("the file is larger than %d bytes", maxFile), "is it a configuration?")
	}
	dec := yaml.NewDecoder(bytes.NewReader(data))
	var doc, second yaml.Node
	err := dec.Decode(&doc)
	if errors.Is(err, io.EOF) || err == nil && len(doc.Content) == 0 {
		return problem(1, "the file is empty", "see docs/reference/configuration.md for a minimal one")
	}
	if err == nil {
		err = dec.Decode(&second)
		if err == nil {
			return problem(max(second.Line, 1), "a second YAML document", "remove the --- line and what follows")
		}
	}
	if !errors.Is(err, io.EOF) && err != nil {
		if m := unknownAnchor.FindStringSubmatch(err.Error()); m != nil { // it can be a password
			before, _, _ := bytes.Cut(data, []byte("*"+m[1]))
			return problem(1+bytes.Count(before, []byte("\n")), "not YAML: a value begins with *, and names no anchor",
				"put it in quotes")
		}
		m := yamlLine.FindStringSubmatch(err.Error())
		line, _ := strconv.Atoi(m[1])
		if grammar.MatchString(m[2]) {
			line++
		}
		return problem(max(line, 1), "not YAML: "+strings.TrimSpace(m[2]), "check indentation, quotes and brackets "+
			"from there on")
	}
	if room := maxExpanded; !fits(doc.Content[0], &room) {
		return problem(1, fmt.Sprintf("the file has more than %d values or %d bytes when its aliases are replaced",
			maxExpanded/valueCost, maxExpanded), "use fewer aliases")
	}
	return doc.Content[0], nil
}

var unknownAnchor = regexp.MustCompile(`unknown anchor '(.*)' referenced`)

// A document may have this many bytes after its aliases are replaced. Each value counts as at least valueCost.
const (
	maxExpanded = 20_000_000
	valueCost   = 100
)

// fits takes the size of a node with its aliases replaced from room, and reports whether that was enough.
func fits(n *yaml.Node, room *int) bool {
	if *room -= max(valueCost, len(n.Value)); *room < 0 {
		return false
	}
	return (n.Alias == nil || fits(n.Alias, room)) &&
		!slices.ContainsFunc(n.Content, func(inner *yaml.Node) bool { return !fits(inner, room) })
}

// derive sets names, and defaults that depend on other keys.
func (c *Config) derive() {
	if _, written := c.at["spool_dir"]; !written {
		c.SpoolDir = Path(defaultSpool(c.File, string(c.SpoolDir)))
	}

	for name, st := range c.Stores {
		st.Name = name
	}
	for name, cl := range c.Clusters {
		cl.Name = name
		if cl.Path == "" {
			cl.Path = name
		}
		cl.localizeControlPlane()
		for i, m := range cl.Members {
			if m.isLocalHere() {
				cl.Members[i].Host = "local"
			}
		}
		if _, written := c.at["clusters."+name+".endpoints"]; !written {
			for _, m := range cl.Members {
				if m.ClientURL != "" {
					cl.Endpoints = append(cl.Endpoints, m.ClientURL)
				}
			}
		}
		c.addDefaultSchedules(cl)
	}
}

// Readable returns what can be read of the configuration that [Find] finds. Without a file, it is empty.
func Readable(named string) *Config {
	if path, err := Find(named); err == nil {
		if cfg, _ := Load(path, os.LookupEnv); cfg != nil {
			return cfg
		}
	}
	return &Config{}
}

// CommandPrefix returns how commands that use a configuration file begin.
func CommandPrefix(named string) string {
	if found, _ := Find(""); found == named {
		return "requorum "
	}
	return message.QuoteCommand("requorum", "-c", named) + " "
}
