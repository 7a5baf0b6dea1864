package machine

import (
	"cmp"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/agents"
)

// defaultNamespace is Patroni's default.
const defaultNamespace = "/service"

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

// settings are the settings of patroni.yml about where a node is, and how it is reached. Optional ones are
// pointers, because a later file removes a setting with null.
type settings struct {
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

// citusSettings make a node part of a Citus cluster.
type citusSettings struct {
	Group     *int    `yaml:"group"`
	Database  *string `yaml:"database"`
	Databases any     `yaml:"databases"` // from Patroni 5 on; only a list counts
}

// areValid reports whether the settings have a group and a database. Otherwise Patroni ignores them.
func (c *citusSettings) areValid() bool {
	if c == nil || c.Group == nil {
		return false
	}
	databases, _ := c.Databases.([]any)
	return c.Database != nil || len(databases) > 0
}

func (s settings) isComplete() bool { return s.Scope != "" && s.PostgreSQL.DataDir != "" }

// decode adds the settings in a YAML text. Of a repeated key only the last value counts, as for Patroni's parser.
func (s *settings) decode(text []byte) error {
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

// listFiles returns the files of a configuration, which is a file or a directory, in Patroni's order.
func listFiles(as Account, place string) (files []string) {
	dir, err := as.Open(place)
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

// readFiles returns the settings in files, of which later ones override earlier ones. It skips what cannot be
// read, and returns no settings if a file is damaged.
func readFiles(as Account, files ...string) (s settings) {
	for _, file := range files {
		if text, err := as.ReadFile(file); err == nil && s.decode(text) != nil {
			return settings{}
		}
	}
	return s
}

// readInstalled returns the nodes in a file or a directory of root. The files of a directory are parts of one
// configuration, unless several of them are complete.
func readInstalled(place string) (nodes []settings) {
	files := listFiles(Account{}, place)
	for _, file := range files {
		if s := readFiles(Account{}, file); s.isComplete() {
			nodes = append(nodes, s)
		}
	}
	if merged := readFiles(Account{}, files...); len(nodes) <= 1 && merged.isComplete() {
		return []settings{merged}
	}
	return nodes
}

// settingsOf returns the settings of a process. Its data dir is a path of this machine, also if the process runs in
// a container.
func settingsOf(proc Process) (s settings) {
	env := map[string]string{}
	for _, e := range proc.Env {
		name, value, _ := strings.Cut(e, "=")
		env[name] = value
	}
	arguments, _ := patroniArguments(proc.Argv)
	if i := slices.IndexFunc(arguments, func(arg string) bool { return !strings.HasPrefix(arg, "-") }); i >= 0 {
		s = readFiles(proc.Account, listFiles(proc.Account, proc.Path(arguments[i]))...)
	} else if s.decode([]byte(env["PATRONI_CONFIGURATION"])) != nil {
		s = settings{}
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
	if names := env["PATRONI_CITUS_DATABASES"]; names != "" {
		s.Citus.Databases = []any{names}
	}
	if group, err := strconv.Atoi(env["PATRONI_CITUS_GROUP"]); err == nil {
		s.Citus.Group = &group
	}
	if dir := cmp.Or(env["PATRONI_POSTGRESQL_DATA_DIR"], s.PostgreSQL.DataDir); dir != "" {
		s.PostgreSQL.DataDir = proc.Path(dir)
	}
	return s
}

// node returns the node without what it has in its data dir.
func (s settings) node() agents.PatroniNode {
	n := agents.PatroniNode{Scope: s.Scope, REST: s.REST.Listen}
	if s.Namespace != nil {
		n.Namespace = *s.Namespace
	}
	if s.REST.Connect != nil {
		n.REST = cmp.Or(*s.REST.Connect, n.REST)
	}
	if c := s.Citus; c.areValid() {
		n.Namespace, n.Scope = path.Join("/", cmp.Or(n.Namespace, defaultNamespace), n.Scope), strconv.Itoa(*c.Group)
	}
	return n
}
