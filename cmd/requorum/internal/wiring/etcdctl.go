package wiring

import (
	"os"
	"strings"

	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/message"
)

// This file reads the variables of etcdctl.

// ReadEtcdctl completes the flags of a cluster with --user, and with etcdctl's variables unless a configuration names
// the cluster. Variables add nothing to a login that flags describe.
func (env *Env) ReadEtcdctl(f *SourceFlags, name string) error {
	if !f.connects {
		return nil
	}
	if env.ReadableConfig().Clusters[name] == nil {
		var used usedVariables
		endpoints := strings.Join(f.Endpoints, ",")
		used.read(&endpoints, "ENDPOINTS")
		f.Endpoints = strings.FieldsFunc(endpoints, func(r rune) bool { return r == ',' })
		used.readUser(f)
		if !strings.Contains(endpoints, "http://") {
			used.read(&f.CA, "CACERT")
			used.read(&f.Cert, "CERT")
			used.read(&f.Key, "KEY")
		}
		used.print(env.App)
	}

	isLikeEtcdctl := f.user != ""
	if err := f.splitUser(); err != nil {
		return err
	}
	if !isLikeEtcdctl || f.Password != "" || f.PasswordFile != "" {
		return nil
	}

	if !cli.IsTerminal(env.In) {
		return message.Usage("user %s has no password: add --password-file, or set ETCDCTL_PASSWORD", f.Username)
	}
	var err error
	f.Password, err = env.AskSecret(env.Context(), "Password of "+f.Username+": ")
	return err
}

// ReadEtcdctlUser returns the user and the password in etcdctl's variables, which can be empty.
func ReadEtcdctlUser(a *cli.App) (name, password string, err error) {
	var f SourceFlags
	var used usedVariables
	used.readUser(&f)
	used.print(a)
	err = f.splitUser()
	return f.Username, f.Password, err
}

// usedVariables are those of etcdctl that have given a value.
type usedVariables []string

// read sets an empty value from a variable.
func (u *usedVariables) read(value *string, variable string) {
	if text := os.Getenv("ETCDCTL_" + variable); *value == "" && text != "" {
		*value, *u = text, append(*u, "ETCDCTL_"+variable)
	}
}

func (u *usedVariables) readUser(f *SourceFlags) {
	if f.Username+f.Cert == "" {
		u.read(&f.user, "USER")
	}
	if f.user != "" && !strings.Contains(f.user, ":") && f.PasswordFile == "" {
		u.read(&f.Password, "PASSWORD")
	}
}

func (u *usedVariables) print(a *cli.App) {
	if len(*u) > 0 {
		a.PrintNote("using %s", strings.Join(*u, ", "))
	}
}

// splitUser turns --user into a name and a password.
func (f *SourceFlags) splitUser() error {
	switch {
	case f.user == "":
	case f.Username != "":
		return message.Usage("either --user or --username")
	case f.Password != "": // the name can contain a colon then
		f.Username = f.user
	default:
		f.Username, f.Password, _ = strings.Cut(f.user, ":")
	}
	f.user = ""
	return nil
}
