package restore

import (
	"github.com/requorum/requorum/internal/history/decide"
	"github.com/requorum/requorum/internal/history/lineage"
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
		in.Disks = append(in.Disks, log.disk())
	}
	return in.Loss()
}

// disk returns what the reply of a host shows of its disk, without the name.
func (l RaftLog) disk() lineage.Disk {
	return lineage.Disk{Log: lineage.Log(l), Revision: l.DBRevision}
}

// lacksWitness reports whether the source was compared only with copies that may have missed the last writes.
func (p *Plan) lacksWitness() bool { return p.Effect != nil && p.Effect.LostAfter > 0 }

// isComplete reports whether the cluster or its disks prove that the source has every write.
func (p *Plan) isComplete() bool {
	loss := p.Loss()
	return loss.Extent == decide.CountedWrites && loss.IsNone()
}
