package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
)

// A CheckDepth is how far a configuration is checked.
type CheckDepth int

// Each depth includes those before it.
const (
	CheckText        CheckDepth = iota // only the text, as for a template on another machine
	CheckFiles                         // the files and variables that it names; nothing is connected to
	CheckStores                        // the stores, which must accept backups; this passes while etcd is down
	CheckConnections                   // endpoints and hosts; the credentials of a store may be those of another job
	CheckReadiness                     // whether a restore would work; the answer is stored beside the backups
)

// A CheckRequest names the configuration for [Check].
type CheckRequest struct {
	File    string
	Depth   CheckDepth
	IsBrief bool // leave out the notes that need no action
}

// A CheckResult is what [Check] has found.
type CheckResult struct {
	Config    *config.Config  // nil at CheckText, or if the file cannot be read
	Problems  config.Problems // in the order of the file
	Readiness []*diagnosis.Readiness

	// IsTextValid means that the Problems at CheckFiles are only those of this machine.
	IsTextValid bool
}

// StopsBackups reports whether there is a problem that concerns more than one member.
func (r CheckResult) StopsBackups() bool {
	return slices.ContainsFunc(r.Problems, func(p config.Problem) bool { return !p.IsOfOneMember })
}

// IsReady reports whether a restore would work for each cluster whose readiness was checked.
func (r CheckResult) IsReady() bool { return areReady(r.Readiness) }

// Check tries out a configuration, and returns all its mistakes at once. An error means that it could not be checked.
// display is needed only at [CheckReadiness].
func Check(ctx context.Context, s *cluster.Session, r CheckRequest, display ReadinessDisplay) (CheckResult, error) {
	var result CheckResult
	var err error
	if r.Depth == CheckText {
		err = config.CheckAlone(r.File)
	} else {
		result.Config, err = config.Load(r.File, os.LookupEnv)
	}
	if err != nil && !errors.As(err, &result.Problems) {
		return result, err
	}

	cfg, isLoaded := result.Config, err == nil
	switch {
	case cfg == nil:
	case r.Depth != CheckStores:
		result.Problems = newConfigCheck(ctx, s, cfg, r).run(ctx, result.Problems)
	case isLoaded:
		if result.Problems = cfg.CheckFiles(time.Now()); len(result.Problems) == 0 {
			warn := func(format string, args ...any) { s.Operator.Note("warning: "+format, args...) }
			result.Problems = requireStores(ctx, cfg, warn)
		}
	}

	if isLoaded && r.Depth == CheckReadiness {
		result.Readiness = checkReadiness(ctx, s, cfg, result.Problems, display)
	}
	result.IsTextValid = r.Depth == CheckFiles && len(result.Problems) > 0 && config.CheckAlone(r.File) == nil
	return result, context.Cause(ctx)
}

// A configCheck tries out the files, endpoints, hosts and stores of a configuration.
type configCheck struct {
	CheckRequest
	session  *cluster.Session
	cfg      *config.Config
	clusters map[*config.Cluster]*cluster.Cluster
	warn     warnFunc
}

// A warnFunc receives what may be intended. Calls can run at once.
type warnFunc func(format string, args ...any)

func newConfigCheck(ctx context.Context, s *cluster.Session, cfg *config.Config, r CheckRequest) *configCheck {
	c := &configCheck{CheckRequest: r, session: s, cfg: cfg, clusters: map[*config.Cluster]*cluster.Cluster{}}
	for _, cl := range cfg.Sorted() {
		c.clusters[cl] = s.Of(cfg, cl).WithOneRepository()
	}
	c.warn = func(format string, args ...any) {
		if ctx.Err() == nil { // after an interrupt, every check fails
			s.Operator.Note("warning: "+format, args...)
		}
	}
	return c
}

// run returns all problems of the configuration, in the order of the file. known are those that loading it found.
func (c *configCheck) run(ctx context.Context, known config.Problems) config.Problems {
	cfg, connects := c.cfg, c.Depth >= CheckConnections
	problems := append(known, cfg.CheckFiles(time.Now())...)
	var wrong config.Problems
	_, err := config.NewReceivers(cfg, cluster.Hostname(), config.Receivers{})
	if len(known) == 0 && errors.As(err, &wrong) {
		problems = append(problems, wrong...)
	}
	if connects {
		problems = append(problems, c.probe(ctx, problems)...)
	}
	problems.Sort()

	for _, w := range cfg.Warnings {
		c.warn("%v", w)
	}
	for _, cl := range cfg.Sorted() {
		if !connects || problems.Within("clusters."+cl.Name) {
			continue
		}
		p := c.newProbe(ctx, cl)
		p.warnKeyless(ctx)
		p.warnSameDirectory(ctx)
		p.warnStoreInMember(ctx)
		if !problems.Within("stores") {
			p.describeProtection(ctx, c.narrate)
		}
		if key := string(cl.IdentityFile); key != "" && disk.IsInMemory(key) && !isSupplied(key) {
			c.warn("%s is in memory (tmpfs), so a reboot deletes the key of the backups: keep a copy", key)
		}
	}
	return problems
}

// probe connects to endpoints, hosts and stores. It leaves out values with known problems.
func (c *configCheck) probe(ctx context.Context, known config.Problems) []config.Problem {
	cfg := c.cfg
	if err := c.session.PrepareHosts(cfg, c.session.Operator.Progress()); err != nil {
		p := cfg.At("ssh")
		p.What = err.Error()
		return []config.Problem{p}
	}
	var probes []config.Probe
	users := map[string][]clusterProbe{} // by store
	for _, cl := range cfg.Sorted() {
		p := c.newProbe(ctx, cl)
		probes = append(probes, p.probeHosts, p.cluster.ProbeDrills)
		if !known.Within("clusters."+cl.Name+".tls") && !known.Within("clusters."+cl.Name+".password_file") {
			probes = append(probes, p.probeEndpoints, p.probeIdentity)
			for _, store := range cl.Stores {
				users[store] = append(users[store], p)
			}
		}
	}
	if !known.Within("spool_dir") {
		probes = append(probes, func(context.Context) []config.Problem { return probeSpool(cfg) })
	}
	for _, st := range cfg.Stores {
		if st != nil {
			probes = append(probes, func(ctx context.Context) []config.Problem {
				return storeProbe{warn: c.warn}.probeStore(ctx, cfg, st, users[st.Name])
			})
		}
	}
	return config.RunProbes(ctx, probes...)
}

// narrate shows a note that needs no action.
func (c *configCheck) narrate(format string, args ...any) {
	if !c.IsBrief {
		c.session.Operator.Note(format, args...)
	}
}

// report shows what requorum check finds about the members of a cluster. Calls can run at once.
func (c *configCheck) report(name string, f message.Finding) {
	if c.Depth == CheckReadiness { // else init has just described the members
		c.session.Operator.Note("warning: cluster %s: %s", name, strings.TrimSuffix(f.What+"; "+f.Advice, "; "))
	}
}

// A clusterProbe tries out the settings of one cluster.
type clusterProbe struct {
	check.Target
	cluster  *cluster.Cluster
	cfg      *config.Config
	settings *config.Cluster
	warn     warnFunc
	report   func(cluster string, f message.Finding)
	members  func() (*check.Result, error) // surveys them at the first call
}

func (c *configCheck) newProbe(ctx context.Context, cl *config.Cluster) clusterProbe {
	own := new(*c.clusters[cl]) // WithPods changes it
	if own.WithPods().NoPods != nil {
		own.Note("warning: %s cannot be restored from here: %v", cl.Name, own.NoPods)
	}
	*cl = *own.Settings // so that its pods are checked

	p := clusterProbe{Target: check.TargetOf(own), cluster: own, cfg: c.cfg, settings: cl, warn: c.warn, report: c.report}
	p.members = sync.OnceValues(func() (*check.Result, error) { return p.CheckMembers(ctx) })
	return p
}

// problem returns a problem of a key below the cluster, such as ".endpoints".
func (c clusterProbe) problem(key, what, advice string) config.Problem {
	p := c.cfg.At("clusters." + c.Name + key)
	p.What, p.Advice = what, advice
	return p
}

// isSupplied reports whether a file is on a read-only mount, as a Secret in a pod is. Then it is a copy.
func isSupplied(path string) bool {
	return errors.Is(unix.Access(filepath.Dir(path), unix.W_OK), unix.EROFS)
}
