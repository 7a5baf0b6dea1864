package defrag

import (
	"fmt"
	"slices"

	"github.com/coreos/go-semver/semver"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// logRoom is for the next file of the raft log.
const logRoom = 64 << 20

const staysFull = "the cluster takes no writes until there is room"

// refuse returns why a plan must not be carried out, or nil.
func (o options) refuse(r Report) error {
	var found []agents.Refusal
	for _, m := range r.Members {
		if r.NoSpace && r.Live != nil && m.Quota > 0 && r.Live.Bytes >= m.Quota {
			return r.refuseTooLarge(m)
		}
		if need := r.Expected(m)*11/10 + logRoom; m.Free != nil && *m.Free < need {
			found = append(found, agents.Refusal{
				What: fmt.Sprintf("the disk of %s has %s free, and the new database needs %s beside the old one",
					m.Name, catalog.Size(*m.Free), catalog.Size(need)),
				Risk: "a defragmentation that fails leaves the disk full",
			}.Offering(message.After("make room on the disk of "+m.Name)))
		}
		if defect := describeDefect(m); defect != "" && !o.AcceptRisk {
			found = append(found, agents.Refusal{
				What: fmt.Sprintf("%s runs etcd %s, %s", m.Name, m.Version, defect),
				Risk: "the member may then have to be replaced",
			}.Offering(message.After("update etcd"), message.Repeat(message.Switch("--accept-risk"))))
		}
	}
	return agents.JoinRefusals(found)
}

// refuseUnusedStores refuses a compaction if the backup, which is in these stores, may not outlast it.
func (o options) refuseUnusedStores(stores []string) error {
	isUsed := func(store string) bool { return slices.Contains(o.UsedStores, store) }
	if !o.Compact || o.AcceptRisk || slices.ContainsFunc(stores, isUsed) {
		return nil
	}

	return agents.Refusal{
		What: "no store with an earlier backup of " + o.Cluster + " can take the history that --compact removes",
		Risk: "an empty store can be the mount point of a missing disk, which then hides the only copy",
	}.Offering(message.After("mount the store, or bring it back"),
		message.Repeat(message.Switch("--accept-risk")).OnlyIf("the store is new"))
}

// describeDefect returns what a defragmentation can do to a member with its version of etcd, or "".
func describeDefect(m Member) string {
	v, err := semver.NewVersion(m.Version)
	if err != nil {
		return "whose defects are unknown"
	}
	isBefore := func(minor, patch int64) bool { return v.Minor == minor && v.Patch < patch }
	switch {
	case v.Minor < 4, isBefore(4, 4): // etcd-io/etcd#11613
		return "which can corrupt its database after an interrupted defragmentation"
	case isBefore(5, 6): // etcd-io/etcd#14685
		return "which can apply writes twice if it crashes during a defragmentation"
	case m.Free == nil && (isBefore(4, 35) || isBefore(5, 17)): // etcd-io/etcd#18810
		return "which crashes if a defragmentation fills the disk, and its free space is unknown"
	}
	return ""
}

// A rareDefect does harm only together with another fault, so it is a warning and no refusal.
type rareDefect struct {
	fixedIn    map[int64]string // the first release without the defect, for each minor version that has it
	minMembers int
	effect     string
}

var rareDefects = []rareDefect{
	{ // etcd-io/etcd#20650. A member is defragmented after it has caught up, so it gets a snapshot only if it is cut off.
		fixedIn: map[int64]string{4: "3.4.38", 5: "3.5.23", 6: "3.6.5"}, minMembers: 2,
		effect: "can corrupt a member that gets a snapshot from the leader during its defragmentation, " +
			"as after a network fault",
	},
	{ // etcd-io/etcd#23096: the directory is not synced after the rename. 3.4 has no fix.
		fixedIn: map[int64]string{4: "3.5.37", 5: "3.5.37", 6: "3.6.18", 7: "3.7.5"}, minMembers: 1,
		effect: "can return to the old database file if the machine crashes just after a defragmentation",
	},
}

// warnOfDefects warns once of each rare defect that a member has.
func (r *Report) warnOfDefects() {
	for _, d := range rareDefects {
		for _, m := range r.Members {
			v, err := semver.NewVersion(m.Version)
			if err != nil || len(r.Members) < d.minMembers {
				continue
			}
			if fixed, ok := d.fixedIn[v.Minor]; ok && v.LessThan(*semver.New(fixed)) {
				r.Warnings = append(r.Warnings, fmt.Sprintf("etcd %s %s: update to %s", v, d.effect, fixed))
				break
			}
		}
	}
}

// refuseTooLarge returns why the database of a member cannot become smaller than its quota.
func (r Report) refuseTooLarge(m Member) agents.Refusal {
	what := fmt.Sprintf("the database of %s does not fit its quota of %s", m.Name, catalog.Size(m.Quota))
	raise := message.After("raise --quota-backend-bytes of every member, and restart one after the other")
	if r.Compacted != nil && r.Compacted.Deletion != "" {
		what += fmt.Sprintf(": many keys were deleted after revision %d, and their history is kept", r.Compacted.Revision)
		acknowledge := message.Run("runs acknowledge", r.Cluster, r.Compacted.Deletion).OnlyIf("the deletion was meant").
			Noting("lets the next defrag --compact free their space")
		return agents.Refusal{What: what, Risk: staysFull}.Offering(raise, acknowledge)
	}
	return agents.Refusal{What: what + ": " + r.Live.String(), Risk: staysFull}.
		Offering(raise, message.After("delete keys that are not needed"))
}

func (o options) adviseCheck(err error) error {
	return &message.Error{Err: err, Offer: message.Of(message.Run("check", o.Cluster))}
}
