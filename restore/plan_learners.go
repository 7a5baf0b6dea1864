package restore

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// This file has what a plan says about learners. No run drops or promotes one without that.

const learnersCheck message.Code = "learners"

// checkDroppedLearners warns of each learner of the old cluster. A restore builds voters only, of the configured
// members.
func (fl *fleet) checkDroppedLearners(ctx context.Context, o *observation) (checks []message.Finding) {
	if o.last == nil {
		return nil
	}
	for _, l := range o.last.learners {
		name, fate := cmp.Or(l.Name, "at "+strings.Join(l.PeerURLs, ", ")), "is not in the new cluster: add it again"
		if m := fl.configuredAs(ctx, l); m != nil && !slices.Contains(fl.without, m.Name) {
			name, fate = m.Name, "becomes a voter, and counts for the quorum"
		}
		checks = append(checks, message.Finding{Name: learnersCheck, Severity: message.Warning, What: "the learner " + name +
			" " + fate})
	}
	return checks
}

// checkRoomForLearner returns a failed check if the other learners of a cluster keep etcd from adding one for target.
func (fl *fleet) checkRoomForLearner(ctx context.Context, target hostapi.Member, o *observation,
	members []etcd.Member) []message.Finding {
	var names, commands []string
	etcdctl := fl.Etcdctl + " --endpoints " + o.servingBeside(target)[0] + " member "
	for _, m := range members {
		if !m.IsLearner || target.Is(m) {
			continue
		}
		names = append(names, labelOf(m))
		if m.Name != "" { // else it has never started
			commands = append(commands, etcdctl+"promote "+etcd.HexID(m.ID))
		}
		commands = append(commands, etcdctl+"remove "+etcd.HexID(m.ID))
	}
	if len(names) == 0 {
		return nil
	}
	limit := fl.findLearnerLimit(ctx)
	if len(names) < limit {
		return nil
	}
	return []message.Finding{{Name: learnersCheck, Severity: message.Critical,
		What: fmt.Sprintf("the new %s begins as a learner, and "+
			"etcd adds none beside the learner %s (--max-learners is %d). Promote or remove a learner, and try again:\n    %s",
			target.Name, strings.Join(names, ", "), limit, strings.Join(commands, "\n    or: "))}}
}

// findLearnerLimit returns the lowest --max-learners that the hosts show, or etcd's default.
func (fl *fleet) findLearnerLimit(ctx context.Context) int {
	states, _, _ := inspectMembers(ctx, fl.Members, hostapi.InspectRequest{Deep: true})
	limit := math.MaxInt
	for _, s := range states {
		if s.Flags != nil {
			limit = min(limit, max(1, s.Flags.MaxLearners))
		}
	}
	if limit == math.MaxInt {
		return 1
	}
	return limit
}
