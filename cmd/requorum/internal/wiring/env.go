// Package wiring turns the configuration and the flags into the stores, clients, hosts and options that other packages
// take. An [Env] finds clusters, and a [Target] is one of them. What only one command needs stays with that command.
package wiring

import (
	"context"
	"io"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/drills"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/ssh"
)

// An Env is what a command works with before it knows its cluster: the app, the configuration, and the connections to
// hosts.
type Env struct {
	*cli.App
	Build         Build
	Resumes       bool // the command may resume an unfinished run
	AllowUnsigned bool // see AddAllowUnsigned

	// Unwritten takes the place of the configuration file, for a plan that writes nothing. It is usually nil.
	Unwritten *config.Config
	// Handover is shared by a repair and its remedies. It is nil for other commands.
	Handover *restore.Handover
	// IsRebuilding means that a repair restores new machines, and states itself whether their clients are back.
	IsRebuilding bool

	diskWarnings *sync.Map         // the notices of stores and the warnings of misplaced paths that were given, as keys
	knownPaths   *strings.Replacer // see ShowKnownPaths; usually nil

	hanging *timeout.Memory // the buckets that have not responded in time

	usesInventory bool                 // see ChooseSurvey
	cache         archive.PrivateCache // the same

	SSH        *ssh.Hosts // that members live on; nil until one is asked for
	tunnels    *tunnels   // through members' machines
	transfers  *transfers // of SSH
	lender     *Target    // see Borrow; usually nil
	stopAsking func()     // see AskAhead; nil before
}

// A Build describes this program. It is the JSON contract of version.
type Build struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Etcd    string `json:"etcd"` // version of the etcd library built in
	Go      string `json:"go"`
	Target  string `json:"target"`
}

// NewEnv returns an Env without connections. The caller ends later ones with DisconnectHosts.
func NewEnv(a *cli.App, b Build) *Env {
	a.ListStored = listStored
	return &Env{App: a, Build: b, diskWarnings: &sync.Map{}, hanging: &timeout.Memory{}, tunnels: &tunnels{}}
}

// Clone returns an Env whose streams, flags and log can be changed without an effect on env. They share the tunnels.
func (env *Env) Clone() *Env {
	own, a := *env, *env.App
	own.App = &a
	return &own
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
	if env.Unwritten != nil {
		return env.Unwritten, nil
	}

	path, err := config.Find(env.ConfigFile)
	if err != nil {
		return nil, cli.SuggestStore(env.Flags, err)
	}
	if err := env.UseEnvironment(path); err != nil {
		return nil, err
	}
	cfg, err := read(path, os.LookupEnv)
	if err != nil {
		return nil, err
	}
	cfg.WithholdSecrets()
	env.Sweep(context.Background(), string(cfg.SpoolDir)) // which is a matter of a moment
	return cfg, nil
}

// Sweep removes plain databases that dead processes left in the spool directory. Commands that can resume a run do this
// themselves, because they may need its database.
func (env *Env) Sweep(ctx context.Context, dir string) {
	if env.Resumes {
		return
	}
	dbfile.SweepTrials(dir)
	backup.SweepSafetyCopies(ctx, dir, cli.Now())
	restore.Sweep(dir, env.Log())
	drills.Sweep(ctx, dir, env.Log())
}

// Target returns the cluster with a name. The name can be empty if there is only one.
func (env *Env) Target(name string) (*Target, error) {
	cfg, err := env.Load()
	if err != nil {
		return nil, err
	}
	return env.TargetIn(cfg, name)
}

// TargetIn is like Target, for a configuration that is loaded already.
func (env *Env) TargetIn(cfg *config.Config, name string) (*Target, error) {
	cl, err := cfg.Cluster(name)
	if err != nil {
		return nil, cli.Usage("%v", err)
	}
	return (&Target{Env: env, Config: cfg, Cluster: cl}).WithPods(), nil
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

// Borrow lets a remedy use the logins and the tunnel of its repair, which know the machines that are silent. The lender
// must not use them before DisconnectHosts. It is nil for other commands.
func (env *Env) Borrow(lender *Target) {
	env.lender, env.IsRemedy = lender, lender != nil
	if env.IsRemedy {
		env.ShareFailures(lender.App)
		env.Unwritten, env.OfferInstead, env.Handover = lender.Unwritten, lender.OfferInstead, lender.Handover
		env.IsRebuilding = lender.IsRebuilding
	}
}

// transfers shows what is sent to hosts, on the reporter of the command that uses them now. The reporter can be nil.
type transfers struct {
	reporter atomic.Pointer[progress.Reporter]
}

func (t *transfers) Start(stage string, total int64) { t.reporter.Load().Start(stage, total) }
func (t *transfers) Advance(stage string, n int64)   { t.reporter.Load().Advance(stage, n) }
func (t *transfers) Done(stage, detail string)       { t.reporter.Load().Done(stage, detail) }
func (t *transfers) Say(format string, args ...any)  { t.reporter.Load().Say(format, args...) }

// ShowKnownPaths replaces paths that only this process can use, in its output and in the readiness that it stores.
// Errors of the system quote such paths, so they can only be replaced in the finished text.
func (env *Env) ShowKnownPaths(known *strings.Replacer) {
	env.knownPaths = known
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
