package restore

import (
	"context"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A hostlessTarget takes the place of the hosts and of their configuration. Each method is called once, in this order,
// and its error ends the plan.
type hostlessTarget interface {
	// ChooseMembers returns the members of the new cluster. ofSource are those that the source lists, and newest those
	// of the newest backup. Both can be empty. Several peer URLs of a member are joined by commas.
	ChooseMembers(ctx context.Context, ofSource, newest []catalog.Member) ([]hostapi.Member, error)
	// FindAgents returns the agents for the keys of the source. They replace [Options].Agents, which select these keys.
	FindAgents(keys agents.Reader) ([]agents.Configured, error)
	// Deliver gets the complete plan, with the secrets of agents, and the path of its database. It may move the file.
	Deliver(ctx context.Context, plan Plan, database string) error
}

// planHostless is [planner.planOn] with the stores as the only source of facts.
func (pl *planner) planHostless(ctx context.Context, plan *Plan, c hostlessTarget) (*preparedFile, error) {
	defer pl.spool.closeProbe()
	history, err := pl.archive.loadStores(ctx)
	if err != nil {
		return nil, err
	}
	g := &planInputs{history: history, o: &observation{}}
	g.facts = decide.Facts{Now: pl.Now(), Stores: decide.Stores{Lines: history.Lines}}
	plan.Bump += decide.UnrecordedRaise(history.Snaps, pl.Now())

	// If a manifest lists the members, a refusal about them costs no download.
	p, db, err := pl.openSource(ctx, plan, g, func(g *planInputs) (*databaseSource, error) {
		src, err := pl.sources.chooseSource(ctx, g)
		if err != nil || !src.listsMembers() {
			return src, err
		}
		plan.Members, err = c.ChooseMembers(ctx, src.from.Manifest.Members, pl.readNewestMembers(ctx, g))
		if err != nil {
			return nil, err
		}
		return src, nil
	})
	if err != nil {
		return nil, err
	}

	if err := pl.completeHostless(ctx, plan, g, p, db, c); err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// completeHostless adds the members and agents that only the database shows, and completes the plan with its
// prediction.
func (pl *planner) completeHostless(ctx context.Context, plan *Plan, g *planInputs, p *preparedFile,
	db *history.Database, c hostlessTarget) (err error) {
	if !g.src.listsMembers() {
		var listed []catalog.Member
		for _, m := range db.State.Members {
			listed = append(listed,
				catalog.Member{Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs, Learner: m.Learner})
		}
		if plan.Members, err = c.ChooseMembers(ctx, listed, pl.readNewestMembers(ctx, g)); err != nil {
			return err
		}
	}
	if pl.Agents, err = c.FindAgents(p.index); err != nil {
		return err
	}

	if err := pl.completePlan(ctx, plan, g, p, db); err != nil {
		return err
	}
	plan.Checks = append(plan.Checks, checkQuota("", hostapi.State{}, plan.Prepared.Size))
	return pl.preparer.awaitPrediction(ctx, plan, p)
}

// readNewestMembers returns the members in the newest backup of this cluster, or nil if that cannot be read.
func (pl *planner) readNewestMembers(ctx context.Context, g *planInputs) []catalog.Member {
	m := pl.gatherer.newestOwnManifest(ctx, g.history, g.o, time.Time{})
	if m == nil {
		return nil
	}
	return m.Members
}
