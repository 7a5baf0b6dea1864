package main

import (
	"cmp"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/requorum/requorum/restore"
)

// A draft is a configuration that init writes.
type draft struct {
	sourceFlags
	Name, Host string
	found      *foundCluster
	identity   string
}

// text returns the configuration file. It has only keys whose defaults do not fit.
func (d draft) text() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("# Written by requorum init on %s. docs/reference/configuration.md explains all keys.", d.Host)
	line("clusters:\n  %s:", scalar(d.Name))
	switch {
	case !d.found.complete():
		line("    endpoints: %s", inlineList(d.allEndpoints()))
	case !d.reachedAsListed():
		line("    endpoints: %s", inlineList(d.endpoints))
	}
	if tls := inlineMap("ca", absolute(d.ca), "cert", absolute(d.crt), "key", absolute(d.key), "server_name",
		d.serverName); tls != "{}" {
		line("    tls: %s", tls)
	}
	if d.username != "" {
		line("    username: %s\n    password_file: %s", scalar(d.username), scalar(absolute(d.passwordFile)))
	}
	var names []string
	for i := range d.stores {
		names = append(names, storeName(i))
	}
	line("    stores: %s", inlineList(names))
	if d.path != "" {
		line("    path: %s", scalar(d.path))
	}
	if len(d.recipients) > 0 {
		line("    recipients: %s", inlineList(d.recipients))
	}
	if d.identity != "" {
		line("    identity_file: %s # without it, nobody can read the backups: keep a copy elsewhere",
			scalar(d.identity))
	}
	line("    schedules: # in UTC, for requorum serve")
	line("      snapshot: \"@hourly\"\n      verify: \"@daily\"\n      # drill: \"@weekly\" # rehearses a restore on " +
		"this machine")
	line("    retention: {hourly: 48, daily: 14, weekly: 8}")
	d.writeMembers(line)
	if len(d.found.patroni) > 0 {
		line("    agents: # clients that a restore waits for")
	}
	for _, s := range d.found.patroni {
		namespace := ""
		if s.namespace != "" && s.namespace != patroniNamespace {
			namespace = ", namespace: " + scalar(s.namespace)
		}
		line("      - patroni: {scope: %s%s, rest: %s}", scalar(s.name), namespace, inlineList(s.rest))
	}
	line("stores:")
	for i, s := range d.stores {
		line("  %s: %s", storeName(i), storeText(s))
	}
	if d.spoolDir != "" {
		line("spool_dir: %s", scalar(absolute(d.spoolDir)))
	}
	if d.tmpfs {
		line("allow_tmpfs_spool: true")
	}
	return b.String()
}

// allEndpoints returns the endpoints that were asked, and those of the other members.
func (d draft) allEndpoints() []string {
	all := slices.Clone(d.endpoints)
	for _, m := range d.found.members {
		if len(m.ClientURLs) > 0 && !shareElement(m.ClientURLs, all) {
			all = append(all, m.ClientURLs[0])
		}
	}
	return all
}

// reachedAsListed reports whether the endpoints are client URLs of the members, which are the default.
func (d draft) reachedAsListed() bool {
	return !slices.ContainsFunc(d.endpoints, func(e string) bool {
		return !slices.ContainsFunc(d.found.members, func(m foundMember) bool {
			return slices.Contains(m.ClientURLs, e)
		})
	})
}

// writeMembers writes the members. If something about them is unknown, all are a comment, because a restore rebuilds
// exactly those that are listed.
func (d draft) writeMembers(line func(string, ...any)) {
	comment := ""
	if !d.found.complete() {
		line("    # A restore needs the members. init could not see all of them: replace each ? and remove the " +
			"# before these lines.")
		comment = "# "
	}
	known := func(value string) string {
		if value == "" {
			return "?"
		}
		return scalar(value)
	}
	line("    %smembers:", comment)
	for _, m := range d.found.members {
		line("    %s  - name: %s", comment, known(m.Name))
		if m.problem != nil {
			line("    %s    # %s", comment, oneLine(m.problem))
		}
		if m.host != "" || m.flags == nil {
			line("    %s    host: %s", comment, known(cmp.Or(m.host, sshHost("root", m.PeerURLs))))
		}
		line("    %s    peer_url: %s", comment, known(first(m.PeerURLs)))
		line("    %s    client_url: %s", comment, known(first(m.ClientURLs)))
		var flags restore.Flags
		if m.flags != nil {
			flags = *m.flags
		}
		line("    %s    data_dir: %s", comment, known(flags.DataDir))
		if flags.WALDir != "" {
			line("    %s    wal_dir: %s", comment, scalar(flags.WALDir))
		}
		switch s := m.service; {
		case s == restore.Service{}:
			line("    %s    service: {systemd: ?}", comment)
		case s.Start == "":
			line("    %s    service: %s", comment, inlineMap("systemd", s.Systemd, "static_pod", s.StaticPod))
		default:
			line("    %s    service: # it was started by hand: these commands repeat that", comment)
			line("    %s      start: %s", comment, scalar(s.Start))
			line("    %s      stop: %s", comment, scalar(s.Stop))
			line("    %s      status: %s", comment, scalar(s.Status))
		}
	}
}

func first(list []string) string {
	if len(list) == 0 {
		return ""
	}
	return list[0]
}

func storeName(i int) string {
	if i == 0 {
		return "main"
	}
	return fmt.Sprintf("store%d", i+1)
}

// storeText writes a store from its URL, which was checked before. The parameters of a bucket are the keys of its
// configuration.
func storeText(raw string) string {
	u, err := url.Parse(raw)
	if err != nil || u.Scheme == "file" {
		return "{file: " + inlineMap("path", u.Path) + "}"
	}
	all := []string{"bucket", u.Host, "prefix", strings.Trim(u.Path, "/")}
	query := u.Query()
	for _, name := range []string{"region", "endpoint", "ca", "profile", "storage_class", "sse", "kms_key"} {
		all = append(all, name, query.Get(name))
	}
	text := inlineMap(all...)
	if style := query.Get("path_style"); style != "" { // a truth value, so without quotes
		text = strings.TrimSuffix(text, "}") + ", path_style: " + style + "}"
	}
	return "{s3: " + text + "}"
}

func absolute(path string) string {
	if path == "" {
		return ""
	}
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}

var (
	plainScalar = regexp.MustCompile(`^[A-Za-z/][A-Za-z0-9/_.@-]*(:[A-Za-z0-9/_.@-]+)*$`)
	yamlWord    = regexp.MustCompile(`(?i)^(true|false|yes|no|on|off|null|y|n)$`)
)

// dollars escapes what the configuration would replace.
var dollars = strings.NewReplacer("${", "$${", "$$", "$$$$")

// scalar writes a text as YAML, in quotes if it needs them.
func scalar(text string) string {
	text = dollars.Replace(text)
	if plainScalar.MatchString(text) && !yamlWord.MatchString(text) {
		return text
	}
	if !strings.Contains(text, "'") && strconv.CanBackquote(text) {
		return "'" + text + "'"
	}
	return strconv.Quote(text)
}

// inlineList writes a list on one line.
func inlineList(items []string) string {
	written := make([]string, len(items))
	for i, item := range items {
		written[i] = scalar(item)
	}
	return "[" + strings.Join(written, ", ") + "]"
}

// inlineMap writes a mapping on one line, from names and values. Empty values are left out.
func inlineMap(all ...string) string {
	var written []string
	for i := 0; i+1 < len(all); i += 2 {
		if all[i+1] != "" {
			written = append(written, all[i]+": "+scalar(all[i+1]))
		}
	}
	return "{" + strings.Join(written, ", ") + "}"
}
