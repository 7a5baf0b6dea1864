package check

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/storage/repository"
)

// An Attempt has what [Target.Readiness] needs besides the cluster.
type Attempt struct {
	// Restore returns the options of a real restore. They can be without members.
	Restore func(context.Context) (restore.Options, error)
	// LacksLogin means that this process is not meant to log in to the hosts, as that of a service.
	LacksLogin bool
	Host       string   // the name of this machine
	Needs      []string // that the configuration shows; see [diagnosis.Readiness]

	Notes []message.Finding // about the data, which the configuration shows
	// NoMembers is why a restore by this process could not find the members, although it has a login. It can be nil.
	NoMembers error
	// KnownPaths replaces the paths in findings that only this process can use. It can be nil.
	KnownPaths *strings.Replacer
}

// Readiness answers whether a restore would work if the cluster died now, and stores the answer beside the backups. It
// changes nothing in the cluster. It always returns a result; an error means that not every store has it.
func (t Target) Readiness(ctx context.Context, a Attempt) (*diagnosis.Readiness, error) {
	r := diagnosis.NewReadiness(t.Name, a.Host, time.Now())
	r.Need(a.Needs...)
	r.Add(diagnosis.SubjectData, a.Notes...)
	r.Part(diagnosis.SubjectHosts).Members = t.MembersDigest
	if a.NoMembers != nil {
		r.Add(diagnosis.SubjectHosts, message.Finding{Name: "statefulset", Severity: message.Critical,
			What: a.NoMembers.Error()}.Offering(message.CheckConfig().After("repair that")))
	}
	if t.HasV2Keys(ctx) {
		r.Add(diagnosis.SubjectData, message.Finding{Name: "v2-keys", Severity: message.Critical,
			What: V2Problem}.
			Offering(message.CheckConfig().After(V2Advice)))
	}
	repo, err := t.Repository(ctx)
	var options restore.Options
	if err == nil {
		options, err = a.Restore(ctx)
	}
	if err != nil {
		for _, s := range diagnosis.Subjects {
			r.Add(s, message.Finding{Name: diagnosis.PlanCheck, Severity: message.UnknownSeverity, What: err.Error()}.
				Offering(message.CheckConfig()))
		}
		return r, nil
	}
	h := history.Load(ctx, repo) // the planner reports stores that do not answer
	t.ReadinessProbe(ctx, repo, h).AddTo(ctx, r)
	restore.TryReadiness(ctx, options, a.LacksLogin, r)
	if why, isKnown := t.explainUntriedHosts(); isKnown && len(options.Members) == 0 && a.NoMembers == nil {
		for _, s := range []diagnosis.Subject{diagnosis.SubjectHosts, diagnosis.SubjectClients} {
			r.Part(s).Findings = []message.Finding{why}
		}
	}
	a.replacePaths(r)

	known := history.HoldingsOf(repo.Stores(), h.Snaps, h.SnapsErr).Names(history.StoreKnown)
	if ctx.Err() != nil || len(known) == 0 { // the place of a store that is not mounted stays empty
		return r, context.Cause(ctx)
	}
	if err := diagnosis.SaveReadiness(ctx, repo.Changes().In(known...).Stores, repo.Fields(), r); err != nil {
		return r, fmt.Errorf("check and serve may show an earlier result: %w", err)
	}
	return r, nil
}

func (a Attempt) replacePaths(r *diagnosis.Readiness) {
	if a.KnownPaths == nil {
		return
	}

	for _, part := range r.Parts {
		for i, f := range part.Findings {
			part.Findings[i].What = a.KnownPaths.Replace(f.What)
		}
	}
}

// ReadinessProbe returns the checks of readiness that need no login. It asks the cluster for its members.
func (t Target) ReadinessProbe(ctx context.Context, repo *repository.Repository, h *history.History,
) diagnosis.ReadinessProbe {
	g := diagnosis.ReadinessProbe{Repository: repo, History: h, Configured: t.Members}
	if len(t.Members) == 0 {
		return g
	}
	ctx, cancel := context.WithTimeout(ctx, electionTimeout)
	defer cancel()
	if client, err := t.Connect(nil); err == nil { // else the list is unknown
		defer client.Close()
		if listed, err := client.Members(ctx); !errors.Is(err, etcd.ErrProxy) {
			g.Listed = listed
		}
	}
	return g
}

// LastReadiness returns the stored result, with the failures that a probe shows now. With an error, a newer result
// can exist.
func (t Target) LastReadiness(ctx context.Context, g diagnosis.ReadinessProbe) (*diagnosis.Readiness, error) {
	known := history.HoldingsOf(g.Repository.Stores(), g.History.Snaps, nil).Names(history.StoreKnown)
	stores := g.Repository.Changes().In(known...).Stores
	r, err := diagnosis.LoadReadiness(ctx, stores, g.History.ListedRecords(), g.Repository.Fields(), t.Name,
		t.MembersDigest, time.Now())
	g.Correct(ctx, r)
	return r, err
}

// explainUntriedHosts returns why hosts and clients are not tried, if the cluster is restored from another place.
func (t Target) explainUntriedHosts() (why message.Finding, isKnown bool) {
	why = message.Finding{Name: diagnosis.ElsewhereCheck, Severity: message.UnknownSeverity}
	switch {
	case t.Distribution != "":
		why.What = string(t.Distribution) + " restores etcd itself"
	case t.IsRepairedOnNode:
		why.What = "a pod does not reach them; in an outage, one repair on a control-plane machine restores etcd"
		why = why.Offering(decide.OfferNodeRepair(t.Name, "--plan"))
	case t.IsStatefulSet:
		why.Name, why.What = diagnosis.PlanCheck, "this process does not reach the pods of the StatefulSet"
		why = why.Offering(message.CheckConfig().
			After("use a login on Kubernetes that may restore, as helm test does with restore.enabled"))
	}
	return why, why.What != ""
}
