package setup

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/hostapi"
)

// settingsURL is the page of the manual about the configuration.
const settingsURL = "https://github.com/requorum/requorum/blob/main/docs/reference/configuration.md"

// A Draft is a configuration that init writes.
type Draft struct {
	config.Flags
	Host        string // the name of this machine
	found       *FoundCluster
	isForRepair bool     // no service will use it
	mounted     []string // those of Stores that are on a separate disk

	IsForCron  bool   // cron takes the backups, and no service
	SigningKey string // the file, or ""
	Signers    []config.Signer
}

// Draft returns the configuration with the settings of flags, but with the endpoints and TLS files by which the cluster
// was reached.
func (c *FoundCluster) Draft(f config.Flags, host string) Draft {
	f.Endpoints, f.TLS, f.IdentityFile = c.reached.Endpoints, c.reached.TLS, absolute(f.IdentityFile)
	return Draft{Flags: f, Host: host, found: c}
}

// DescribeNames returns the names that the operator may not have chosen, and will see in later messages.
func (d Draft) DescribeNames() string {
	if len(d.Stores) == 1 {
		return fmt.Sprintf("cluster name: %q, store name: %q", d.Cluster, storeName(0))
	}
	return fmt.Sprintf("cluster name: %q", d.Cluster)
}

// Complete reports whether the configuration has all that a restore needs to know about the members.
func (d Draft) Complete() bool { return d.found.complete() }

// Distribution is [FoundCluster.Distribution].
func (d Draft) Distribution() kube.Distribution { return d.found.Distribution() }

// Text returns the configuration file. It has only keys whose defaults do not fit.
func (d Draft) Text() string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	if d.isForRepair {
		line("# Written by requorum repair on %s. The next repair replaces it, unless you edit it.", d.Host)
	} else {
		line(message.InitMark+" on %s. All settings: %s", d.Host, settingsURL)
	}
	var names []string
	for i := range d.Stores {
		names = append(names, storeName(i))
	}
	line("clusters:\n%sstores:", d.clusterText(names))
	for i, s := range d.Stores {
		line("  %s: %s", storeName(i), d.storeText(s))
	}
	if d.found.localUser != "" {
		line("ssh:\n%s", d.localUserText())
	}
	if d.SpoolDir != "" {
		line("spool_dir: %s", setting.Scalar(absolute(d.SpoolDir)))
	}
	if d.AllowTmpfsSpool {
		line("allow_tmpfs_spool: true")
	}
	return b.String()
}

func (d Draft) localUserText() string {
	return "  local_user: " + setting.Scalar(d.found.localUser) + " # root logs in with this user's SSH keys"
}

// addLocalUser names the user whose SSH keys were needed, if there is one.
func (d Draft) addLocalUser(edit *config.Edit) {
	if d.found.localUser != "" {
		edit.Append("ssh", d.localUserText()+"\n")
	}
}

// clusterText returns the entry below clusters. stores are the names of its stores.
func (d Draft) clusterText(stores []string) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("  %s:", setting.Scalar(d.Cluster))
	switch {
	case !d.Complete():
		line("    endpoints: %s", inlineList(d.allEndpoints()))
	case !d.reachedAsListed() || d.found.reached.StatefulSet != nil:
		line("    endpoints: %s", inlineList(d.askedEndpoints()))
	}
	if tls := inlineMap("ca", absolute(d.TLS.CA), "cert", absolute(d.TLS.Cert), "key", absolute(d.TLS.Key),
		"server_name", d.serverName()); tls != "{}" {
		line("    tls: %s", tls)
	}
	if d.Username != "" {
		line("    username: %s\n    password_file: %s", setting.Scalar(d.Username), setting.Scalar(absolute(d.PasswordFile)))
	}
	line("    stores: %s", inlineList(stores))
	if d.Path != "" {
		line("    path: %s", setting.Scalar(d.Path))
	}
	if len(d.Recipients) > 0 {
		line("    recipients: %s", inlineList(d.Recipients))
	}
	if d.Unencrypted {
		line("    unencrypted: true")
	}
	if d.IdentityFile != "" {
		line("    identity_file: %s # decrypts the backups: keep a copy elsewhere",
			setting.Scalar(d.IdentityFile))
	}
	if d.SigningKey != "" {
		line("    signing_key_file: %s # signs new backups\n    signers: %s", setting.Scalar(d.SigningKey),
			inlineList(setting.Texts(d.Signers)))
	}
	switch {
	case d.IsForCron:
		line("    schedules: {snapshot: %q} # as in the crontab; cron does not read this", config.DefaultSnapshot)
		line("    objectives: {rpo: 90m} # requorum check reports an older backup")
	case !d.isForRepair:
		line("    schedules: # as in a crontab, in UTC; a run may begin up to a minute late")
		line("      snapshot: %q # takes a backup", config.DefaultSnapshot)
		line("      verify: %q # reads backups back, and checks them", config.DefaultVerify)
		if len(d.Recipients) == 0 || d.IdentityFile != "" { // a drill decrypts a backup
			line("      drill: \"@weekly\" # rehearses a restore on this machine")
		}
		line("    capture: %s # how often serve captures changes; 0s is never", config.DefaultCapture)
	}
	if !d.isForRepair {
		line("    retention: %s", config.SuggestedRetention)
		line("      # keeps all backups of the last day, plus one per hour for 48 hours,")
		line("      # one per day for 14 days, and one per week for 8 weeks")
	}
	if name := d.Distribution(); name != "" {
		line("    distribution: %s # it restores etcd itself: requorum restore names the steps", name)
	} else {
		d.writeMembers(line)
	}
	d.writeKubernetes(line)
	d.writeAgents(line)
	return b.String()
}

func (d Draft) writeAgents(line func(string, ...any)) {
	if len(d.found.scopes)+len(d.found.locks) > 0 || d.found.kubernetes != "" {
		line("    agents: # clients that a restore waits for")
	}
	if d.found.kubernetes != "" {
		line("      - kubernetes: %s", inlineMap("prefix", d.found.kubernetes))
	}
	for _, s := range d.found.scopes {
		line("      - %s", s.entry())
	}
	for _, l := range d.found.locks {
		line("      - %s", l.entry())
	}
}

// askedEndpoints returns the endpoints that were asked, as addresses.
func (d Draft) askedEndpoints() (all []string) {
	for _, e := range d.Endpoints {
		if address := toAddress(e, nil); !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// HasEndpointOf reports whether the cluster was found at an endpoint of a configured cluster.
func (d Draft) HasEndpointOf(cl *config.Cluster) bool {
	isConfigured := func(e string) bool { return findURL(setting.Texts(cl.Endpoints), e) != "" }
	return slices.ContainsFunc(slices.Concat(d.Endpoints, d.askedEndpoints()), isConfigured)
}

// allEndpoints returns the endpoints that were asked, and those of the other members.
func (d Draft) allEndpoints() []string {
	all := slices.DeleteFunc(slices.Clone(d.Endpoints), network.IsUnspecifiedURL)
	for _, m := range d.found.members {
		switch c := m.container; {
		case c.isInside() && m.host == "": // its client URL needs the member
			all = append(slices.DeleteFunc(all, func(e string) bool { return e == c.ClientURL }), c.Endpoint)
		case len(m.ClientURLs) == 0 || slices.Contains(d.found.unreached, m.ClientURLs[0]):
		case !slices.ContainsFunc(all, m.isAt) && findURL(all, m.clientURL()) == "":
			all = append(all, m.clientURL())
		}
	}
	if len(all) == 0 {
		return d.askedEndpoints()
	}
	return all
}

// serverName returns the name in the certificate of etcd if [Draft.allEndpoints] do not have it, or "".
func (d Draft) serverName() string {
	for _, m := range d.found.members {
		u, err := url.Parse(m.container.ClientURL)
		if err == nil && u.Scheme == "https" && !d.Complete() && m.container.Endpoint != m.container.ClientURL {
			return cmp.Or(d.TLS.ServerName, u.Hostname())
		}
	}
	return d.TLS.ServerName
}

// reachedAsListed reports whether the endpoints are client URLs of the members, which are the default.
func (d Draft) reachedAsListed() bool {
	return !slices.ContainsFunc(d.Endpoints, func(e string) bool {
		return !slices.ContainsFunc(d.found.members, func(m foundMember) bool {
			return slices.Contains(m.ClientURLs, e) || m.isAt(e) && strings.HasPrefix(e, "http:") // no name is verified
		})
	})
}

func (m foundMember) isAt(endpoint string) bool { return findURL(m.ClientURLs, endpoint) != "" }

// writeMembers writes the members. If something about them is unknown, all are a comment, because a restore rebuilds
// exactly those that are listed.
func (d Draft) writeMembers(line func(string, ...any)) {
	if s := d.found.reached.StatefulSet; s != nil {
		line("    statefulset:\n      name: %s\n      image: %s # of this version of requorum, for the pods of a restore",
			setting.Scalar(s.Name), setting.Scalar(s.Image))
		for _, key := range [][2]string{{"kubeconfig", absolute(s.Kubeconfig)}, {"context", s.Context}} {
			if key[1] != "" {
				line("      %s: %s", key[0], setting.Scalar(key[1]))
			}
		}
		if len(s.Flags) > 0 {
			line("      flags: %s", inlineList(s.Flags))
		}
		return
	}
	comment := ""
	if !d.Complete() {
		what := "init could not see all of them: replace each ?"
		if d.found.unusable != nil {
			what = "init has warned of one: correct it"
		}
		line(message.MissingMembers+" %s and remove the # before these lines.", what)
		comment = "# "
	}
	known := func(value string) string {
		if value == "" {
			return "?"
		}
		return setting.Scalar(value)
	}
	line("    %smembers:", comment)
	for _, m := range d.found.members {
		var flags hostapi.Flags
		if m.flags != nil {
			flags = *m.flags
		}
		line("    %s  - name: %s", comment, known(cmp.Or(flags.Name, m.Name))) // with its control characters
		if m.problem != nil {
			line("    %s    # %s", comment, oneLine(m.problem))
		}
		if m.container.Obstacle != "" {
			line("    %s    # %s", comment, message.SafeLine(m.container.Obstacle))
		}
		if m.host != "" || m.flags == nil {
			line("    %s    host: %s", comment, known(cmp.Or(m.host, cluster.SSHHost("root", m.machineURLs()))))
		} else if host := d.hostFromElsewhere(m); host != "" {
			line("    %s    host: %s", comment, setting.Scalar(host))
			line("    %s    local_on: %s # on this machine, no SSH is used", comment, setting.Scalar(d.Host))
		}
		line("    %s    peer_url: %s", comment, known(first(m.PeerURLs)))
		line("    %s    client_url: %s", comment, known(m.clientURL()))
		line("    %s    data_dir: %s", comment, known(flags.DataDir))
		if flags.WALDir != "" {
			line("    %s    wal_dir: %s", comment, setting.Scalar(flags.WALDir))
		}
		switch s := m.service; {
		case s == hostapi.Service{} && m.flags == nil:
			line("    %s    service: {systemd: ?}", comment)
		case s == hostapi.Service{}:
			line("    %s    # init found no unit for it, and repeats only your own commands with an absolute", comment)
			line("    %s    # --data-dir or --config-file and no ETCD_ variables. A unit is {systemd: NAME}.", comment)
			line("    %s    service: {start: ?, stop: ?, status: ?}", comment)
		case !s.Kind().Properties().IsScripted:
			line("    %s    service: %s", comment,
				inlineMap("systemd", s.Systemd, "static_pod", s.StaticPod, "docker", s.Docker))
		default:
			line("    %s    service:", comment)
			line("    %s      # A restore starts etcd with this command.", comment)
			line("    %s      start: %s", comment, setting.Scalar(s.Start))
			line("    %s      # If you later run etcd under systemd, replace the line above by:", comment)
			line("    %s      # systemd: etcd.service", comment)
		}
	}
}

// hostFromElsewhere returns how other machines reach a member on this machine, with the user that has logged in on
// the other members. It returns "" if the peer URL does not show that.
func (d Draft) hostFromElsewhere(m foundMember) string {
	peer, err := url.Parse(first(m.PeerURLs))
	if err != nil || d.isForRepair || d.Host == "" || network.IsLoopbackHost(peer.Hostname()) || m.container.isInside() {
		return ""
	}
	if net.ParseIP(peer.Hostname()) != nil && !network.IsOwnAddress(peer.Hostname()) {
		return ""
	}
	for _, other := range d.found.members {
		if u, err := url.Parse(other.host); err == nil && other.host != "" && other.flags != nil {
			return cluster.SSHHost(u.User.Username(), m.PeerURLs)
		}
	}
	return cluster.SSHHost("root", m.PeerURLs)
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
func (d Draft) storeText(raw string) string {
	u, err := url.Parse(raw)
	if err != nil || u.Scheme == "file" {
		path := "path: " + setting.Scalar(absolute(u.Path))
		if slices.Contains(d.mounted, raw) {
			return "{file: {" + path + ", mounted: true}} # nothing is written while its disk is not mounted"
		}
		return "{file: {" + path + "}}"
	}
	all := []string{"bucket", u.Host, "prefix", strings.Trim(u.Path, "/")}
	if u.Scheme == "azure" {
		all[0] = "container"
	}
	query := u.Query()
	for _, name := range []string{"account", "region", "endpoint", "ca", "server_name", "profile", "storage_class",
		"sse", "kms_key", "lock", "lock_mode"} {
		all = append(all, name, query.Get(name))
	}
	text := inlineMap(all...)
	if style := query.Get("path_style"); style != "" { // a truth value, so without quotes
		text = strings.TrimSuffix(text, "}") + ", path_style: " + style + "}"
	}
	return "{" + u.Scheme + ": " + text + "}"
}

// absolute returns a path that depends neither on the working directory nor on a process, or "" for an empty one.
func absolute[P ~string](path P) string {
	if inHome, err := config.ExpandHome(string(path)); err == nil { // else the flags were rejected
		path = P(inHome)
	}

	if abs, err := filepath.Abs(string(path)); err == nil && path != "" {
		return disk.Lasting(abs)
	}
	return string(path)
}

// inlineList writes a list on one line.
func inlineList(items []string) string {
	written := make([]string, len(items))
	for i, item := range items {
		written[i] = setting.Scalar(item)
	}
	return "[" + strings.Join(written, ", ") + "]"
}

// inlineMap writes a mapping on one line, from names and values. Empty values are left out.
func inlineMap(all ...string) string {
	var written []string
	for i := 0; i+1 < len(all); i += 2 {
		if all[i+1] != "" {
			written = append(written, all[i]+": "+setting.Scalar(all[i+1]))
		}
	}
	return "{" + strings.Join(written, ", ") + "}"
}
