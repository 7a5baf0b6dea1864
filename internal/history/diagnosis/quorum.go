package diagnosis

import (
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/history/lineage"
	"github.com/requorum/requorum/internal/text/advice"
)

// findQuorumLoss finds why no member serves. It proposes a restore only if no start can help, and never while a machine
// has an obstacle, because the restored member would meet it too.
func (f Facts) findQuorumLoss(obstacles []Cause) []Cause {
	if f.Disks == nil {
		return []Cause{{Kind: Unknown, What: "no member is known to serve, and the disks were not read",
			Otherwise: f.byHand("start no member yet; let requorum read the disks")}}
	}
	disks := *f.Disks
	disks.Unread = maps.Clone(disks.Unread)
	maps.DeleteFunc(disks.Unread, func(name, _ string) bool { return slices.Contains(f.Gone, name) })
	disks.Fit = slices.DeleteFunc(slices.Clone(disks.Fit), func(name string) bool { return isBlocked(name, obstacles) })
	moved := f.membersWith(func(m Member) bool { return disks.Machines[m.Name].WasAt != "" })
	mayStart := disks.Starters() != "" && len(moved) == 0

	switch {
	case mayStart && (!disks.Promotes || disks.PrimariesWait):
		return []Cause{f.start(disks.Fit)}
	case len(obstacles) > 0:
		return nil
	case len(disks.Unread) > 0:
		return []Cause{f.describeUnread(slices.Sorted(maps.Keys(disks.Unread)))}
	case len(moved) > 0:
		return []Cause{f.describeMove(moved)}
	case mayStart:
		return []Cause{{Kind: QuorumLost, Members: disks.Fit, What: "the quorum is lost: etcd is stopped on " +
			list(disks.Fit) + ", and after a plain start Patroni could promote a replica that lacks rows",
			Remedy: new(f.run("restore").Noting("starts etcd with the newest data, and waits for the last primary"))}}
	}
	return []Cause{f.describeLoss()}
}

// describeUnread asks whether machines are gone, if nothing answers there and another machine is left.
func (f Facts) describeUnread(unread []string) Cause {
	silent := f.membersWith(func(m Member) bool { return f.isUnreachable(m) && slices.Contains(unread, m.Name) })
	c := Cause{Kind: Unreachable, Members: unread, What: "no quorum was found, and nothing answers on " + list(unread)}
	switch {
	case len(silent) < len(unread):
		c.Kind, c.What = Unknown, "no quorum was found, and the disk of "+list(unread)+" was not read"
		c.Otherwise = f.byHand("start no member yet; let requorum read every disk")
	case len(f.Disks.Machines) == 0:
		c.Otherwise = f.byHand("repair the connection; if the machines have new addresses, put them into the configuration")
	default:
		condition := "the machine of " + unread[0] + " is powered off and stays off"
		if len(unread) > 1 {
			condition = "the machines of " + list(unread) + " are powered off and stay off"
		}
		c.Remedy = new(f.run("repair").With(advice.Each("--gone", slices.Concat(f.Gone, unread)...)...).
			OnlyIf(condition).Losing("what only " + list(unread) + " had"))
		c.Otherwise = f.byHand("bring back " + list(unread))
	}
	return c
}

// describeMove proposes to rebuild members at new addresses. No disk shows whether it is a copy, so a person must.
func (f Facts) describeMove(moved []string) Cause {
	var before []string
	for _, name := range moved {
		before = append(before, name+" at "+f.Disks.Machines[name].WasAt)
	}
	return Cause{Kind: Moved, Members: moved, What: "the addresses have changed: the disks are those of " + list(before),
		Remedy: new(f.run("restore").With(advice.Each("--fenced", moved...)...).
			OnlyIf("these members have moved, and were not copied").
			Noting("rebuilds the cluster at the new addresses")),
		Otherwise: f.byHand("correct the addresses in the configuration")}
}

// describeLoss proposes a restore, unless enough members have good data, so that something else keeps them apart.
func (f Facts) describeLoss() Cause {
	var found []string
	whole := 0
	for _, m := range f.Members {
		kind, what := f.judgeData(m.Name)
		switch {
		case slices.Contains(f.Gone, m.Name):
			what = m.Name + " is gone"
		case kind == "":
			what = f.describeUnknown(m.Name)
			whole++
		}
		found = append(found, what)
	}
	restore := f.run("restore").Noting("rebuilds the cluster from the newest backup or disk").Keeping("the old data dirs")
	if whole >= lineage.Majority(len(f.Members)) && !f.Disks.Forked {
		return Cause{Kind: Unknown, What: "no quorum was found, although most disks look whole: " + strings.Join(found, "; "),
			Otherwise: append(f.byHand("see in etcd's logs why the members do not find each other"),
				restore.OnlyIf("their data is the cause"))}
	}
	return Cause{Kind: QuorumLost, What: "the quorum is lost: " + strings.Join(found, "; "), Remedy: &restore}
}

func (f Facts) membersWith(matches func(Member) bool) (names []string) {
	for _, m := range f.Members {
		if matches(m) {
			names = append(names, m.Name)
		}
	}
	return names
}
