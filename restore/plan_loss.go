package restore

import (
	"slices"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// Loss returns which writes the plan gives up, including what its run has found so far.
func (p Plan) Loss() decide.Loss {
	s := p.Source
	in := decide.Installation{
		Source: decide.Source{
			Kind: decide.SourceKind(s.Kind), Revision: s.Revision, Past: s.Past, Gap: s.Gap, FewLogs: s.FewLogs,
			Aside: p.Elsewhere != "" || p.Live != nil, // a live drill adds all writes until the stop
		},
		Serves: p.LastServed.Kind == MomentServing,
		Effect: p.Effect,
	}
	for _, log := range p.Disks {
		in.Disks = append(in.Disks, log.Disk())
	}
	return in.Loss()
}

// noteV2Keys returns the number of v2 keys on the disks that the plan replaces, and adds their loss to its effect.
func (p *Plan) noteV2Keys() (keys int) {
	if p.Elsewhere != "" { // the disks can be those of the original
		return 0
	}
	for _, log := range p.Disks {
		keys = max(keys, log.V2Keys)
	}
	if e := p.Effect; e != nil && keys > 0 {
		if e.Later != "" {
			e.Later += ", and "
		}
		e.Later += catalog.Count(keys, "key") + " of API v2, which only the old data dirs keep"
		e.Summarize()
	}
	return keys
}

// mayServeV2 reports whether clients may use API v2: the settings of a member do not exclude that, or a member with v2
// keys on its disk shows no settings.
func (p *Plan) mayServeV2(states map[string]hostapi.State) bool {
	return slices.ContainsFunc(p.Members, func(m hostapi.Member) bool {
		if flags := states[m.Name].Flags; flags != nil {
			return !flags.WithoutV2
		}
		return p.Disks[m.Name].V2Keys > 0
	})
}

// lacksWitness reports whether the source was compared only with copies that may have missed the last writes.
func (p *Plan) lacksWitness() bool { return p.Effect != nil && p.Effect.LostAfter > 0 }

// isComplete reports whether the cluster or its disks prove that the source has every write.
func (p *Plan) isComplete() bool {
	loss := p.Loss()
	return loss.Extent == decide.CountedWrites && loss.IsNone()
}
