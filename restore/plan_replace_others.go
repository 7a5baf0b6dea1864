package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file has what the plan of a replacement needs to know of the other members.

// othersTimeout limits the wait for their hosts, without which a member can still be replaced.
const othersTimeout = 20 * time.Second

// inspectOthers inspects the hosts of the other members that serve. It returns a check for each that does not answer.
func (pl *planner) inspectOthers(ctx context.Context,
	o *observation) (states map[string]hostapi.State, unseen []message.Finding) {
	others := slices.DeleteFunc(except(pl.Members, []string{pl.targets()[0].Name}), func(m hostapi.Placed) bool {
		return !slices.Contains(o.healthy, m.ClientURL)
	})
	found, errs := make([]hostapi.State, len(others)), make([]error, len(others))
	ctx, cancel := timeout.Limit(ctx, othersTimeout, errors.New("its host has not answered in time"))
	defer cancel()
	_ = each(ctx, others, func(ctx context.Context, i int, m hostapi.Placed) error {
		found[i], errs[i] = m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, Deep: true})
		return nil
	})
	states = map[string]hostapi.State{}
	for i, m := range others {
		if states[m.Name] = found[i]; errs[i] != nil {
			unseen = append(unseen, message.Finding{Name: hostapi.FlagsCheck, Subject: m.Name, Severity: message.UnknownSeverity,
				What: fmt.Sprintf("not searched for force-new-cluster: %v", errs[i])})
		}
	}
	return states, unseen
}

// keepCurrentCluster leaves only the cluster that counts in o, if several serve. The diagnosis decides which one that
// is. servesOld reports that the member to replace serves a cluster which a restore has replaced.
func (pl *planner) keepCurrentCluster(ctx context.Context, o *observation, others map[string]hostapi.State) (
	servesOld bool, err error) {
	var f diagnosis.Facts
	for _, m := range pl.Members {
		if id := o.clusterAt(m.ClientURL); id != "" && slices.Contains(o.healthy, m.ClientURL) {
			f.Members = append(f.Members, diagnosis.Member{Name: m.Name, Answer: diagnosis.Serves, ClusterID: id})
		}
	}
	if !slices.ContainsFunc(f.Members, func(m diagnosis.Member) bool { return m.ClusterID != f.Members[0].ClusterID }) {
		return false, nil
	}
	history, err := pl.archive.loadStores(ctx)
	if err != nil {
		return false, err
	}
	f.Stores = pl.archive.newFinder(history, "").Summarize(ctx)
	for _, m := range f.Members {
		journal := cmp.Or(others[m.Name].Journal, o.states[m.Name].Journal)
		f.Stores.Superseded = append(f.Stores.Superseded, history.findReplacedBy(journal, m.ClusterID)...)
	}
	servesOld = slices.ContainsFunc(f.Members, func(m diagnosis.Member) bool {
		return m.Name == pl.targets()[0].Name && slices.Contains(f.Stores.Superseded, m.ClusterID)
	})
	if current := f.History(); current != "" {
		o.keepCluster(current)
	}
	return servesOld, nil
}

// findOutsiders returns [Replace].Outsiders.
func (pl *planner) findOutsiders(o *observation, clusterID uint64, members []etcd.Member) (names []string) {
	for _, m := range except(pl.Members, []string{pl.targets()[0].Name}) {
		id := o.clusterAt(m.ClientURL)
		isOfOther := slices.Contains(o.outside, m.ClientURL) || id != "" && id != etcd.HexID(clusterID)
		if isOfOther || id == "" && !slices.ContainsFunc(members, m.Is) {
			names = append(names, m.Name)
		}
	}
	return names
}

// findForcing returns [decide.Replacement].Forcing.
func (pl *planner) findForcing(o *observation, others map[string]hostapi.State) (forcing []decide.Setting) {
	for _, m := range pl.Members {
		if where := findForceNewCluster(others[m.Name]); where != "" && slices.Contains(o.healthy, m.ClientURL) {
			forcing = append(forcing, decide.Setting{Name: m.Name, Where: where})
		}
	}
	return forcing
}
