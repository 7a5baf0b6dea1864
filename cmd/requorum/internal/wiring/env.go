// Package wiring turns the flags of a command into the clusters that it works on, and connects them with the terminal.
// What only one command needs stays with that command.
package wiring

import (
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
)

// An Env is what a command works with before it knows its cluster: the terminal, and the session of its clusters.
type Env struct {
	*cli.App
	*cluster.Session
	Build Build

	diskWarnings *sync.Map // the notices of stores and the warnings of misplaced paths that were given, as keys
}

// NewEnv returns an Env without connections. The caller ends later ones by closing its session.
func NewEnv(a *cli.App, b Build) *Env {
	a.ListStored = listStored
	session := cluster.NewSession(terminal{a}, terminal{a}, b.Version)
	session.Commit = b.Commit
	return &Env{App: a, Session: session, Build: b, diskWarnings: &sync.Map{}}
}

// Clone returns an Env whose streams, flags and log can be changed without an effect on env. They share the tunnels.
func (env *Env) Clone() *Env {
	own, a := *env, *env.App
	own.App, own.Session = &a, env.For(terminal{&a})
	own.CommandLine = terminal{&a}
	return &own
}

// A Build describes this program. It is the JSON contract of version.
type Build struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Etcd    string `json:"etcd"` // version of the etcd library built in
	Go      string `json:"go"`
	Target  string `json:"target"`
}

// Load reads the configuration, and sweeps its spool directory. Only config check continues with a wrong configuration,
// and only config check and serve print all its warnings.
// Files that do not exist are an error only where they are used.
func (env *Env) Load() (*config.Config, error) {
	cfg, err := env.loadBy(config.LoadTolerant)
	if err != nil {
		return nil, err
	}

	for _, warning := range cfg.Misplaced {
		if _, isRepeated := env.diskWarnings.LoadOrStore(warning, true); !isRepeated {
			env.PrintNote("warning: %v", warning)
		}
	}

	return cfg, nil
}

// LoadWhole is like Load for serve and its messages, which need every file.
func (env *Env) LoadWhole() (*config.Config, error) { return env.loadBy(config.Load) }

func (env *Env) loadBy(read func(string, func(string) (string, bool)) (*config.Config, error)) (*config.Config, error) {
	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return nil, cli.SuggestStore(env.Flags, err)
	}
	if err := env.UseEnvironment(path); err != nil {
		return nil, err
	}
	return env.LoadConfig(path, read)
}

// Configured returns the cluster with a name. The name can be empty if there is only one.
func (env *Env) Configured(name string) (*cluster.Cluster, error) {
	cfg, err := env.Load()
	if err != nil {
		return nil, err
	}
	return env.Open(cfg, name)
}

// AddAllowUnsigned adds the flag to the commands that write a stored state somewhere.
func (env *Env) AddAllowUnsigned(root *cobra.Command) {
	for _, name := range []string{"restore", "restore-keys", "restore-files", "export", "drill", "kube undelete",
		"config recover"} {
		cmd, _, _ := root.Find(strings.Fields(name)) // the reference shows that each exists
		cmd.Flags().BoolVar(&env.AllowUnsigned, archive.UnsignedFlag[2:], false,
			"also use backups and changes without a valid signature")
	}
}

// ShowKnownPaths replaces paths that only this process can use, in its output and in the readiness that it stores.
// Errors of the system quote such paths, so they can only be replaced in the finished text.
func (env *Env) ShowKnownPaths(known *strings.Replacer) {
	env.KnownPaths = known
	env.Out, env.Err = replacingWriter{env.Out, known}, replacingWriter{env.Err, known}
}

// A replacingWriter edits messages. Each write must consist of whole words.
type replacingWriter struct {
	to       io.Writer
	replacer *strings.Replacer
}

func (w replacingWriter) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.to, w.replacer.Replace(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}

// ShowNotice prints what a store waits for. A command prints each text once. The service logs every wait.
func (env *Env) ShowNotice(text string) {
	if env.Logger != nil {
		env.Logger.Warn(text)
	} else if _, isRepeated := env.diskWarnings.LoadOrStore(text, true); !isRepeated {
		env.PrintWait(text)
	}
}
