package etcd

import (
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/pkg/v3/flags"
	"go.etcd.io/etcd/server/v3/embed"
	"sigs.k8s.io/yaml"
)

// The code in flags*.go reads the settings of an etcd server with etcd's own flag set, types and YAML library. It opens
// no file, and does not read the environment of this process. Settings of other versions of etcd are skipped.

// Settings are values by the names of their flags. Truth values and numbers are as Go prints them. What is missing or
// empty has etcd's default.
type Settings map[string]string

// List returns the values of a setting that has several, such as URLs.
func (s Settings) List(name string) (values []string) {
	for value := range strings.SplitSeq(s[name], ",") {
		if scheme, rest, isURL := strings.Cut(value, "://"); isURL { // as etcd publishes it
			value = strings.ToLower(scheme) + "://" + rest
		}
		if value = strings.TrimSpace(value); value != "" {
			values = append(values, value)
		}
	}
	return values
}

// oldCorruptCheck is the flag that a feature gate has replaced in etcd 3.6.
const oldCorruptCheck = "experimental-initial-corrupt-check"

// HasCorruptCheck reports whether etcd compares its data with that of its peers before it serves.
func (s Settings) HasCorruptCheck() bool {
	for _, gate := range s.List("feature-gates") {
		name, value, _ := strings.Cut(gate, "=")
		if isOn, _ := strconv.ParseBool(value); isOn && (name == "InitialCorruptCheck" || name == "AllAlpha") {
			return true
		}
	}
	return s[oldCorruptCheck] == "true"
}

// SandboxMark is in the environment of the temporary servers of a drill, so that no search takes them for a cluster.
const SandboxMark = "REQUORUM_SANDBOX=1"

// IsServerCommand reports whether the arguments, without the program, start a member. A proxy is no member, and
// neither is `etcd --version FLAGS`, with which an inspection tries the flags.
func IsServerCommand(args []string) bool {
	isProxy := len(args) > 0 && (args[0] == "gateway" || args[0] == "grpc-proxy")
	return !isProxy && !slices.Contains(args, "--version")
}

// serverFlags is only a pattern: parsing with it would change variables of etcd's packages.
var serverFlags = sync.OnceValue(func() *flag.FlagSet {
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(set)
	set.String("config-file", "", "")
	set.String("initial-cluster-state", "", "")
	set.Bool(oldCorruptCheck, false, "")
	set.Bool("enable-v2", false, "")
	set.Int("experimental-max-learners", 0, "")
	return set
})

// newFlagSet returns a set with the flags of a server, and with the others that args has.
func newFlagSet(args []string) *flag.FlagSet {
	set := flag.NewFlagSet("etcd", flag.ContinueOnError)
	set.SetOutput(io.Discard)
	serverFlags().VisitAll(func(f *flag.Flag) {
		var value any
		if getter, ok := f.Value.(flag.Getter); ok {
			value = getter.Get()
		}
		switch value.(type) {
		case bool:
			set.Bool(f.Name, false, "")
		case int, int64:
			set.Int64(f.Name, 0, "")
		case uint, uint64:
			set.Uint64(f.Name, 0, "")
		case time.Duration:
			set.Duration(f.Name, 0, "")
		default:
			set.String(f.Name, "", "")
		}
	})
	for i, arg := range args {
		name, _, hasValue := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(arg, "-"), "-"), "=")
		switch {
		case !strings.HasPrefix(arg, "-") || name == "" || name[0] == '-' || set.Lookup(name) != nil:
		case hasValue || i+1 < len(args) && !strings.HasPrefix(args[i+1], "-"): // etcd takes no other words
			set.String(name, "", "")
		default:
			set.Var(anySwitch{}, name, "")
		}
	}
	return set
}

// anySwitch is a flag of another version that needs no value.
type anySwitch struct{}

func (anySwitch) String() string   { return "true" }
func (anySwitch) Set(string) error { return nil }
func (anySwitch) IsBoolFlag() bool { return true }

// ParseFlags returns the settings of a command line, without the program, and of its environment. The error is why etcd
// would not start; the settings are then as far as they can be read. If they name a config-file, etcd uses no other.
func ParseFlags(args, env []string) (Settings, error) {
	set, settings := newFlagSet(args), Settings{}
	add := func(f *flag.Flag) { settings[f.Name] = f.Value.String() }
	var errs []error
	for rest := args; len(rest) > 0; {
		err := set.Parse(rest)
		next := set.Args()
		if err == nil && len(next) > 0 || len(next) == len(rest) { // such as a redirection of the shell
			if _, notBool := strconv.ParseBool(next[0]); notBool == nil {
				err = fmt.Errorf("%q is no flag: write a truth value as --flag=%[1]s", next[0])
			}
			next = next[1:]
		}
		errs, rest = append(errs, err), next
	}
	variables := map[string]string{}
	for _, assignment := range env {
		name, value, _ := strings.Cut(assignment, "=")
		variables[name] = value
	}
	if file := cmp.Or(set.Lookup("config-file").Value.String(), variables["ETCD_CONFIG_FILE"]); file != "" {
		set.Visit(add)
		settings["config-file"] = file
		return settings, errors.Join(errs...)
	}
	set.VisitAll(func(f *flag.Flag) {
		name := flags.FlagToEnv("ETCD", f.Name)
		switch value, exists := variables[name]; {
		case exists && flags.IsSet(set, f.Name):
			errs = append(errs, fmt.Errorf("--%s and %s are both set: remove one", f.Name, name))
		case value != "":
			if err := set.Set(f.Name, value); err != nil {
				errs = append(errs, fmt.Errorf("invalid value %q for %s: %w", value, name, err))
			}
		}
	})
	set.Visit(add)
	if settings["listen-client-urls"] != "" && settings["advertise-client-urls"] == "" { // a file has a default for it
		errs = append(errs, embed.ErrUnsetAdvertiseClientURLsFlag)
	}
	return settings, errors.Join(append(errs, settings.check())...)
}

// file has the structure of the type into which etcd reads its file, which it does not export.
type file struct {
	embed.Config
	fileOnly
}

type fileOnly struct {
	ListenPeer      string   `json:"listen-peer-urls"`
	ListenClient    string   `json:"listen-client-urls"`
	AdvertisePeer   string   `json:"initial-advertise-peer-urls"`
	AdvertiseClient string   `json:"advertise-client-urls"`
	CORSList        string   `json:"cors"`
	Client          security `json:"client-transport-security"`
	Peer            security `json:"peer-transport-security"`
	OldMaxLearners  int      `json:"experimental-max-learners"`
	OldCorruptCheck bool     `json:"experimental-initial-corrupt-check"`
	EnableV2        bool     `json:"enable-v2"`
	Gates           string   `json:"feature-gates"`
}

type security struct {
	Cert       string `json:"cert-file"`
	Key        string `json:"key-file"`
	ClientCert string `json:"client-cert-file"`
	ClientKey  string `json:"client-key-file"`
	CA         string `json:"trusted-ca-file"`
	Auto       bool   `json:"auto-tls"`
}

// ParseConfigFile is [ParseFlags] for the contents of a config file. It returns the settings that requorum uses or
// checks.
func ParseConfigFile(data []byte) (Settings, error) {
	var f file
	err := yaml.Unmarshal(data, &f)
	settings := Settings{
		"name": f.Name, "data-dir": f.Dir, "wal-dir": f.WalDir, "force-new-cluster": fmt.Sprint(f.ForceNewCluster),
		"quota-backend-bytes": fmt.Sprint(f.QuotaBackendBytes), "election-timeout": fmt.Sprint(f.ElectionMs),
		"listen-peer-urls": f.ListenPeer, "listen-client-urls": f.ListenClient,
		"initial-advertise-peer-urls": f.AdvertisePeer, "advertise-client-urls": f.AdvertiseClient,
		"heartbeat-interval": fmt.Sprint(f.TickMs), "log-level": f.LogLevel, "log-outputs": strings.Join(f.LogOutputs, ","),
		"auto-compaction-mode": f.AutoCompactionMode, "auto-compaction-retention": f.AutoCompactionRetention,
		"listen-metrics-urls": f.ListenMetricsUrlsJSON, "initial-cluster-state": f.ClusterState,
		"max-learners":  fmt.Sprint(cmp.Or(f.MaxLearners, f.OldMaxLearners)),
		"feature-gates": f.Gates, oldCorruptCheck: fmt.Sprint(f.OldCorruptCheck),
		"cert-file": f.Client.Cert, "key-file": f.Client.Key, "trusted-ca-file": f.Client.CA,
		"client-cert-file": f.Client.ClientCert, "client-key-file": f.Client.ClientKey,
		"auto-tls": fmt.Sprint(f.Client.Auto), "enable-v2": fmt.Sprint(f.EnableV2),
		"peer-cert-file": f.Peer.Cert, "peer-key-file": f.Peer.Key, "peer-trusted-ca-file": f.Peer.CA,
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		name := wrong.Field[strings.LastIndexByte(wrong.Field, '.')+1:]
		if _, needed := settings[name]; needed || wrong.Type.Kind() == reflect.Uint || wrong.Type.Kind() == reflect.Uint64 {
			err = fmt.Errorf("%s must be of type %s, not %s", name, wrong.Type, wrong.Value)
		} else {
			err = nil // it may have this type in another version
		}
	}
	return settings, errors.Join(err, settings.check())
}
