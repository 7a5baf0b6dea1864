package local

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/restore"
)

// parseSettings returns etcd's settings by flag name. Flags override environment variables. Boolean flags without a
// value are "true".
func parseSettings(args, env []string) map[string]string {
	set := map[string]string{}
	for _, e := range env {
		if name, value, ok := strings.Cut(e, "="); ok && strings.HasPrefix(name, "ETCD_") {
			set[strings.ReplaceAll(strings.ToLower(name[len("ETCD_"):]), "_", "-")] = value
		}
	}
	for i := 0; i < len(args); i++ {
		name := strings.TrimLeft(args[i], "-")
		if name == args[i] || len(args[i])-len(name) > 2 || name == "" {
			continue
		}
		if n, value, ok := strings.Cut(name, "="); ok {
			set[n] = value
			continue
		}
		if i+1 < len(args) && !strings.HasPrefix(args[i+1], "-") && !booleanFlags[name] {
			set[name] = args[i+1]
			i++
		} else {
			set[name] = "true"
		}
	}
	return set
}

// booleanFlags are flags of etcd without a separate value that can precede a flag that matters.
var booleanFlags = map[string]bool{"force-new-cluster": true, "client-cert-auth": true, "peer-client-cert-auth": true,
	"auto-tls":      true,
	"peer-auto-tls": true, "pre-vote": true, "enable-pprof": true, "strict-reconfig-check": true, "enable-v2": true,
	"logger-console":        true,
	"initial-corrupt-check": true, "experimental-initial-corrupt-check": true, "unsafe-no-fsync": true,
	"socket-reuse-port": true, "socket-reuse-address": true}

// readProcessFlags returns the settings of the member's running etcd and its account, or nil.
func (p *memberDirs) readProcessFlags(ctx context.Context, running []restore.Process) (*restore.Flags, account) {
	owns := func(proc process) bool {
		if p.isOwnedBy(proc) {
			return true
		}
		user := p.service().forecast(ctx).owner // who gets a data dir that is lost
		return user != nil && user.uid == proc.uid
	}
	for _, found := range running {
		proc, ok := readProcess(found.PID, owns)
		if !ok {
			continue
		}
		if set := parseSettings(proc.argv[1:], proc.env); set["data-dir"]+set["name"]+set["config-file"] != "" {
			return p.flagsOfProcess(proc), proc.account
		}
	}
	return nil, account{}
}

// flagsOfProcess returns the settings of an etcd process.
func (p *memberDirs) flagsOfProcess(proc process) *restore.Flags {
	return p.flagsOf(parseSettings(proc.argv[1:], proc.env), settingsOrigin{from: fmt.Sprintf("process %d", proc.pid),
		complete: true, defaults: true, cwd: proc.cwd, program: proc.root + proc.program, account: proc.account})
}

// ownsNamedDirs reports whether the user of an etcd process owns the data dir and the WAL dir that it names.
func ownsNamedDirs(proc process) bool {
	f := (&memberDirs{}).flagsOfProcess(proc)
	return f.DataDir != "" && proc.owns(proc.path(f.DataDir)) && (f.WALDir == "" || proc.owns(proc.path(f.WALDir)))
}

// splitWords splits a command like a shell. plain is false if a shell would expand something.
func splitWords(text string) (words []string, plain bool) {
	plain = !strings.ContainsAny(text, "$`*?\n")
	var word strings.Builder
	started := false
	end := func() {
		if started {
			words = append(words, word.String())
			word.Reset()
			started = false
		}
	}
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == ' ' || c == '\t' || c == '\n':
			end()
		case c == ';' || c == '&' || c == '|':
			end()
			words = append(words, string(c))
		case c == '\\' && i+1 < len(text):
			i++
			word.WriteByte(text[i])
			started = true
		case c == '\'' || c == '"':
			started = true
			for i++; i < len(text) && text[i] != c; i++ {
				if c == '"' && text[i] == '\\' && i+1 < len(text) {
					i++
				}
				word.WriteByte(text[i])
			}
		default:
			word.WriteByte(c)
			started = true
		}
	}
	end()
	return words, plain
}

// settingsOrigin is where settings were found.
type settingsOrigin struct {
	from     string // for a person
	cwd      string // that relative paths refer to, empty if not known
	account         // that reads the config file; paths refer to its root
	program  string
	complete bool // all settings were seen
	defaults bool // the working directory is known for sure, so even etcd's own data dir is
	// where a path of a container is on this machine, empty if nowhere; nil: root applies
	host func(path string) string
}

// flagsOf converts settings to paths and addresses of this machine.
func (p *memberDirs) flagsOf(set map[string]string, o settingsOrigin) *restore.Flags {
	abs := func(path string) string {
		if path == "" || filepath.IsAbs(path) || o.cwd == "" {
			return path
		}
		return filepath.Join(o.cwd, path)
	}
	file := func(path string) string {
		switch path = abs(path); {
		case path == "":
			return ""
		case o.host != nil:
			return o.host(path)
		case o.root != "":
			return filepath.Join(o.root, path)
		}
		return path
	}
	dir := func(path string) string {
		if path = abs(path); path != "" && o.host != nil {
			path = o.host(path)
		}
		return p.configuredPath(o.root, path)
	}
	if name := set["config-file"]; name != "" {
		data, err := o.readFile(file(name))
		if err != nil {
			return &restore.Flags{From: o.from + ", whose config file cannot be read", Program: o.program}
		}
		// With a config file etcd ignores all other flags and the environment.
		set = parseConfigFile(data)
		o.from += ", config file " + abs(name)
	}
	list := func(name string) []string {
		if set[name] == "" {
			return nil
		}
		return strings.Split(set[name], ",")
	}
	if o.defaults {
		if set["name"] == "" {
			set["name"] = "default"
		}
		if set["data-dir"] == "" && o.cwd != "" {
			set["data-dir"] = set["name"] + ".etcd"
		}
	}
	f := &restore.Flags{From: o.from, Program: o.program, Complete: o.complete, Name: set["name"],
		DataDir: dir(set["data-dir"]), WALDir: dir(set["wal-dir"]),
		ListenPeer: list("listen-peer-urls"), ListenClient: list("listen-client-urls"),
		AdvertisePeer: list("initial-advertise-peer-urls"), AdvertiseClient: list("advertise-client-urls"),
		ForceNewCluster: set["force-new-cluster"] == "true"}
	f.QuotaBytes, _ = strconv.ParseInt(set["quota-backend-bytes"], 10, 64)
	f.MetricsURLs = list("listen-metrics-urls")
	f.ClientCA = file(set["trusted-ca-file"])
	if ms, err := strconv.ParseInt(set["election-timeout"], 10, 32); err == nil {
		f.ElectionTimeout = time.Duration(ms) * time.Millisecond
	}
	f.KeyPairs, f.TLSFiles = tlsFiles(set, file)
	return f
}

// tlsFiles returns the certificates with their keys, and all TLS files. path returns the path of a file on this
// machine.
func tlsFiles(set map[string]string, path func(string) string) (pairs []restore.KeyPair, files []string) {
	for _, kind := range []string{"", "client-", "peer-"} {
		if cert, key := path(set[kind+"cert-file"]), path(set[kind+"key-file"]); cert != "" && key != "" {
			pairs = append(pairs, restore.KeyPair{Cert: cert, Key: key})
		}
	}
	for _, name := range []string{"cert-file", "key-file", "trusted-ca-file", "client-cert-file", "client-key-file",
		"peer-cert-file", "peer-key-file", "peer-trusted-ca-file"} {
		if file := path(set[name]); file != "" {
			files = append(files, file)
		}
	}
	return pairs, files
}

// parseConfigFile reads the flat keys of etcd's YAML configuration, and the file names in its TLS sections.
func parseConfigFile(data []byte) map[string]string {
	set := map[string]string{}
	section := ""
	for line := range strings.Lines(string(data)) {
		line = strings.TrimRight(line, " \t\r\n")
		trimmed := strings.TrimSpace(line)
		if trimmed == "" || trimmed[0] == '#' {
			continue
		}
		name, value, ok := strings.Cut(trimmed, ":")
		if !ok {
			continue
		}
		if value = strings.TrimSpace(value); !strings.HasPrefix(value, `"`) && !strings.HasPrefix(value, "'") {
			if i := strings.Index(value, " #"); i >= 0 {
				value = strings.TrimSpace(value[:i])
			}
		}
		value = strings.Trim(value, `"'`)
		if line[0] != ' ' && line[0] != '\t' {
			section = name
			set[name] = value
			continue
		}
		switch section {
		case "client-transport-security":
			set[name] = value
		case "peer-transport-security":
			set["peer-"+name] = value
		}
	}
	return set
}

var etcdVersion = regexp.MustCompile(`(?i)etcd version: v?(\d+\.\d+\.\d+)`)

// askVersion asks the program for its version. It returns "" if it is not etcd.
func askVersion(ctx context.Context, as account, program string) string {
	if !strings.HasPrefix(filepath.Base(program), "etcd") {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := as.run(ctx, program, "--version")
	if err != nil {
		return ""
	}
	if m := etcdVersion.FindSubmatch(out); m != nil {
		return string(m[1])
	}
	return ""
}

// checkTLSFiles checks the TLS files of etcd: a server that cannot read them does not start.
func checkTLSFiles(as account, files []string, now time.Time) []restore.Problem {
	var found []restore.Problem
	for _, file := range files {
		data, err := as.readFile(file)
		if errors.Is(err, errOtherUser) {
			continue // etcd may be able to read it
		}
		if err != nil {
			found = append(found, restore.Problem{Check: "tls files", Detail: err.Error()})
			continue
		}
		for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
			if block.Type != "CERTIFICATE" {
				continue
			}
			cert, err := x509.ParseCertificate(block.Bytes)
			switch {
			case err != nil:
				found = append(found, restore.Problem{Check: "tls files", Detail: fmt.Sprintf("%s: %v", file, err)})
			case now.After(cert.NotAfter):
				found = append(found, restore.Problem{Check: "tls files",
					Detail: fmt.Sprintf("%s: the certificate of %s expired at %s",
						file, cert.Subject, cert.NotAfter.Format(time.RFC3339))})
			}
		}
		if !bytes.Contains(data, []byte("-----BEGIN")) {
			found = append(found, restore.Problem{Check: "tls files", Detail: file + " holds no PEM data"})
		}
	}
	return found
}
