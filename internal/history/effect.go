package history

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/storage/catalog"
)

// The code in effect*.go compares two states of a cluster by their contents: keys, users and roles. What programs
// rewrite by themselves all the time is noise, and does not count.

// An Effect is what changes if one state is installed in the place of another one.
type Effect struct {
	Removed  int64 `json:"removed_keys"`  // that the installed state lacks
	Reset    int64 `json:"reset_keys"`    // that have another value in it, or another lease
	Returned int64 `json:"returned_keys"` // that only it has
	Users    int64 `json:"changed_users"`
	Roles    int64 `json:"changed_roles"`
	// Switched means that authentication is on in only one of the states.
	Switched bool `json:"switches_authentication"`
}

// EffectOf returns the effect of installing a state in the place of a known one. Both files must have passed the check.
func EffectOf(ctx context.Context, installed, known dbfile.State, rule agents.DataRule) (e Effect, err error) {
	oldLeases, oldErr := dbfile.ReadLeases(known.File)
	newLeases, newErr := dbfile.ReadLeases(installed.File)
	if err := cmp.Or(oldErr, newErr); err != nil {
		return e, err
	}
	for d, err := range rewrittenKeys(ctx, known, installed, dbfile.KeyRange{}) {
		was, is, same := isData(d.Before, rule, oldLeases), isData(d.After, rule, newLeases), false
		if is && d.After.Lease != 0 && rule.HasExpired(d.After.Key, d.After.Lease, newLeases) {
			is, d.After = false, nil
		}
		if (was || is) && hasEquivalentLeases(d, rule) {
			same, err = SameValue(*d.Before, *d.After)
		}
		switch {
		case err != nil:
			return e, err
		case same, !was && !is:
		case !is:
			e.Removed++
		case d.Before == nil:
			e.Returned++
		default:
			e.Reset++
		}
	}
	was, err := dbfile.ReadAccess(known.File)
	if err != nil {
		return e, err
	}
	is, err := dbfile.ReadAccess(installed.File)
	if was.Revision != is.Revision || !was.OwnSalts && !is.OwnSalts {
		addPasswords(was)
		addPasswords(is)
	}
	e.Users, e.Roles = countDifferent(was.Users, is.Users), countDifferent(was.Roles, is.Roles)
	e.Switched = was.Enabled != is.Enabled
	return e, err
}

// hasEquivalentLeases reports whether both states have a key, and its leases make no difference. If a restore gives the
// key a new lease anyway, another lease is only a renewal, or the work of an earlier restore.
func hasEquivalentLeases(d KeyDifference, rule agents.DataRule) bool {
	if d.Before == nil || d.After == nil {
		return false
	}
	return d.Before.Lease == d.After.Lease || d.Before.Lease != 0 && d.After.Lease != 0 && !rule.KeepsLease(d.Key())
}

// CountReplaced returns how many values that were written after a revision are only in the history of a state, because
// they were overwritten or deleted. compacted is the compacted revision of the file.
func CountReplaced(ctx context.Context, s dbfile.State, compacted, after int64, rule agents.DataRule) (
	replaced int64, err error) {
	if max(compacted, after) >= s.Revision {
		return 0, nil
	}
	leases, err := dbfile.ReadLeases(s.File)
	if err != nil {
		return 0, err
	}
	count := func(sign int64, versions iter.Seq2[dbfile.Version, error]) {
		for k, readErr := range keysInFile(versions, s.File) {
			if err = cmp.Or(err, readErr); err != nil {
				return
			}
			if !k.Deleted && k.ModRevision > after && isData(&k, rule, leases) {
				replaced += sign
			}
		}
	}
	if compacted > after {
		count(+1, dbfile.ReadState(ctx, s.File, compacted, dbfile.HistoryOptions{}))
	}
	count(+1, dbfile.ReadHistory(ctx, s.File, max(compacted, after)+1, s.Revision, dbfile.HistoryOptions{}))
	count(-1, dbfile.ReadState(ctx, s.File, s.Revision, dbfile.HistoryOptions{}))
	return replaced, err
}

// isData reports whether a key exists, and its loss counts. leases are those of its file.
func isData(k *Key, rule agents.DataRule, leases dbfile.LeaseTable) bool {
	return k != nil && (k.Lease == 0 || rule.IsData(k.Key, k.Lease, leases)) && !isNoise(k)
}

// isNoise reports whether a key is a Lease or an event of Kubernetes, or the position that the primary of a Patroni
// scope publishes.
func isNoise(k *Key) bool {
	switch {
	case strings.HasPrefix(k.Key, "/registry/leases/"), strings.HasPrefix(k.Key, "/registry/events/"),
		strings.HasSuffix(k.Key, "/optime/leader"):
		return true
	case k.Lease != 0 && strings.Contains(k.Key, "/events/"): // below another prefix
		value, err := k.Value()
		return err == nil && kube.HasOwnForm(value)
	case strings.HasSuffix(k.Key, "/status"):
		var status struct{ Optime *uint64 }
		value, err := k.Value()
		return err == nil && json.Unmarshal(value, &status) == nil && status.Optime != nil
	}
	return false
}

// isLasting reports whether a key exists, has no lease, and is no noise.
func isLasting(k *Key) bool { return k != nil && k.Lease == 0 && !isNoise(k) }

// addPasswords makes the passwords a part of the users.
func addPasswords(a dbfile.Access) {
	for name, password := range a.Passwords {
		a.Users[name] += password
	}
}

func countDifferent(a, b map[string]string) (n int64) {
	for name, row := range a {
		if b[name] != row {
			n++
		}
	}
	for name := range b {
		if _, both := a[name]; !both {
			n++
		}
	}
	return n
}

// IsEmpty reports whether both states have the same contents.
func (e Effect) IsEmpty() bool { return e == Effect{} }

// ChangesAccess reports whether users, roles or authentication change.
func (e Effect) ChangesAccess() bool { return e.Users+e.Roles > 0 || e.Switched }

// String describes the effect in one line.
func (e Effect) String() string {
	if e.IsEmpty() {
		return "loses nothing that is known"
	}
	var parts []string
	var all int64
	add := func(n int64, verb, noun string) {
		if all += n; n > 0 {
			parts = append(parts, verb+" "+catalog.Count(n, noun))
		}
	}
	add(e.Removed, "removes", "key")
	add(e.Reset, "resets", "key")
	add(e.Returned, "brings back", "key")
	add(e.Users, "changes", "user")
	add(e.Roles, "changes", "role")
	if e.Switched {
		all, parts = all+1, append(parts, "switches authentication on or off")
	}
	return fmt.Sprintf("undoes %s: %s", catalog.Count(all, "change"), strings.Join(parts, ", "))
}

// A RestoreEffect is the effect of a restore, as its plan and its report have it.
type RestoreEffect struct {
	Effect
	Against string `json:"against,omitempty"` // the newest state that is known and could be read
	Unknown string `json:"unknown,omitempty"` // why there is no comparison
	Later   string `json:"later,omitempty"`   // further changes that are undone, and were not counted
	Doubt   string `json:"doubt,omitempty"`   // why there can be a newer state than the one that was compared
	Forked  bool   `json:"forked,omitempty"`  // a disk or a backup has another history than the source
	Summary string `json:"summary"`

	// LostAfter is the revision of the source if no copy that was compared is known to have the last write; else 0. The
	// writes after it are lost, and were not counted.
	LostAfter int64 `json:"lost_after_revision,omitempty"`

	// UntilStop means that the cluster served during the comparison, and that its writes until the stop are undone too.
	UntilStop bool `json:"undoes_writes_until_stop,omitempty"`
	// AfterPlan describes the writes that the run has found since its plan, and has undone.
	AfterPlan string `json:"written_after_plan,omitempty"`
}

// IsClean reports whether the comparison has succeeded, and has found no difference and no doubt. With LostAfter or
// UntilStop, that does not prove that nothing is lost.
func (f *RestoreEffect) IsClean() bool {
	return f.IsEmpty() && !f.Forked && f.Unknown == "" && f.Later == "" && f.AfterPlan == "" && f.Doubt == ""
}

// Summarize sets the summary, and returns f.
func (f *RestoreEffect) Summarize() *RestoreEffect {
	later := f.Later + f.AfterPlan
	if f.Later != "" && f.AfterPlan != "" {
		later = f.Later + ", and " + f.AfterPlan
	}

	switch f.Summary = f.String(); {
	case f.Unknown != "":
		f.Summary = "is not known: " + f.Unknown
	case later != "" && f.IsEmpty():
		f.Summary = "undoes " + later
	case later != "":
		f.Summary += "; and loses " + later
	case f.LostAfter > 0 && f.IsEmpty():
		f.Summary = fmt.Sprint("loses any writes after revision ", f.LostAfter)
	case f.LostAfter > 0:
		f.Summary += fmt.Sprint("; and loses any writes after revision ", f.LostAfter)
	case f.UntilStop && f.IsEmpty():
		f.Summary = "undoes the writes until etcd stops, which the old data dirs keep"
	}

	switch {
	case f.Doubt == "":
	case f.Unknown != "":
		f.Summary += "; " + f.Doubt
	default:
		f.Summary += "; but " + f.Doubt
	}
	return f
}
