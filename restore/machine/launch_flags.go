package machine

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// An SettingsOrigin is where settings were found, and what their paths mean.
type SettingsOrigin struct {
	Account // reads the config file; paths refer to its Root

	From    string // describes the origin for a person
	Program string // is the path of etcd
	Cwd     string // is the base of relative paths, or "" if it is unknown

	Complete bool // all settings were seen
	Shell    bool // a shell expands the values
	Prepared bool // another command runs first, which may write the config file
	Defaults bool // a missing name or data dir has etcd's default

	// HostPath returns where a path of a container is on this machine, or "". If it is nil, Root applies.
	HostPath  func(path string) string
	KeepsDirs bool // HostPath applies only to files
}

// absolute resolves a path of the settings against the working directory, if that is known.
func (o SettingsOrigin) absolute(path string) string {
	path = strings.TrimPrefix(path, "/proc/self/cwd/")
	if path == "" || filepath.IsAbs(path) || o.Cwd == "" {
		return path
	}
	return filepath.Join(o.Cwd, path)
}

// locateFile returns where a file of the settings is on this machine, or "".
func (o SettingsOrigin) locateFile(path string) string {
	path = o.absolute(path)
	switch {
	case path == "":
		return ""
	case o.HostPath != nil:
		return o.HostPath(path)
	case o.Root != "":
		return filepath.Join(o.Root, path)
	}
	return path
}

// locateDir returns where a directory of the settings is, as seen from Root.
func (o SettingsOrigin) locateDir(path string) string {
	path = o.absolute(path)
	if path == "" || o.HostPath == nil || o.KeepsDirs {
		return path
	}
	return o.HostPath(path)
}

// A DirNamer chooses the path under which a directory of etcd is reported, because links and mounts can give it
// several. root is the root directory of etcd's container, or "". An empty dir stays empty.
type DirNamer func(root, dir string) string

// AsFound is the [DirNamer] that keeps the paths of etcd's settings.
func AsFound(_, dir string) string { return dir }

// FlagsOf converts settings to paths and addresses of this machine. A config file replaces all other settings, as it
// does for etcd. The flags are never nil. The error is about a file with which etcd would not start.
func FlagsOf(set etcd.Settings, o SettingsOrigin, nameDir DirNamer) (*hostapi.Flags, error) {
	name := set["config-file"]
	if name == "" {
		return convertSettings(set, o, nameDir)
	}

	configFile, onMachine := o.absolute(name), o.locateFile(name)
	data, err := o.ReadFile(onMachine)
	if err != nil {
		unread := &hostapi.Flags{From: o.From + ", whose config file cannot be read", File: configFile, Program: o.Program}
		isPlaceKnown := onMachine != "" && filepath.IsAbs(configFile)
		switch {
		case errors.Is(err, fs.ErrNotExist) && isPlaceKnown:
			return unread, fmt.Errorf("its config file %s is not there: put it back", onMachine)
		case errors.Is(err, errTooLarge):
			return unread, err
		}
		return unread, nil // etcd may be able to read it
	}

	set, parseErr := etcd.ParseConfigFile(data)
	if parseErr != nil {
		parseErr = fmt.Errorf("config file %s: %w", configFile, parseErr)
	}

	f, err := convertSettings(set, o, nameDir)
	f.From += ", config file " + configFile
	f.File = configFile
	return f, errors.Join(parseErr, err)
}

// convertSettings is [FlagsOf] for settings that need no config file.
func convertSettings(set etcd.Settings, o SettingsOrigin, nameDir DirNamer) (_ *hostapi.Flags, err error) {
	name, data := set["name"], set["data-dir"]
	if o.Defaults {
		name = cmp.Or(name, "default")
		if o.Cwd != "" {
			data = cmp.Or(data, name+".etcd")
		}
	}

	f := &hostapi.Flags{
		From:            o.From,
		Program:         o.Program,
		Complete:        o.Complete,
		Name:            name,
		DataDir:         nameDir(o.Root, o.locateDir(data)),
		WALDir:          nameDir(o.Root, o.locateDir(set["wal-dir"])),
		ListenPeer:      set.List("listen-peer-urls"),
		ListenClient:    set.List("listen-client-urls"),
		AdvertisePeer:   set.List("initial-advertise-peer-urls"),
		AdvertiseClient: set.List("advertise-client-urls"),
		MetricsURLs:     set.List("listen-metrics-urls"),
		ForceNewCluster: set["force-new-cluster"] == "true",
		InitialState:    set["initial-cluster-state"],
		CorruptCheck:    set.HasCorruptCheck(),
		WithoutV2:       o.Complete && set["enable-v2"] != "true",
		AutoTLS:         set["auto-tls"] == "true" && set["cert-file"] == "",
		ClientCA:        o.locateFile(set["trusted-ca-file"]),
	}

	f.QuotaBytes, _ = strconv.ParseInt(set["quota-backend-bytes"], 10, 64)
	f.MaxLearners, _ = strconv.Atoi(cmp.Or(set["max-learners"], set["experimental-max-learners"]))
	if ms, err := strconv.ParseInt(set["election-timeout"], 10, 32); err == nil {
		f.ElectionTimeout = time.Duration(ms) * time.Millisecond
	}

	f.KeyPairs, f.TLSFiles = tlsFiles(set, o.locateFile)
	f.LogFiles, err = findLogFiles(set, o)
	return f, err
}

// findLogFiles returns the files of this machine to which etcd logs. The error names those whose directory is missing.
func findLogFiles(set etcd.Settings, o SettingsOrigin) (files []string, missing error) {
	for _, output := range set.List("log-outputs") {
		log := pathOfLog(output)
		if !filepath.IsAbs(log) {
			continue
		}

		file := o.locateFile(log)
		if file != "" {
			files = append(files, file)
		}
		if o.HostPath != nil { // a container has directories of its own
			continue
		}

		_, err := os.Stat(filepath.Dir(file))
		if errors.Is(err, fs.ErrNotExist) {
			missing = errors.Join(missing, fmt.Errorf("the directory of its log %s is not there", log))
		}
	}
	return files, missing
}

// tlsFiles returns the certificates with their keys, and all TLS files. path returns the path of a file on this
// machine.
func tlsFiles(set map[string]string, path func(string) string) (pairs []hostapi.KeyPair, files []string) {
	for _, kind := range []string{"", "client-", "peer-"} {
		if cert, key := path(set[kind+"cert-file"]), path(set[kind+"key-file"]); cert != "" && key != "" {
			pairs = append(pairs, hostapi.KeyPair{Cert: cert, Key: key})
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

// pathOfLog returns the path of a file: URL, as etcd's log reads it, or else name.
func pathOfLog(name string) string {
	if u, err := url.Parse(name); err == nil && u.Scheme == "file" {
		return u.Path
	}
	return name
}

// WALDirOf returns the directory of the raft log, by etcd's two settings.
func WALDirOf(dataDir, walDir string) string {
	return filepath.Clean(cmp.Or(walDir, filepath.Join(dataDir, "member", "wal")))
}
