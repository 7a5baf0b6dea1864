package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/machine"
)

// This file has the variables that belong to a configuration. systemd gives them to the service, and every other
// command reads them itself, so that all of them reach the stores in the same way.

// Variables are environment variables by their names.
type Variables map[string]string

// EnvironmentFile returns the absolute path of the file with the variables of a configuration.
func EnvironmentFile(configFile string) string {
	if abs, err := filepath.Abs(configFile); err == nil {
		configFile = abs
	}

	if configFile == serviceFile || disk.IsSameFile(configFile, serviceFile) {
		return filepath.Join(filepath.Dir(serviceFile), "environment")
	}
	return filepath.Join(filepath.Dir(configFile), "requorum.environment")
}

// ReadEnvironment returns the variables of a configuration. They are empty if the file does not exist, or is not for
// this user to read. It returns an error if another user than root or this one can change the file, and
// [Problems] for lines that systemd would read otherwise than they are meant.
func ReadEnvironment(configFile string) (Variables, error) {
	path := EnvironmentFile(configFile)
	text, err := disk.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.ENOTDIR):
		return nil, nil
	case err != nil:
		return nil, err
	}

	if err := RefuseChangeableEnvironment(configFile); err != nil {
		return nil, err
	}
	if err := checkEnvironment(path, string(text)).err(); err != nil {
		return nil, err
	}
	return ParseEnvironment(string(text)), nil
}

// RefuseChangeableEnvironment returns an error if another user can change or create the [EnvironmentFile]. Variables
// such as PATH decide which programs run.
func RefuseChangeableEnvironment(configFile string) error {
	path := EnvironmentFile(configFile)
	open, err := disk.FindChangeable(path)
	if err != nil || open == "" {
		return err
	}
	return fmt.Errorf("%s is not used, because another user can change %s: make it yours or root's, and run `%s`", path,
		open, message.QuoteCommand("chmod", "go-w", open))
}

// ParseEnvironment returns the variables in the text of an [EnvironmentFile], which has systemd's format.
func ParseEnvironment(text string) Variables {
	all := Variables{}
	for _, assignment := range machine.ParseEnvironmentFile(text) {
		name, value, _ := strings.Cut(assignment, "=")
		all[name] = value
	}
	return all
}

// alternatives are groups of variables of which a shell replaces all by setting one. A mixture would use the file's
// value against that of the shell, or the token of another key.
var alternatives = [][]string{
	{"HTTPS_PROXY", "https_proxy"},
	{"HTTP_PROXY", "http_proxy"},
	{"NO_PROXY", "no_proxy"},
	{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_WEB_IDENTITY_TOKEN_FILE"},
}

// Beside returns the variables that a shell leaves unset or empty. getenv returns those of the shell.
func (v Variables) Beside(getenv func(string) string) Variables {
	isSet := func(name string) bool { return getenv(name) != "" }
	isReplaced := func(name, _ string) bool {
		for _, group := range alternatives {
			if slices.Contains(group, name) {
				return slices.ContainsFunc(group, isSet)
			}
		}
		return isSet(name)
	}

	open := maps.Clone(v)
	maps.DeleteFunc(open, isReplaced)
	return open
}

// WithholdSecrets keeps the variables that have the secret of a store, under any name, from etcd and its commands.
func (c *Config) WithholdSecrets() {
	for _, store := range c.Stores {
		switch {
		case store == nil:
		case store.S3 != nil:
			process.WithholdEnv(store.S3.SecretKey.Reveal())
			process.WithholdEnv(store.S3.SessionToken.Reveal())
		case store.Azure != nil:
			process.WithholdEnv(store.Azure.AccountKey.Reveal())
		}
	}
}

// NamedVariables returns the variables of this process that a configuration file names as ${NAME}.
func NamedVariables(file string) Variables {
	named := Variables{}
	record := func(name string) (string, bool) {
		value, ok := os.LookupEnv(name)
		if ok {
			named[name] = value
		}
		return value, ok
	}

	_, _ = LoadTolerant(file, record) // the caller has loaded it before
	return named
}

// UseEnvironment gives this process the variables of a configuration, unless its shell has set them. It must be called
// before the first request, because Go reads the variables of proxies once. If err is [Problems], nothing is set. Any
// other error is only worth a warning.
func UseEnvironment(configFile string) error {
	saved, err := ReadEnvironment(configFile)
	if errors.As(err, new(Problems)) {
		return err
	}

	file, unset := EnvironmentFile(configFile), saved.Beside(os.Getenv)
	isUnit := os.Getenv("INVOCATION_ID") != ""
	for name, value := range saved {
		_, isUnset := unset[name]
		isLoadedBySystemd := isUnit && os.Getenv(name) == value
		if isUnset || isLoadedBySystemd {
			process.LoadEnv(name, value, file)
		}
	}
	return err
}
