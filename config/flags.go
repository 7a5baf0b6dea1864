package config

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/setting"
)

// Flags describe a cluster and its stores on the command line, without a configuration file. Relative paths begin at
// the working directory. ${VAR} has no special meaning.
type Flags struct {
	Cluster         string   // the cluster's name; default: default
	Endpoints       []string // may be empty: list and verify need none
	Stores          []string // URLs: s3://bucket/prefix?region=…, file:///path
	Path            string   // in the stores; default the cluster's name
	TLS             TLS
	Username        string
	Password        string
	PasswordFile    string
	Recipients      []string
	Unencrypted     bool
	IdentityFile    string
	SpoolDir        string // default as in a file for root, else in the user's cache directory
	AllowTmpfsSpool bool
	StatefulSet     *StatefulSet

	Schedules []string // of backups; with any, changes are captured too
	Keep      []string // keys of the retention with their values, such as hourly=48; empty keeps all backups
}

// FoundCluster is the name of a cluster that init or repair has found on a machine, unless the operator gives one.
const FoundCluster = "etcd"

// DefaultCluster is the name of a cluster that flags describe, unless they give one.
const DefaultCluster = "default"

// CommandLine is the name of the file in a configuration from [FromFlags].
const CommandLine = "command line"

// flagNames are the flags that set the keys of such a configuration.
var flagNames = []struct{ key, flag string }{
	{".endpoints", "--endpoints"}, {".path", "--path"},
	{".tls.ca", "--ca"}, {".tls.cert", "--cert"}, {".tls.key", "--key"}, {".tls.server_name", "--server-name"},
	{".username", "--username"}, {".password_file", "--password-file"},
	{".recipients", "--recipient"}, {".identity_file", "--identity-file"}, {"spool_dir", "--spool-dir"},
	{"stores", "--store"}, {".schedules", "--schedule"}, {".retention", "--keep"},
}

// KeyOfFlag returns the key that a flag stands for, without the path of its cluster, or "".
func KeyOfFlag(flag string) string {
	for _, f := range flagNames {
		if f.flag == flag {
			return strings.TrimPrefix(f.key, ".")
		}
	}
	return ""
}

// FromFlags builds a configuration without a file: one cluster and its stores, named main, store2, store3 and so on.
// Its problems name flags.
func FromFlags(f Flags) (*Config, error) {
	if f.Cluster == "" {
		f.Cluster = DefaultCluster
	}
	stores, names, problems := f.storeNodes()
	if problems != nil {
		return nil, problems
	}
	retention, problems := f.retentionNode()
	if problems != nil {
		return nil, problems
	}

	clusters, root := mapping(), mapping()
	set(clusters, f.Cluster, f.clusterNode(names, retention))
	set(root, "clusters", clusters)
	set(root, "stores", stores)
	set(root, "spool_dir", text(f.spoolDir()))
	if f.AllowTmpfsSpool {
		set(root, "allow_tmpfs_spool", &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: "true"})
	}
	dir, err := filepath.Abs(".")
	if err != nil {
		return nil, err
	}
	r := &reader{file: CommandLine, dir: dir, lookup: func(string) (string, bool) { return "", false }}
	c, err := decode(r, root)
	if err == nil {
		c.Clusters[f.Cluster].StatefulSet = f.StatefulSet
		c.Clusters[f.Cluster].flagStore = c.Stores["main"].place()
		return c, nil
	}
	problems, _ = errors.AsType[Problems](err)
	nameFlags(problems, f.Cluster)
	return c, problems
}

// storeNodes returns the stores, and the list of their names.
func (f Flags) storeNodes() (stores, names *yaml.Node, problems Problems) {
	if len(f.Stores) == 0 {
		return nil, nil, Problems{{File: CommandLine, Key: "--store", What: "no store was given",
			Advice: "give --store s3://bucket/prefix or --store DIR"}}
	}
	stores, names = mapping(), list()
	for i, raw := range f.Stores {
		s, err := storeNode(raw)
		if err != nil {
			problems = append(problems, Problem{File: CommandLine, Key: "--store", What: err.Error(),
				Advice: adviseStoreURL(raw)})
			continue
		}
		name := "main"
		if i > 0 {
			name = fmt.Sprintf("store%d", i+1)
		}
		set(stores, name, s)
		set(names, "", text(name))
	}
	return stores, names, problems
}

// adviseStoreURL returns what to write instead of a URL that is not a store's.
func adviseStoreURL(raw string) string {
	if u, err := url.Parse(raw); err == nil && (u.Scheme == "gs" || u.Scheme == "gcs") && !hasLogin.MatchString(raw) {
		return "write 's3://" + u.Host + u.EscapedPath() + "?region=auto&endpoint=https://storage.googleapis.com', " +
			"with an HMAC key in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
	}
	return "write s3://bucket/prefix?region=…&endpoint=…, or file:///path"
}

// clusterNode returns the settings of the cluster. stores is the list of its stores.
func (f Flags) clusterNode(stores, retention *yaml.Node) *yaml.Node {
	tls := mapping()
	set(tls, "ca", text(string(f.TLS.CA)))
	set(tls, "cert", text(string(f.TLS.Cert)))
	set(tls, "key", text(string(f.TLS.Key)))
	set(tls, "server_name", text(f.TLS.ServerName))
	cluster := mapping()
	set(cluster, "endpoints", textList(f.Endpoints))
	set(cluster, "tls", tls)
	set(cluster, "username", text(f.Username))
	set(cluster, "password", text(f.Password))
	set(cluster, "password_file", text(f.PasswordFile))
	set(cluster, "stores", stores)
	set(cluster, "path", text(f.Path))
	set(cluster, "recipients", textList(f.Recipients))
	if f.Unencrypted {
		set(cluster, "unencrypted", &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: "true"})
	}
	set(cluster, "identity_file", text(f.IdentityFile))
	set(cluster, "retention", retention)

	if len(f.Schedules) > 0 {
		schedules := mapping()
		set(schedules, "snapshot", textList(f.Schedules))
		set(cluster, "schedules", schedules)
		set(cluster, "capture", text(DefaultCapture.String()))
	}
	return cluster
}

// retentionNode returns the rules of Keep. The decoder checks their names and values.
func (f Flags) retentionNode() (*yaml.Node, Problems) {
	retention, seen := mapping(), map[string]bool{}
	for _, rule := range f.Keep {
		name, value, _ := strings.Cut(strings.TrimSpace(rule), "=")
		if name == "" || value == "" {
			return nil, Problems{{File: CommandLine, Key: "--keep", What: quote(rule) + " is no rule",
				Advice: "write rules such as hourly=48,daily=14, or last=10, or within=30d"}}
		}
		if seen[name] {
			return nil, Problems{{File: CommandLine, Key: "--keep", What: quote(name) + " is given twice"}}
		}
		seen[name] = true

		node := text(value)
		if _, err := strconv.Atoi(value); err == nil {
			node.Tag = "!!int"
		}
		set(retention, name, node)
	}
	return retention, nil
}

// IsName reports whether a cluster can have a text as its name.
func IsName(text string) bool { return nameForm.MatchString(text) }

// QueueName distinguishes the cluster's captured changes from others in one spool. Clusters that flags describe can
// have the same name, so the place of their backups counts instead.
func (c *Cluster) QueueName() string {
	if c.flagStore == "" {
		return c.Name
	}
	return fmt.Sprintf("flags-%.8x", sha256.Sum256([]byte(c.flagStore+"\n"+c.Path)))
}

// spoolDir returns the spool directory. The default for users other than root is in their cache directory; "" means the
// default of a configuration.
func (f Flags) spoolDir() string {
	if f.SpoolDir == "" {
		return userSpool()
	}
	return f.SpoolDir
}

// nameFlags replaces the keys in problems by the flags that set them.
func nameFlags(problems Problems, cluster string) {
	for i, p := range problems {
		for _, f := range flagNames {
			if f.key == "."+p.lacking {
				problems[i].Advice = setting.AdviseAdding(f.flag)
			}
		}
		key := strings.TrimPrefix(p.Key, "clusters."+cluster)
		for _, f := range flagNames {
			if strings.HasPrefix(key, f.key) {
				problems[i].Key = f.flag
				break
			}
		}
		if rule, isRule := strings.CutPrefix(key, ".retention."); isRule {
			problems[i].Key += " " + rule
		}
	}
}

// ParseStoreURL reads a store from s3://bucket/prefix?parameters or file:///path. The parameters are the keys of that
// kind in a configuration file, without the secrets: a URL is seen in ps and shell histories.
func ParseStoreURL(raw string) (*Store, error) {
	c, err := FromFlags(Flags{Stores: []string{raw}})
	if err != nil {
		return nil, err
	}
	return c.Stores["main"], nil
}

// hasLogin matches a URL with a user, or with a password, which can have slashes.
var hasLogin = regexp.MustCompile(`^[^/]*//([^/?#]*@|[^/?#]*:.*@)`)

func storeNode(raw string) (*yaml.Node, error) {
	if hasLogin.MatchString(raw) {
		return nil, errors.New("a store's URL with a user or a key in it would be seen in ps; use the AWS " +
			"environment variables or a profile")
	}
	u, err := url.Parse(raw)
	if err != nil {
		if ue, ok := errors.AsType[*url.Error](err); ok {
			err = ue.Err
		}
		return nil, fmt.Errorf("a store's URL that is none: %w", err)
	}
	if u.Fragment != "" {
		return nil, fmt.Errorf("%s: a # in a store's URL is written as %%23", quote(raw))
	}
	all := kinds[storeSettings](Store{})
	i := slices.IndexFunc(all, func(k kind[storeSettings]) bool { return k.key == u.Scheme })
	if i < 0 {
		return nil, fmt.Errorf("%s is no store's URL", quote(raw))
	}
	place, err := all[i].settings.FromURL(u)
	if err != nil {
		return nil, err
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("the parameters of %s: %w", quote(raw), err)
	}
	s, inner := mapping(), mapping()
	for _, name := range sortedKeys(place) {
		set(inner, name, text(place[name]))
	}
	if err := parameters(inner, query, place, all[i].typ); err != nil {
		return nil, err
	}
	set(s, u.Scheme, inner)
	return s, nil
}

// parameters adds the query of a store's URL to the settings of the store. place has the keys that are already set.
func parameters(into *yaml.Node, query url.Values, place map[string]string, settings reflect.Type) error {
	known := fields(settings)
	for _, name := range sortedKeys(query) {
		value := query[name]
		_, taken := place[name]
		i := slices.IndexFunc(known, func(f field) bool { return f.name == name && !taken })
		switch {
		case i < 0:
			return fmt.Errorf("a store's URL has the unknown parameter %s: %s", quote(name), similarKey(name, settings))
		case known[i].typ == reflect.TypeFor[Secret]():
			return fmt.Errorf("%s in a store's URL would be seen in ps; write it in a configuration file", name)
		case len(value) > 1 || value[0] == "":
			return fmt.Errorf("the parameter %s of a store's URL needs exactly one value", name)
		}
		n := text(value[0])
		if known[i].typ.Kind() == reflect.Bool {
			n.Tag = "!!bool"
		}
		set(into, name, n)
	}
	return nil
}

// The functions below build YAML nodes. set leaves out what is empty.

func mapping() *yaml.Node { return &yaml.Node{Kind: yaml.MappingNode, Tag: "!!map"} }

func list() *yaml.Node { return &yaml.Node{Kind: yaml.SequenceNode, Tag: "!!seq"} }

// text returns a node for a text in which dollar signs have no special meaning.
func text(s string) *yaml.Node {
	n := &yaml.Node{}
	n.SetString(strings.ReplaceAll(s, "$", "$$"))
	return n
}

func textList(values []string) *yaml.Node {
	l := list()
	for _, v := range values {
		l.Content = append(l.Content, text(v))
	}
	return l
}

func set(into *yaml.Node, key string, value *yaml.Node) {
	switch {
	case value.Kind == yaml.ScalarNode && value.Value == "" || value.Kind != yaml.ScalarNode && len(value.Content) == 0:
	case into.Kind == yaml.MappingNode:
		addKey(into, key, value)
	default:
		into.Content = append(into.Content, value)
	}
}

// addKey adds a key to a mapping.
func addKey(into *yaml.Node, key string, value *yaml.Node) {
	k := &yaml.Node{}
	k.SetString(key)
	into.Content = append(into.Content, k, value)
}
