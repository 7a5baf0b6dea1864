package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/internal/check"
	"github.com/requorum/requorum/internal/cluster"
	"github.com/requorum/requorum/internal/config"
	"github.com/requorum/requorum/internal/receivers"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

func newConfigCheckCommand(a *app) *cobra.Command {
	var offline bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Resolve everything, connect, say what is wrong",
		Long: `Reads the whole configuration, opens every file that it names, asks every endpoint, compares which cluster
answers there with that of the members, logs in to every member's host, compares data_dir with what etcd uses there,
and tries to write to every store. It reports all mistakes at once, with file, line and key, and leaves nothing
behind.`,
		Args: a.exactArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error { return a.configCheck(cmd.Context(), offline) },
	}
	cmd.Flags().BoolVar(&offline, "offline", false, "connect to nothing")
	return cmd
}

func (a *app) configCheck(ctx context.Context, offline bool) error {
	path, err := config.Find(a.configFile)
	if err != nil {
		return err
	}
	var problems config.Problems
	cfg, err := config.Load(path, os.LookupEnv)
	if err != nil && !errors.As(err, &problems) {
		return err
	}
	if cfg != nil {
		problems = a.checkConfig(ctx, cfg, problems, offline)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if a.json() {
		if err := a.printJSON(map[string]any{"ok": len(problems) == 0, "file": path,
			"problems": append(config.Problems{}, problems...)}); err != nil {
			return err
		}
	}
	switch {
	case len(problems) > 0:
		fmt.Fprintln(a.err, problems.Error())
		a.printNote("%s: %s", path, catalog.Count(len(problems), "problem"))
		return codeError{exitUsage}
	case a.json():
		return nil
	}
	how := "every endpoint, host and store answers"
	if offline {
		how = "nothing was connected to"
	}
	fmt.Fprintf(a.out, "%s: ok, %s, %s, %s\n", path, catalog.Count(len(cfg.Clusters), "cluster"),
		catalog.Count(len(cfg.Stores), "store"), how)
	return nil
}

// checkConfig returns all problems of a configuration, in the order of the file. known are those that loading it found.
// It also prints warnings.
func (a *app) checkConfig(ctx context.Context, cfg *config.Config, known config.Problems,
	offline bool) config.Problems {
	problems := append(known, cfg.CheckFiles(time.Now())...)
	var wrong config.Problems
	if _, err := receivers.New(cfg, hostname(), receivers.Set{}); len(known) == 0 && errors.As(err, &wrong) {
		problems = append(problems, wrong...)
	}
	if !offline {
		problems = append(problems, config.RunProbes(ctx, a.probes(cfg, problems)...)...)
	}
	problems.Sort()
	for _, w := range cfg.Warnings {
		a.printNote("warning: %v", w)
	}
	if !offline {
		for _, w := range a.keylessAgents(ctx, cfg, problems) {
			a.printNote("warning: %s", w)
		}
	}
	return problems
}

// keylessAgents warns of configured agents that have no keys in their cluster. Clusters with known problems are not
// asked.
func (a *app) keylessAgents(ctx context.Context, cfg *config.Config, known config.Problems) (warnings []string) {
	for _, cl := range cfg.Sorted() {
		t := &target{app: a, cfg: cfg, cluster: cl}
		if len(cl.Agents) == 0 || len(cl.Endpoints) == 0 || known.Within("clusters."+cl.Name) {
			continue
		}
		configured, _, err := t.agents()
		if err != nil { // restore and check report it
			continue
		}
		client, err := t.dial()
		if err != nil {
			continue
		}
		for _, w := range check.WarnKeyless(ctx, client, configured) {
			warnings = append(warnings, "cluster "+cl.Name+": "+w)
		}
		client.Close()
	}
	return warnings
}

// probes returns the checks that connect to endpoints, hosts and stores. It leaves out values with known problems.
func (a *app) probes(cfg *config.Config, known config.Problems) []config.Probe {
	var probes []config.Probe
	if err := a.prepareHosts(cfg, nil); err != nil {
		p := cfg.At("ssh")
		p.What = err.Error()
		return append(probes, func(context.Context) []config.Problem { return []config.Problem{p} })
	}
	for _, cl := range cfg.Sorted() {
		t := &target{app: a, cfg: cfg, cluster: cl}
		probes = append(probes, t.probeHosts, t.probeDrills)
		if !known.Within("clusters."+cl.Name+".tls") && !known.Within("clusters."+cl.Name+".password_file") {
			probes = append(probes, t.probeEndpoints, t.probeClusters)
		}
	}
	if !known.Within("spool_dir") {
		probes = append(probes, func(context.Context) []config.Problem { return probeSpool(cfg) })
	}
	for _, st := range cfg.Stores {
		if st == nil {
			continue
		}
		probes = append(probes, func(ctx context.Context) []config.Problem { return probeStore(ctx, cfg, st) })
	}
	return probes
}

func (t *target) probeEndpoints(ctx context.Context) []config.Problem {
	at := func(suffix string) config.Problem { return t.cfg.At("clusters." + t.cluster.Name + suffix) }
	if len(t.cluster.Endpoints) == 0 {
		return nil
	}
	client, err := t.dial()
	if err != nil {
		p := at("")
		p.What = err.Error()
		return []config.Problem{p}
	}
	defer client.Close()
	statuses, err := client.Status(ctx)
	if err != nil {
		return nil // the caller's context ended
	}
	var problems []config.Problem
	for i, s := range statuses {
		if s.Err == nil {
			continue
		}
		p := at(fmt.Sprintf(".endpoints[%d]", i))
		p.What = s.Err.Error()
		var e *cluster.Error
		if errors.As(s.Err, &e) {
			p.What, p.Advice = fmt.Sprintf("%s: %s", e.Endpoint, e.What), e.Advice
		}
		problems = append(problems, p)
	}
	return problems
}

// probeSpool returns a problem if databases cannot pass through the spool directory. It removes what it creates.
func probeSpool(cfg *config.Config) []config.Problem {
	dir := string(cfg.SpoolDir)
	var missing []string
	for d := dir; ; d = filepath.Dir(d) {
		if _, err := os.Stat(d); !errors.Is(err, fs.ErrNotExist) {
			break
		}
		missing = append(missing, d)
	}
	f, err := backup.Spool{Dir: dir, AllowMemory: cfg.AllowTmpfsSpool}.Create(0)
	if err == nil {
		err = f.Close()
	}
	for _, d := range missing {
		_ = os.Remove(d)
	}
	if err == nil {
		return nil
	}
	p := cfg.At("spool_dir")
	p.What = err.Error()
	return []config.Problem{p}
}

func probeStore(ctx context.Context, cfg *config.Config, st *config.Store) []config.Problem {
	problem := func(err error) []config.Problem {
		p := cfg.At(st.Key())
		p.What = err.Error()
		var e *storage.Error
		if errors.As(err, &e) {
			plain := *e
			plain.Advice = ""
			p.What, p.Advice = plain.Error(), e.Advice
		}
		return []config.Problem{p}
	}
	s, err := st.OpenRetrying(ctx)
	if err != nil {
		return problem(err)
	}
	for _, err := range s.List(ctx, "lines/", "") {
		if err != nil {
			return problem(err)
		}
		break
	}
	if err := storage.Probe(ctx, s); err != nil {
		return problem(err)
	}
	return nil
}
