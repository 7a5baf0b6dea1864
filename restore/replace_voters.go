package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/etcd/cluster"
	"github.com/requorum/requorum/internal/sys/clock"
)

// votersNeededToAdd returns how many of a cluster's voting members must be connected before an etcd of this version
// adds a member, or a learner. 3.4, 3.5 before 3.5.30 and 3.6 before 3.6.11 need all of them. Later versions need a
// quorum of the enlarged cluster. The rule is mayAddMember in etcd's server. It does not apply to an etcd with
// --strict-reconfig-check=false.
func votersNeededToAdd(version string, voters int) int {
	all := lessVersion(version, "3.5.30") || minor(version) == "3.6" && lessVersion(version, "3.6.11")
	if all || voters <= 1 {
		return voters
	}
	return (voters+1)/2 + 1
}

// serves reports whether the member with this id answered a linearizable read.
func (o *observation) serves(id uint64) bool {
	return slices.ContainsFunc(o.statuses, func(s cluster.MemberStatus) bool {
		return s.Err == nil && s.MemberID == id && slices.Contains(o.healthy, s.Endpoint)
	})
}

// checkAdditionRule checks that etcd will add a member once the old one is removed. If not, the detail has the commands
// that replace both, in the order that etcd accepts.
func (fl *fleet) checkAdditionRule(target Member, o *observation, members []cluster.Member) Check {
	version := "" // the newest: a request that one member rejects is put to the next
	for _, s := range o.statuses {
		if o.serves(s.MemberID) && lessVersion(version, s.Version) {
			version = s.Version
		}
	}
	var endpoint string
	var silent, remove []string
	replace := []string{fl.replaceCommand(target.Name)}
	voters := 0
	for _, m := range members {
		if m.IsLearner || target.is(m) {
			continue
		}
		voters++
		if o.serves(m.ID) {
			endpoint = cmp.Or(endpoint, strings.Join(m.ClientURLs, ","))
			continue
		}
		silent = append(silent, labelOf(m))
		remove = append(remove, "member remove "+cluster.HexID(m.ID))
		if i := slices.IndexFunc(fl.Members, func(known Placed) bool { return known.is(m) }); i >= 0 {
			replace = append(replace, fl.replaceCommand(fl.Members[i].Name))
		}
	}
	check := Check{Name: "addition", Status: CheckOK}
	needed := votersNeededToAdd(version, voters)
	check.Detail = fmt.Sprintf("etcd %s adds a member if %d of the %d other voting members are connected",
		version, needed,
		voters)
	if voters-len(silent) >= needed {
		return check
	}
	for i, command := range remove {
		remove[i] = fl.Etcdctl + " --endpoints " + endpoint + " " + command
	}
	check.Status = CheckFailed
	check.Detail += fmt.Sprintf(", and %s does not answer. Start its etcd, or make it reachable from here, and try "+
		"again. If it is lost too, remove it first, "+
		"and then replace one after the other:\n    %s", strings.Join(silent, ", "),
		strings.Join(slices.Concat(remove, replace), "\n    "))
	return check
}

// awaitAddition waits until etcd would add a member. The stop of the old one may have caused an election.
func (x replacer) awaitAddition(ctx context.Context) error {
	for begun := time.Now(); ; {
		err := x.checkAddition(ctx)
		if err == nil || time.Since(begun) > membershipWait {
			return err
		}
		if err := clock.Sleep(ctx, membershipPoll); err != nil {
			return err
		}
	}
}

// checkAddition returns an error if the new member is missing in the cluster and etcd would not add it now.
func (x replacer) checkAddition(ctx context.Context) error {
	o, err := x.fleet.probeMembers(ctx, x.plan.Run, false)
	if err != nil {
		return err
	}
	if len(o.healthy) == 0 {
		return fmt.Errorf("cluster %s has lost its quorum since the plan was made", x.Cluster)
	}
	_, members, err := x.fleet.loadMembership(ctx, o)
	if err != nil {
		return err
	}
	target := x.targets()[0].Member
	for _, m := range members {
		if slices.Contains(m.PeerURLs, target.PeerURL) && cluster.HexID(m.ID) != x.plan.Replace.OldID {
			return nil
		}
	}
	if c := x.fleet.checkAdditionRule(target, o, members); c.Status == CheckFailed {
		return errors.New(c.Detail)
	}
	return nil
}

// askUnlisted also asks the members that are in the cluster but not configured, at the client URLs that they advertise.
func (fl *fleet) askUnlisted(ctx context.Context, o *observation, members []cluster.Member) error {
	var urls []string
	for _, m := range members {
		configured := slices.ContainsFunc(fl.Members, func(known Placed) bool { return known.is(m) })
		if !configured && len(m.ClientURLs) > 0 {
			urls = append(urls, m.ClientURLs[0])
		}
	}
	if len(urls) == 0 {
		return nil
	}
	c, err := fl.Connect(urls)
	if err != nil {
		fl.Log.Warn("connect to members that are not configured", "cluster", fl.Cluster, "urls", urls, "error", err)
		return nil
	}
	defer func() { _ = c.Close() }() // only reads and confirmed writes
	statuses, err := c.Status(ctx)
	if err != nil {
		return err
	}
	o.statuses = append(o.statuses, statuses...)
	for _, h := range c.Health(ctx) {
		if h.OK {
			o.healthy = append(o.healthy, h.Endpoint)
		}
	}
	return nil
}
