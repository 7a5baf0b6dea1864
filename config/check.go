package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/setting"
)

// nameForm matches the names of clusters and stores. They have no dots, because dots separate keys.
var nameForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,62}$`)

const nameAdvice = "use up to 63 letters, digits, dashes and underscores, beginning with a letter or digit"

// checker compares values that are each valid. Its methods take complete keys, such as clusters.dcs.path.
type checker struct {
	*Config
	setting.Section // the whole file
	problems        Problems
}

func newChecker(c *Config) *checker {
	k := &checker{Config: c}
	k.Section = setting.NewSection(k, "")
	return k
}

// Written implements [setting.Findings].
func (ch *checker) Written(key string) bool {
	_, ok := ch.at[key]
	return ok
}

// Wrong implements [setting.Findings].
func (ch *checker) Wrong(key string) bool { return ch.bad[key] }

// Add implements [setting.Findings].
func (ch *checker) Add(key, what, advice string) {
	p := ch.At(key)
	p.What, p.Advice = what, advice
	ch.problems = append(ch.problems, p)
}

// AddLack implements [setting.lackFindings].
func (ch *checker) AddLack(key, what, lacking string) {
	p := ch.At(key)
	p.What, p.Advice, p.lacking = what, setting.AdviseAdding(lacking), lacking
	ch.problems = append(ch.problems, p)
}

// Warn implements [setting.Findings].
func (ch *checker) Warn(key, what, advice string) {
	p := ch.At(key)
	p.What, p.Advice = what, advice
	ch.Warnings = append(ch.Warnings, p)
}

// check returns all problems that it can find without network and files. Invalid values are empty here, because the
// decoder has reported them.
func (c *Config) check() Problems {
	ch := newChecker(c)
	ch.reportEmpty("clusters", len(c.Clusters))
	ch.reportEmpty("stores", len(c.Stores))
	for _, name := range sortedKeys(c.Stores) {
		checkKind[storeSettings](ch, "stores."+name, *c.Stores[name], "a store", "")
	}
	for _, cl := range c.Sorted() {
		ch.cluster("clusters."+cl.Name, cl)
	}
	ch.repositories()
	if c.Election != nil {
		ch.election(*c.Election)
	}
	ch.serve()
	ch.notify()
	return ch.problems
}

// reportEmpty reports an empty mapping or list. The decoder has reported missing ones.
func (ch *checker) reportEmpty(key string, n int) {
	if n == 0 && ch.Written(key) && !ch.Wrong(key) && !ch.hasFaultyKeys(key) {
		ch.Add(key, "it is empty", "write at least one")
	}
}

// hasFaultyKeys reports whether a key may only seem empty, because keys in it could not be decoded.
func (ch *checker) hasFaultyKeys(key string) bool {
	for at := range ch.at {
		if strings.HasPrefix(at, key+".") || strings.HasPrefix(at, key+"[") {
			return true
		}
	}
	return false
}

func (ch *checker) cluster(key string, cl *Cluster) {
	ch.connection(key, cl.Connection)
	if len(cl.Endpoints) == 0 && len(cl.Members) == 0 && ch.source.Line > 0 && !ch.Written(key+".endpoints") &&
		!ch.Written(key+".endpoints_from") && !ch.Written(key+".distribution") {
		ch.Add(key+".endpoints", "the key is missing", "list the members' client URLs")
	}
	ch.reportEmpty(key+".endpoints", len(cl.Endpoints))
	ch.reportEmpty(key+".stores", len(cl.Stores))
	ch.Distinct(cl.Stores, setting.Item(key+".stores"), "the store")
	for i, s := range cl.Stores {
		if ch.Stores[s] == nil && s != "" && !ch.Written("stores."+s) {
			ch.Add(setting.Item(key+".stores")(i), "there is no store "+quote(s), ch.similarStore(s))
		}
	}
	if cl.Path != "" {
		ch.ObjectPath(key+".path", cl.Path)
	}
	ch.recipients(key+".recipients", cl.Recipients)
	ch.files(key+".files", cl)
	ch.schedules(key, cl)
	if cl.Retention != nil {
		ch.retention(key+".retention", *cl.Retention)
	}
	ch.thresholds(key+".thresholds", cl.Thresholds)
	if cl.Heartbeat != nil {
		ch.secretURL(key+".heartbeat", *cl.Heartbeat)
	}
	ch.Positive(key+".snapshot.dial_timeout", cl.Snapshot.DialTimeout)
	ch.Positive(key+".snapshot.stall_timeout", cl.Snapshot.StallTimeout)
	ch.Positive(key+".sweep_after", cl.SweepAfter)
	if d := time.Duration(cl.SweepAfter); d > 0 && d < setting.Day {
		ch.Warn(key+".sweep_after",
			"a backup that runs longer than "+cl.SweepAfter.String()+" would be swept while it is written",
			"write more than any run takes, such as 7d")
	}
	ch.members(key+".members", cl.Members)
	ch.statefulSet(key, cl)
	if cl.Distribution != "" && (len(cl.Members) > 0 || cl.StatefulSet != nil) {
		ch.Add(key+".distribution", string(cl.Distribution)+" restores etcd itself, so requorum rebuilds no members",
			"remove members and statefulset, and list the client URLs under endpoints")
	}
	ch.agents(key, cl)
	if cl.AfterRestore != nil {
		cl.AfterRestore.Check(ch.In(key + ".after_restore"))
	}
	ch.Private(key+".identity_file", cl.IdentityFile)
	ch.Private(key+".signing_key_file", cl.SigningKey)
	ch.Private(key+".drill_signing_key_file", cl.DrillSigning)
}

func (ch *checker) files(key string, cl *Cluster) {
	ch.Distinct(setting.Texts(cl.Files), setting.Item(key), "the file")
	for i, path := range cl.Files {
		if item := setting.Item(key)(i); path == "" && !ch.Wrong(item) {
			ch.Add(item, "it is empty", "write the path of a file")
		}
	}
	if len(cl.Files) > kube.MaxFiles {
		ch.Add(key, fmt.Sprintf("there are more than %d files", kube.MaxFiles), "list only certificates, keys and settings")
	}
	if len(cl.Files) > 0 && len(cl.Recipients) == 0 && cl.IdentityFile == "" {
		ch.Warn(key, "they are not stored, because the backups are not encrypted", "add recipients")
	}
}

func (ch *checker) recipients(key string, list []Recipient) {
	ch.Distinct(setting.Texts(list), setting.Item(key), "the recipient")
	if _, err := archive.ParseRecipients(setting.Texts(list)); err != nil {
		ch.Add(key, err.Error(), "write recipients of one kind")
	}
}

func (ch *checker) similarStore(wrong string) string {
	defined := sortedKeys(ch.Stores)
	for _, name := range defined {
		if edits(strings.ToLower(wrong), strings.ToLower(name)) <= max(1, len(wrong)/3) {
			return "did you mean " + name + "?"
		}
	}
	return "define it under stores; defined are " + join(defined)
}

func (ch *checker) connection(key string, c Connection) {
	s := ch.In(key)
	s.URLs("endpoints", "endpoint", c.Endpoints)
	s.Access("endpoints", c.Endpoints, c.Access)
}

func (ch *checker) schedules(key string, cl *Cluster) {
	s, o := cl.Schedules, cl.Objectives
	for name, d := range map[string]Duration{"rpo": o.RPO, "rto": o.RTO, "drill_age": o.DrillAge,
		"readiness_age": o.ReadinessAge} {
		ch.Positive(key+".objectives."+name, d)
	}
	ch.warnWithoutSnapshot(key+".schedules", cl)
	ch.Positive(key+".schedules.deadline", s.Deadline)
	ch.atLeastOne(key+".schedules.verify_count", s.VerifyCount)
	switch interval := time.Duration(cl.Capture); {
	case interval == 0 && cl.IsOutOfReach(): // a job of the user hands the snapshots in
	case interval == 0 && cl.hasDefaultSchedules: // cron may take the backups, and more often
		if o.RPO > 0 && time.Duration(o.RPO) <= s.Snapshot.Gap() {
			ch.Warn(key+".objectives.rpo", "no schedules.snapshot works towards it, and the default is "+
				string(DefaultSnapshot), "add one, unless requorum is started by something else")
		}
	case interval == 0:
		ch.checkObjective(key, "rpo", o.RPO, "snapshot", s.Snapshot, "a backup counts from the moment it began and exists "+
			"only when it is done, so leave room for that")
	case interval < time.Second || interval > time.Hour:
		ch.Add(key+".capture", "the interval must be between 1s and 1h", "write 5s, or 0s to switch it off")
	case o.RPO > 0 && o.RPO < 3*cl.Capture:
		ch.Add(key+".objectives.rpo", fmt.Sprintf("changes are stored every %s, and the objective is %s", cl.Capture, o.RPO),
			"allow at least three intervals")
	}
	ch.checkObjective(key, "drill_age", o.DrillAge, "drill", s.Drill,
		"run drills more often or allow a longer drill_age")
	if len(cl.Recipients) == 0 && !ch.Wrong(key+".recipients") || ch.Written(key+".identity_file") {
		return
	}
	if len(s.Drill) > 0 {
		ch.Add(key+".schedules.drill",
			"backups are encrypted and there is no identity_file, so a drill cannot read them",
			"add identity_file, or remove the schedule and drill where the identity is")
	}
	if len(s.Verify) > 0 && ch.Written(key+".schedules.verify") {
		ch.Warn(key+".schedules.verify",
			"backups are encrypted and there is no identity_file, so only their stored bytes are verified",
			"add identity_file, or verify where the identity is as well")
	}
}

func (ch *checker) checkObjective(key, objective string, limit Duration, schedule string, cs Crons, advice string) {
	if limit == 0 {
		return
	}
	if len(cs) == 0 {
		if !ch.hasFaultyKeys(key+".schedules."+schedule) && !ch.Written(key+".schedules."+schedule) {
			ch.Warn(key+".objectives."+objective, "no schedules."+schedule+" works towards it",
				"add one, unless requorum is started by something else")
		}
		return
	}
	if gap := cs.Gap(); gap >= time.Duration(limit) {
		ch.Add(key+".objectives."+objective,
			fmt.Sprintf("the schedule %s leaves up to %s between two runs, and the objective is %s",
				quote(strings.Join(setting.Texts(cs), ", ")), Duration(gap), limit), advice)
	}
}

func (ch *checker) retention(key string, r Retention) {
	if ch.Written(key+".minimum") && r.Minimum < 1 && !ch.Wrong(key+".minimum") {
		ch.Add(key+".minimum", "retention must keep at least one backup", "write 1 or more; the default is 3")
	}
	ch.Positive(key+".changes", r.Changes)
	isForChanges := ch.Written(key+".changes") && !ch.Written(key+".minimum") // all backups stay then
	if r.Last+r.Hourly+r.Daily+r.Weekly+r.Monthly+r.Yearly == 0 && r.Within == 0 && !isForChanges &&
		!ch.hasFaultyRules(key) {
		ch.Add(key, "no rule keeps anything beyond the minimum",
			"write at least one of last, within, hourly, daily, weekly, monthly and yearly, or remove retention "+
				"to keep all")
	}
}

func (ch *checker) hasFaultyRules(key string) bool {
	return slices.ContainsFunc([]string{"last", "within", "hourly", "daily", "weekly", "monthly", "yearly"},
		func(n string) bool {
			return ch.Wrong(key + "." + n)
		})
}

func (ch *checker) thresholds(key string, t Thresholds) {
	if t.DatabaseWarning > 0 && t.DatabaseCritical > 0 && t.DatabaseWarning >= t.DatabaseCritical {
		ch.Add(key+".database_warning",
			t.DatabaseWarning.String()+" is not below database_critical, which is "+t.DatabaseCritical.String(),
			"warn before it is critical")
	}
	if t.CertificateWarning > 0 && t.CertificateWarning <= t.CertificateCritical {
		ch.Add(key+".certificate_warning",
			t.CertificateWarning.String()+" is not longer than certificate_critical, which is "+
				t.CertificateCritical.String(),
			"warn before it is critical")
	}
	if ch.Written(key+".observations") && t.Observations < 1 && !ch.Wrong(key+".observations") {
		ch.Add(key+".observations", "nothing can be judged without an observation", "write 1 or more; the default is 3")
	}
}

// repositories reports clusters that would store their backups in the same place, and stores of one cluster that are
// the same place.
func (ch *checker) repositories() {
	type holder struct{ key, place string }
	var all []holder
	for _, cl := range ch.Sorted() {
		mine := map[string]string{}
		for i, name := range cl.Stores {
			s := ch.Stores[name]
			if s == nil || s.place() == "" {
				continue
			}
			if other, ok := mine[s.place()]; ok && other != name {
				ch.Add(setting.Item("clusters."+cl.Name+".stores")(i),
					"the stores "+other+" and "+name+" are the same place", "a copy there is no copy; name another")
				continue
			}
			if mine[s.place()] == name {
				continue
			}
			mine[s.place()] = name
			all = append(all, holder{"clusters." + cl.Name, strings.TrimSuffix(s.place(), "/") + "/" +
				strings.Trim(cl.Path, "/") + "/"})
		}
	}
	told := map[[2]string]bool{}
	for i, a := range all {
		for _, b := range all[:i] {
			if a.key == b.key || told[[2]string{a.key, b.key}] || !strings.HasPrefix(a.place, b.place) &&
				!strings.HasPrefix(b.place, a.place) {
				continue
			}
			told[[2]string{a.key, b.key}] = true
			ch.Add(a.key+".path", "its backups would be among those of "+b.key,
				"give each cluster a path of its own that is not inside the other's")
		}
	}
}
