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
	for name, log := range p.Disks {
		in.Disks = append(in.Disks, lineage.Disk{Name: name, Log: lineage.Log(log), Revision: log.DBRevision})
	}
	return in.Loss()
}

// isComplete reports whether nothing shows that the source lacks writes, or may.
func (p *Plan) isComplete() bool { return p.Loss().IsNone() }
