package restore

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file lets a new machine take the place of a lost member that had another name.

// findVacancies returns the voters that do not serve, and whose names the configuration lacks.
func (fl *fleet) findVacancies(o *observation, members []etcd.Member) (vacant []etcd.Member) {
	target := fl.targets()[0]
	for _, m := range members {
		isKnown := func(known hostapi.Placed) bool {
			return known.Name == m.Name || known.Name != target.Name && known.Is(m)
		}
		if !m.IsLearner && m.Name != "" && !o.serves(m.ID) && !slices.ContainsFunc(fl.Members, isKnown) {
			vacant = append(vacant, m)
		}
	}
	return vacant
}

// planSuccession lets the replaced member take the place of the voter that --fenced names. It returns the other
// members, and the names of the voters whose place it could take instead of enlarging the cluster.
func (pl *planner) planSuccession(rep *Replace, o *observation, members []etcd.Member) (others []etcd.Member,
	vacant []string, err error) {
	vacancies, fenced := pl.fleet.findVacancies(o, members), pl.answers.Fenced
	own := slices.IndexFunc(members, pl.targets()[0].Is)
	if len(fenced) == 0 && own >= 0 {
		return members, nil, nil
	}
	if len(fenced) == 0 {
		for _, m := range vacancies {
			vacant = append(vacant, m.Name)
		}
		return members, vacant, nil
	}
	at := slices.IndexFunc(vacancies, func(m etcd.Member) bool { return m.Name == fenced[0] })
	switch {
	case len(fenced) > 1:
		return nil, nil, fmt.Errorf("--fenced: %s can take the place of only one member", rep.Member)
	case at < 0:
		return nil, nil, fmt.Errorf("--fenced %s: %w that votes in cluster %s, does not serve, and is not configured",
			fenced[0], ErrNoSuchMember, pl.Cluster)
	case own >= 0 && members[own].ID != vacancies[at].ID:
		return nil, nil, fmt.Errorf("--fenced %s: %s has a place of its own in cluster %s", fenced[0], rep.Member,
			pl.Cluster)
	}
	rep.OldID, rep.OldName = etcd.HexID(vacancies[at].ID), vacancies[at].Name
	return rep.withoutOld(members), nil, nil
}

// withoutOld returns the members that stay.
func (rep *Replace) withoutOld(members []etcd.Member) []etcd.Member {
	return slices.DeleteFunc(slices.Clone(members), func(m etcd.Member) bool {
		return etcd.HexID(m.ID) == rep.OldID
	})
}
