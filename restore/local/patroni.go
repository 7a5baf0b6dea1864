package local

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/restore"
)

// A PatroniNode is what a Patroni node of this machine has on its disk. Patroni's REST API does not start without etcd,
// and then this is all that is known of the node. The scope of a Citus node is the number of its group, in the
// namespace <namespace>/<scope>.
type PatroniNode struct {
	Scope     string `json:"scope"`
	Namespace string `json:"namespace"` // "" for Patroni's default
	REST      string `json:"rest"`      // host:port, as other machines reach it
	// Config is the dynamic configuration that the node saw last, and Saved is when that changed.
	Config   json.RawMessage `json:"config,omitempty"`
	Saved    time.Time       `json:"saved,omitzero"`
	SystemID string          `json:"system_identifier,omitempty"` // of PostgreSQL
	Problem  string          `json:"problem,omitempty"`           // why one of them is missing
	Written  time.Time       `json:"written,omitzero"`            // when PostgreSQL last wrote WAL
	Timeline int64           `json:"timeline,omitempty"`          // of that WAL
	Standby  bool            `json:"standby,omitempty"`           // the data may not be a primary's
	Promoted time.Time       `json:"promoted,omitzero"`           // when its newest timeline began
	// Forks has the LSN at which its newest timeline has left the one before, by the number of the newest.
	Forks map[int64]uint64 `json:"forks,omitempty"`
}

// patroniFiles are where packages have the configuration of a Patroni that does not run.
var patroniFiles = []string{"/etc/patroni", "/etc/patroni.yml", "/etc/patroni.yaml"}

// PatroniNodes returns the Patroni nodes of this machine, whether Patroni runs or not. It only reads, and needs the
// rights of root or of PostgreSQL's user.
//
// Every user can start a Patroni with a data dir, a scope and a REST port of their choice; the port is free while the
// real one waits for etcd. So a node has settings only if root has chosen its user, and if no other such user claims
// the same scope and port. Otherwise it has a Problem.
func PatroniNodes(ctx context.Context) ([]PatroniNode, error) {
	claims, err := findPatroniClaims(ctx)
	return judgeClaims(claims), err
}

// PatroniCA returns the file with the authority of the REST API of a scope, such as /service/main. It returns "" unless
// the configuration of a node on this machine names a file that confirms the node's certificate.
//
// PatroniCA is for requorum's own commands.
func PatroniCA(ctx context.Context, scope string) string {
	claims, _ := findPatroniClaims(ctx) // without them, the authority is unknown
	for _, c := range claims {
		if !c.confirmed || c.user.root != "" || c.node().id()[0] != scope { // a container has paths of its own
			continue
		}
		for _, file := range []string{c.Ctl.CA, c.REST.CA} {
			if filepath.IsAbs(file) && c.user.confirms(file, c.REST.Cert) {
				return file
			}
		}
	}
	return ""
}

// findPatroniClaims returns the processes and the files that claim to be nodes.
func findPatroniClaims(ctx context.Context) ([]patroniClaim, error) {
	found, err := findPrograms(func(argv []string) string {
		if _, ok := patroniArguments(argv); ok {
			return "is Patroni"
		}
		return ""
	})
	if err != nil {
		return nil, fmt.Errorf("look for Patroni: %w", err)
	}
	var claims []patroniClaim
	add := func(c patroniClaim) {
		dir := c.PostgreSQL.DataDir
		if !c.isComplete() {
			return
		}
		if c.user.uid == 0 { // PostgreSQL never runs as root
			c.user = account{owner: findKeeper(dir).owner, root: c.user.root}
		}
		// A child process has the arguments of its parent.
		if i := slices.IndexFunc(claims, func(other patroniClaim) bool {
			return other.PostgreSQL.DataDir == dir && other.user.uid == c.user.uid
		}); i >= 0 {
			claims[i].confirmed = claims[i].confirmed || c.confirmed
			return
		}
		claims = append(claims, c)
	}
	for _, candidate := range found {
		var s patroniSettings
		proc, ok := readProcess(candidate.PID, func(proc process) bool {
			s = patroniProcess(proc)
			return proc.owns(s.PostgreSQL.DataDir)
		})
		if !ok {
			continue
		}
		if proc.isPrivileged() {
			s = patroniProcess(proc)
		}
		add(patroniClaim{s, proc.account, isPatroniUser(ctx, proc)})
	}
	for _, place := range patroniFiles {
		for _, s := range readInstalled(place) {
			add(patroniClaim{patroniSettings: s, confirmed: true})
		}
	}
	return claims, ctx.Err()
}

// A patroniClaim is a process or a file that claims to be a node.
type patroniClaim struct {
	patroniSettings
	user      account // who reads the data dir
	confirmed bool    // root has chosen that user
}

// isPatroniUser reports whether root has chosen the user of a process for Patroni: it is the user postgres, that of a
// unit that starts Patroni, or a user in a container of root.
func isPatroniUser(ctx context.Context, proc process) bool {
	if proc.isPrivileged() || proc.isInContainerOfRoot() {
		return true
	}
	if u, err := user.Lookup("postgres"); err == nil && u.Uid == strconv.Itoa(proc.uid) {
		return true
	}
	unit := proc.unit()
	if unit == "" {
		return false
	}
	service := systemd{&memberDirs{member: restore.Member{Name: unit}}, unit}
	p, err := service.show(ctx, "User", "ExecStart")
	if err != nil || !strings.Contains(unit+p.get("ExecStart"), "patroni") {
		return false
	}
	o := service.ownerOf(ctx, p.get("User"), "")
	return o != nil && o.uid == proc.uid
}

// judgeClaims returns the nodes. A claim that is not confirmed never hides or blocks a confirmed claim.
func judgeClaims(claims []patroniClaim) (nodes []PatroniNode) {
	for _, c := range claims {
		n := c.node()
		rival := slices.IndexFunc(claims, func(other patroniClaim) bool {
			return other.confirmed && (other.user.uid != c.user.uid || !c.confirmed) && other.node().id() == n.id()
		})
		switch {
		case !c.confirmed && rival >= 0:
			continue
		case !c.confirmed:
			n.Problem = fmt.Sprintf("Patroni runs as user %d, who is not postgres, and no unit or file in /etc/patroni "+
				"confirms it: if it is the real one, link its configuration into /etc/patroni", c.user.uid)
		case rival >= 0:
			n.Problem = fmt.Sprintf("users %d and %d both have a Patroni with this scope and REST port: remove the "+
				"wrong one", c.user.uid, claims[rival].user.uid)
		default:
			n.readDataDir(c.user, c.PostgreSQL.DataDir)
		}
		nodes = append(nodes, n)
	}
	return nodes
}

// id returns what a node is found by: the directory of its scope in etcd, and its REST port.
func (n PatroniNode) id() [2]string {
	_, port, _ := net.SplitHostPort(n.REST)
	return [2]string{path.Join("/", cmp.Or(n.Namespace, patroniNamespace), n.Scope), port}
}

// patroniNamespace is Patroni's default.
const patroniNamespace = "/service"

// patroniArguments returns the arguments of Patroni, which is a Python program or module. ok is false for other
// programs.
func patroniArguments(argv []string) (arguments []string, ok bool) {
	python := len(argv) > 0 && strings.HasPrefix(filepath.Base(argv[0]), "python")
	for i, arg := range argv {
		name := filepath.Base(arg)
		if name == "patroni" || name == "patroni.py" ||
			python && (arg == "-mpatroni" || strings.HasSuffix(arg, "patroni/__main__.py")) {
			return argv[i+1:], true
		}
		// Python can have any number of options, and two of them have a value.
		if i >= 2 && (!python || !strings.HasPrefix(arg, "-") && argv[i-1] != "-W" && argv[i-1] != "-X") {
			break
		}
	}
	return nil, false
}

// patroniSettings are the settings of patroni.yml about where a node is, and how it is reached. Optional ones are
// pointers, because a later file removes a setting with null.
type patroniSettings struct {
	Scope     string  `yaml:"scope"`
	Namespace *string `yaml:"namespace"`
	REST      struct {
		Listen  string  `yaml:"listen"`
		Connect *string `yaml:"connect_address"`
		Cert    string  `yaml:"certfile"`
		CA      string  `yaml:"cafile"`
	} `yaml:"restapi"`
	Ctl struct {
		CA string `yaml:"cacert"`
	} `yaml:"ctl"`
	PostgreSQL struct {
		DataDir string `yaml:"data_dir"`
	} `yaml:"postgresql"`
	Citus *citusSettings `yaml:"citus"`
}

// citusSettings make a node part of a Citus cluster. Patroni ignores them unless both are set.
type citusSettings struct {
	Group    *int    `yaml:"group"`
	Database *string `yaml:"database"`
}

func (s patroniSettings) isComplete() bool { return s.Scope != "" && s.PostgreSQL.DataDir != "" }

// decode adds the settings in a YAML text. Of a repeated key only the last value counts, as for Patroni's parser.
func (s *patroniSettings) decode(text []byte) error {
	var document yaml.Node
	if err := yaml.Unmarshal(text, &document); err != nil || document.IsZero() {
		return err
	}
	removeRepeatedKeys(&document)
	return document.Decode(s)
}

// removeRepeatedKeys keeps only the last entry with each key, in all mappings of a tree.
func removeRepeatedKeys(n *yaml.Node) {
	for _, child := range n.Content {
		removeRepeatedKeys(child)
	}
	if n.Kind != yaml.MappingNode {
		return
	}
	last := map[string]*yaml.Node{}
	for entry := range slices.Chunk(n.Content, 2) {
		last[entry[0].Value] = entry[0]
	}
	var kept []*yaml.Node
	for entry := range slices.Chunk(n.Content, 2) {
		if last[entry[0].Value] == entry[0] {
			kept = append(kept, entry...)
		}
	}
	n.Content = kept
}

// listPatroniFiles returns the files of a configuration, which is a file or a directory, in Patroni's order.
func listPatroniFiles(as account, place string) (files []string) {
	dir, err := as.open(place)
	if err != nil {
		return nil
	}
	defer dir.Close()
	entries, err := dir.ReadDir(-1)
	if err != nil {
		return []string{place}
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext == ".yml" || ext == ".yaml" {
			files = append(files, filepath.Join(place, e.Name()))
		}
	}
	slices.Sort(files)
	return files
}

// readPatroniFiles returns the settings in files, of which later ones override earlier ones. It skips what cannot be
// read, and returns no settings if a file is damaged.
func readPatroniFiles(as account, files ...string) (s patroniSettings) {
	for _, file := range files {
		if text, err := as.readFile(file); err == nil && s.decode(text) != nil {
			return patroniSettings{}
		}
	}
	return s
}

// readInstalled returns the nodes in a file or a directory of root. The files of a directory are parts of one
// configuration, unless several of them are complete.
func readInstalled(place string) (nodes []patroniSettings) {
	files := listPatroniFiles(account{}, place)
	for _, file := range files {
		if s := readPatroniFiles(account{}, file); s.isComplete() {
			nodes = append(nodes, s)
		}
	}
	if merged := readPatroniFiles(account{}, files...); len(nodes) <= 1 && merged.isComplete() {
		return []patroniSettings{merged}
	}
	return nodes
}

// patroniProcess returns the settings of a process. Its data dir is a path of this machine, also if the process runs in
// a container.
func patroniProcess(proc process) (s patroniSettings) {
	env := map[string]string{}
	for _, e := range proc.env {
		name, value, _ := strings.Cut(e, "=")
		env[name] = value
	}
	arguments, _ := patroniArguments(proc.argv)
	if i := slices.IndexFunc(arguments, func(arg string) bool { return !strings.HasPrefix(arg, "-") }); i >= 0 {
		s = readPatroniFiles(proc.account, listPatroniFiles(proc.account, proc.path(arguments[i]))...)
	} else if s.decode([]byte(env["PATRONI_CONFIGURATION"])) != nil {
		s = patroniSettings{}
	}
	override := func(setting **string, name string) {
		if value := env[name]; value != "" {
			*setting = &value
		}
	}
	s.Scope = cmp.Or(env["PATRONI_SCOPE"], s.Scope)
	s.REST.Listen = cmp.Or(env["PATRONI_RESTAPI_LISTEN"], s.REST.Listen)
	s.REST.Cert = cmp.Or(env["PATRONI_RESTAPI_CERTFILE"], s.REST.Cert)
	s.REST.CA = cmp.Or(env["PATRONI_RESTAPI_CAFILE"], s.REST.CA)
	s.Ctl.CA = cmp.Or(env["PATRONI_CTL_CACERT"], s.Ctl.CA)
	s.Citus = cmp.Or(s.Citus, &citusSettings{})
	override(&s.Namespace, "PATRONI_NAMESPACE")
	override(&s.REST.Connect, "PATRONI_RESTAPI_CONNECT_ADDRESS")
	override(&s.Citus.Database, "PATRONI_CITUS_DATABASE")
	if group, err := strconv.Atoi(env["PATRONI_CITUS_GROUP"]); err == nil {
		s.Citus.Group = &group
	}
	if dir := cmp.Or(env["PATRONI_POSTGRESQL_DATA_DIR"], s.PostgreSQL.DataDir); dir != "" {
		s.PostgreSQL.DataDir = proc.path(dir)
	}
	return s
}

// node returns the node without what it has in its data dir.
func (s patroniSettings) node() PatroniNode {
	n := PatroniNode{Scope: s.Scope, REST: s.REST.Listen}
	if s.Namespace != nil {
		n.Namespace = *s.Namespace
	}
	if s.REST.Connect != nil {
		n.REST = cmp.Or(*s.REST.Connect, n.REST)
	}
	if c := s.Citus; c != nil && c.Group != nil && c.Database != nil {
		n.Namespace, n.Scope = path.Join("/", cmp.Or(n.Namespace, patroniNamespace), n.Scope), strconv.Itoa(*c.Group)
	}
	return n
}

// readDataDir adds what the node has in its data dir.
func (n *PatroniNode) readDataDir(as account, dataDir string) {
	file := filepath.Join(dataDir, "patroni.dynamic.json")
	config, err := as.readFile(file)
	if err == nil && !json.Valid(config) {
		err = fmt.Errorf("%s is not JSON", file)
	}
	if err == nil {
		var info os.FileInfo
		if info, err = os.Stat(file); err == nil {
			n.Config, n.Saved = config, info.ModTime().UTC()
		}
	}
	id, iderr := readSystemID(as, dataDir)
	n.SystemID = id
	n.readWALDir(as, dataDir)
	for _, name := range []string{"standby.signal", "recovery.signal", "recovery.conf", "backup_label"} {
		if _, err := as.readFile(filepath.Join(dataDir, name)); !isMissing(err) {
			n.Standby = true
		}
	}
	if err := errors.Join(err, iderr); err != nil {
		n.Problem = err.Error()
	}
}

// readWALDir adds what the names and times of the files in pg_wal show.
func (n *PatroniNode) readWALDir(as account, dataDir string) {
	const segmentName, mostSegments = 24, 1 << 17
	dir, err := as.open(filepath.Join(dataDir, "pg_wal"))
	if err != nil {
		return
	}
	defer dir.Close()
	files, _ := dir.Readdir(mostSegments) // none after an error
	for _, file := range files {
		switch at := file.ModTime().UTC(); {
		case len(file.Name()) == segmentName && at.After(n.Written):
			n.Written = at
			n.Timeline, _ = strconv.ParseInt(file.Name()[:8], 16, 64) // 0 for another file
		case filepath.Ext(file.Name()) == ".history" && at.After(n.Promoted):
			n.Promoted, n.Forks = at, readFork(as, filepath.Join(dataDir, "pg_wal", file.Name()))
		}
	}
}

// readFork returns PatroniNode.Forks for the history file of a timeline, or nil.
func readFork(as account, file string) map[int64]uint64 {
	timeline, _ := strconv.ParseInt(strings.TrimSuffix(filepath.Base(file), ".history"), 16, 64)
	text, _ := as.readFile(file)
	for line := range strings.Lines(string(text)) {
		var parent int64
		var high, low uint64
		if _, err := fmt.Sscanf(line, "%d %X/%X", &parent, &high, &low); err == nil && parent == timeline-1 {
			return map[int64]uint64{timeline: high<<32 | low}
		}
	}
	return nil
}

// readSystemID returns the system identifier that pg_controldata prints. The program itself is not called, because only
// PostgreSQL's user knows where it is, and this user must not choose what root runs.
func readSystemID(as account, dataDir string) (string, error) {
	file := filepath.Join(dataDir, "global", "pg_control")
	data, err := as.readFile(file)
	if err != nil {
		return "", err
	}
	// The identifier is the first field. The checksum is the last one, whose place depends on the version.
	table := crc32.MakeTable(crc32.Castagnoli)
	for end := 64; end+4 <= min(len(data), 512); end += 4 {
		if binary.NativeEndian.Uint32(data[end:]) == crc32.Checksum(data[:end], table) {
			return strconv.FormatUint(binary.NativeEndian.Uint64(data), 10), nil
		}
	}
	return "", fmt.Errorf("%s is damaged: no checksum fits", file)
}
