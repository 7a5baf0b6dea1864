package local

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/etcdflags"
	"github.com/requorum/requorum/internal/sys/disk"
	"github.com/requorum/requorum/restore"
)

// isUserOf reports whether a process belongs to the user of the member's etcd.
func (p *memberDirs) isUserOf(ctx context.Context, proc process) bool {
	if p.isOwnedBy(proc) {
		return true
	}
	user := p.service().forecast(ctx).owner // who gets a data dir that is lost
	return user != nil && user.uid == proc.uid
}

// readProcessFlags returns the settings of the member's running etcd and its account, or nil.
func (p *memberDirs) readProcessFlags(ctx context.Context, running []restore.Process) (*restore.Flags, account) {
	if p.member.ServiceProperties().SharesOnlyVolume { // its processes cannot be seen
		return nil, account{}
	}
	for _, found := range running {
		proc, ok := readProcess(found.PID, func(proc process) bool { return p.isUserOf(ctx, proc) })
		if !ok {
			continue
		}
		if set := proc.settings(); set["data-dir"]+set["name"]+set["config-file"] != "" {
			return p.flagsOfProcess(proc), proc.account
		}
	}
	return nil, account{}
}

// settings returns those of an etcd server that runs, and so has accepted them.
func (p process) settings() etcdflags.Settings {
	if !etcdflags.IsServer(p.argv[1:]) {
		return nil
	}
	set, _ := etcdflags.Parse(p.argv[1:], p.env)
	return set
}

// flagsOfProcess returns the settings of an etcd process. Its config file may have changed since its start, so the
// files that it has open decide about its directories.
func (p *memberDirs) flagsOfProcess(proc process) *restore.Flags {
	f, _ := p.flagsOf(proc.settings(), proc.origin()) // it has read its file before
	var data, wal string
	openFiles(proc.pid, func(_, target string) bool {
		if dir, ok := strings.CutSuffix(target, "/member/snap/db"); ok {
			data = dir
		} else if strings.HasSuffix(target, ".wal") {
			wal = filepath.Dir(target)
		}
		return data != "" && wal != ""
	})
	differs := func(open, named string) bool {
		return f.DataDir != "" && open != "" && !disk.IsSameFile(proc.root+open, named) &&
			!disk.IsSameFile(proc.root+open, proc.root+named)
	}
	if data != "" && differs(data+"/member", f.DataDir+"/member") { // member can be a link
		f.DataDir = p.configuredPath(proc.root, data)
	}
	if differs(wal, walDirOf(f.DataDir, f.WALDir)) {
		if f.WALDir = ""; differs(wal, walDirOf(f.DataDir, "")) {
			f.WALDir = p.configuredPath(proc.root, wal)
		}
	}
	return f
}

// origin returns where the settings of a process are found.
func (p process) origin() settingsOrigin {
	return settingsOrigin{from: fmt.Sprintf("process %d", p.pid), complete: true, defaults: true, cwd: p.cwd,
		program: p.root + p.program, account: p.account}
}

// addCommand adds the settings of the command line that would start etcd, and why it would not start.
func (o *startForecast) addCommand(p *memberDirs, args, env []string, from settingsOrigin) {
	set, err := etcdflags.Parse(args, env)
	if from.shell {
		maps.DeleteFunc(set, func(_, value string) bool { return etcdflags.IsUnexpanded(value) })
	}
	var fileErr error
	o.flags, fileErr = p.flagsOf(set, from)
	if from.complete && err == nil {
		o.args, o.wrapped = args, from.prepared
	}
	report := o.problem
	if !from.complete || from.prepared && err == nil { // what is not seen may repair it
		report = o.warn
	}
	if err = errors.Join(err, fileErr); err != nil {
		report("flags", "etcd would not start by %s: %s", from.from, strings.ReplaceAll(err.Error(), "\n", "; "))
	}
}

// ownsNamedDirs reports whether the user of an etcd process owns the data dir and the WAL dir that it names.
func ownsNamedDirs(proc process) bool {
	f := (&memberDirs{}).flagsOfProcess(proc)
	return f.DataDir != "" && proc.owns(proc.path(f.DataDir)) && (f.WALDir == "" || proc.owns(proc.path(f.WALDir)))
}

// settingsOrigin is where settings were found.
type settingsOrigin struct {
	from     string // for a person
	cwd      string // that relative paths refer to, empty if not known
	account         // that reads the config file; paths refer to its root
	program  string
	complete bool // all settings were seen
	shell    bool // a shell expands the values
	prepared bool // another command runs first, which may write the config file
	defaults bool // the working directory is known for sure, so even etcd's own data dir is
	// where a path of a container is on this machine, empty if nowhere; nil: root applies
	host      func(path string) string
	keepsDirs bool // host is only for files
}

// flagsOf converts settings to paths and addresses of this machine. The error is about a file with which etcd
// would not start.
func (p *memberDirs) flagsOf(set etcdflags.Settings, o settingsOrigin) (_ *restore.Flags, wrong error) {
	abs := func(path string) string {
		if path = strings.TrimPrefix(path, "/proc/self/cwd/"); path == "" || filepath.IsAbs(path) || o.cwd == "" {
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
		if path = abs(path); path != "" && o.host != nil && !o.keepsDirs {
			path = o.host(path)
		}
		return p.configuredPath(o.root, path)
	}
	configFile := abs(set["config-file"])
	if name := set["config-file"]; name != "" {
		data, err := o.readFile(file(name))
		if errors.Is(err, fs.ErrNotExist) && file(name) != "" && filepath.IsAbs(abs(name)) {
			wrong = fmt.Errorf("its config file %s is not there: put it back", file(name))
		} else if errors.Is(err, errTooLarge) {
			wrong = err
		}
		if err != nil {
			return &restore.Flags{From: o.from + ", whose config file cannot be read", File: configFile,
				Program: o.program}, wrong
		}
		if set, err = etcdflags.ParseFile(data); err != nil {
			wrong = fmt.Errorf("config file %s: %w", abs(name), err)
		}
		o.from += ", config file " + abs(name)
	}
	list := set.List
	var logs []string
	for _, log := range list("log-outputs") {
		if log = pathOf(log); filepath.IsAbs(log) && file(log) != "" {
			logs = append(logs, file(log))
		}
		if filepath.IsAbs(log) && o.host == nil { // a container has directories of its own
			if _, err := os.Stat(filepath.Dir(file(log))); errors.Is(err, fs.ErrNotExist) {
				wrong = errors.Join(wrong, fmt.Errorf("the directory of its log %s is not there", log))
			}
		}
	}
	name, data := set["name"], set["data-dir"]
	if o.defaults {
		if name = cmp.Or(name, "default"); o.cwd != "" {
			data = cmp.Or(data, name+".etcd")
		}
	}
	f := &restore.Flags{From: o.from, File: configFile, Program: o.program, Complete: o.complete, Name: name,
		DataDir: dir(data), WALDir: dir(set["wal-dir"]),
		ListenPeer: list("listen-peer-urls"), ListenClient: list("listen-client-urls"),
		AdvertisePeer: list("initial-advertise-peer-urls"), AdvertiseClient: list("advertise-client-urls"),
		ForceNewCluster: set["force-new-cluster"] == "true", InitialState: set["initial-cluster-state"]}
	f.QuotaBytes, _ = strconv.ParseInt(set["quota-backend-bytes"], 10, 64)
	f.MaxLearners, _ = strconv.Atoi(cmp.Or(set["max-learners"], set["experimental-max-learners"]))
	f.MetricsURLs, f.LogFiles = list("listen-metrics-urls"), logs
	f.CorruptCheck = set.HasCorruptCheck()
	f.ClientCA = file(set["trusted-ca-file"])
	if ms, err := strconv.ParseInt(set["election-timeout"], 10, 32); err == nil {
		f.ElectionTimeout = time.Duration(ms) * time.Millisecond
	}
	f.KeyPairs, f.TLSFiles = tlsFiles(set, file)
	return f, wrong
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

// checkConfigFile finds that the config file of a running etcd is gone, so that it could not be started again.
func checkConfigFile(as account, runs *restore.Flags) []restore.Problem {
	if !filepath.IsAbs(runs.File) {
		return nil
	}
	if _, err := as.readFile(filepath.Join(as.root, runs.File)); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return []restore.Problem{problem("flags", "the config file %s of the running etcd is gone, so it would not start "+
		"again: put it back; if its start no longer needs that file, restart etcd", runs.File)}
}
