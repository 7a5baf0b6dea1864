package setup

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// The code in check*.go tries out a configuration for requorum config check: its files, endpoints, hosts and stores.

// CheckOptions are what [CheckConfig] needs from the program.
type CheckOptions struct {
	Offline bool   // connect to nothing
	Host    string // the name of this machine

	// PrepareHosts prepares SSH. It is called once, before any call of Cluster.
	PrepareHosts func() error
	// Cluster returns the functions that reach a configured cluster.
	Cluster func(*config.Cluster) CheckedCluster
	// Warn receives what may be intended. Calls can run at once.
	Warn func(format string, args ...any)
	// Report receives what requorum check finds about the members of a cluster, unless that is a problem of the
	// configuration. Calls can run at once.
	Report func(cluster string, f message.Finding)
	// Say receives what the stores protect.
	Say func(format string, args ...any)

	needsBackups bool // the credentials of each store must be able to write backups
}

// A CheckedCluster has the functions that reach a cluster and the machines of its members.
type CheckedCluster struct {
	check.Target
	Host        func(config.Member) (hostapi.Host, error)
	ProbeDrills config.Probe
}

// clusterProbe tries out the settings of one cluster.
type clusterProbe struct {
	CheckedCluster
	cfg      *config.Config
	settings *config.Cluster
	warn     func(format string, args ...any)
	report   func(cluster string, f message.Finding)
	members  func() (*check.Result, error) // surveys them at the first call
}

func (o CheckOptions) newProbe(ctx context.Context, cfg *config.Config, cl *config.Cluster) clusterProbe {
	c := clusterProbe{CheckedCluster: o.Cluster(cl), cfg: cfg, settings: cl, warn: o.Warn, report: o.Report}
	c.members = sync.OnceValues(func() (*check.Result, error) { return c.CheckMembers(ctx) })
	return c
}

// problem returns a problem of a key below the cluster, such as ".endpoints".
func (c clusterProbe) problem(key, what, advice string) config.Problem {
	p := c.cfg.At("clusters." + c.Name + key)
	p.What, p.Advice = what, advice
	return p
}

// CheckConfig returns all problems of a configuration, in the order of the file. known are those that loading it found.
func CheckConfig(ctx context.Context, cfg *config.Config, known config.Problems, o CheckOptions) config.Problems {
	problems := append(known, cfg.CheckFiles(time.Now())...)
	var wrong config.Problems
	if _, err := config.NewReceivers(cfg, o.Host, config.Receivers{}); len(known) == 0 && errors.As(err, &wrong) {
		problems = append(problems, wrong...)
	}
	if !o.Offline {
		problems = append(problems, o.probe(ctx, cfg, problems)...)
	}
	problems.Sort()
	for _, w := range cfg.Warnings {
		o.Warn("%v", w)
	}
	for _, cl := range cfg.Sorted() {
		if !o.Offline && !problems.Within("clusters."+cl.Name) {
			c := o.newProbe(ctx, cfg, cl)
			c.warnKeyless(ctx)
			c.warnSameDirectory(ctx)
			c.warnStoreInMember(ctx)
			if !problems.Within("stores") {
				c.describeProtection(ctx, o.Say)
			}
			if key := string(cl.IdentityFile); key != "" && disk.IsInMemory(key) && !isSupplied(key) {
				o.Warn("%s is in memory (tmpfs), so a reboot deletes the key of the backups: keep a copy", key)
			}
		}
	}
	return problems
}

// probe connects to endpoints, hosts and stores. It leaves out values with known problems.
func (o CheckOptions) probe(ctx context.Context, cfg *config.Config, known config.Problems) []config.Problem {
	if err := o.PrepareHosts(); err != nil {
		p := cfg.At("ssh")
		p.What = err.Error()
		return []config.Problem{p}
	}
	var probes []config.Probe
	users := map[string][]clusterProbe{} // by store
	for _, cl := range cfg.Sorted() {
		c := o.newProbe(ctx, cfg, cl)
		probes = append(probes, c.probeHosts, c.ProbeDrills)
		if !known.Within("clusters."+cl.Name+".tls") && !known.Within("clusters."+cl.Name+".password_file") {
			probes = append(probes, c.probeEndpoints, c.probeIdentity)
			for _, store := range cl.Stores {
				users[store] = append(users[store], c)
			}
		}
	}
	if !known.Within("spool_dir") {
		probes = append(probes, func(context.Context) []config.Problem { return probeSpool(cfg) })
	}
	for _, st := range cfg.Stores {
		if st != nil {
			probes = append(probes, func(ctx context.Context) []config.Problem {
				return o.probeStore(ctx, cfg, st, users[st.Name])
			})
		}
	}
	return config.RunProbes(ctx, probes...)
}

// isSupplied reports whether a file is on a read-only mount, as a Secret in a pod is. Then it is a copy.
func isSupplied(path string) bool {
	return errors.Is(unix.Access(filepath.Dir(path), unix.W_OK), unix.EROFS)
}
