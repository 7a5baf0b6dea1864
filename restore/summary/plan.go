package summary

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// Plan writes what a plan does, what it loses, and all its warnings.
func (w *Writer) Plan(p restore.Plan) {
	w.plan = p
	switch {
	case w.isLastCall():
		w.line("Verifying the restore of %s", message.ClusterName(p.Cluster))
		return
	case p.Replace != nil && p.Abandoned:
		w.line("Abandon the replacement of member %s of %s", p.Replace.Member, p.Cluster)
	case p.Replace != nil && len(p.Replace.Serving) == 0:
		w.line("Replace member %s of %s, while no other member serves", p.Replace.Member, p.Cluster)
	case p.Replace != nil:
		others := join(p.Replace.Serving) + " keep"
		if len(p.Replace.Serving) == 1 {
			others += "s"
		}
		w.line("Replace member %s of %s, while %s serving", p.Replace.Member, p.Cluster, others)
		if old := p.Replace.OldName; old != "" {
			w.line("  %s takes the place of %s, which is removed from the cluster", p.Replace.Member, old)
		}
		for _, c := range p.Checks {
			if c.Name == restore.QuorumCheck && c.Severity == message.OK { // how many more may fail meanwhile
				w.line("  %s", c)
			}
		}
	case reverts(p):
		w.line("Return %s to its data dirs from before run %s, on %s", p.Cluster, p.Run, join(memberNames(p)))
	default:
		if p.Kind == restore.PlanRollback {
			w.line("Roll %s back to %s", p.Cluster, w.describeSource(p))
		} else {
			w.line("Restore %s from %s", message.ClusterName(p.Cluster), w.describeSource(p))
		}
		w.describeCluster(p)
		w.describeLoss(p)
		w.describeAgents(p)
	}
	if !w.areGone(p.Without) && p.Replace == nil {
		w.line("  Left out: %s.", join(p.Without))
	}
	w.checks(p.Checks)
	w.Note(p.Notes...)
}

// isLastCall reports whether the run only verifies a restore without hosts, whose first call has shown the loss.
func (w *Writer) isLastCall() bool { return w.plan.Hostless && w.resumes }

// reverts reports whether a plan only renames the old data dirs back.
func reverts(p restore.Plan) bool {
	return slices.ContainsFunc(p.Steps, func(s restore.Step) bool { return s.Kind == restore.StepRevert })
}

// memberNames returns the members that a plan works on.
func memberNames(p restore.Plan) (names []string) {
	for _, m := range p.Members {
		if !slices.Contains(p.Lost, m.Name) {
			names = append(names, m.Name)
		}
	}
	return names
}

func (w *Writer) describeSource(p restore.Plan) string {
	s := p.Source
	var facts []string
	what := map[string]string{
		"store": "backup " + s.ID, "survivor": "the disk of " + s.ID, "file": "the file " + s.ID,
		"before": "its data dirs from before run " + s.ID, "cluster": "the history of member " + s.ID,
	}[s.Kind]
	switch {
	case s.Kind == restore.FromEmpty:
		return "nothing: the new etcd is empty"
	case s.Past:
		what = fmt.Sprintf("revision %d in %s", s.Revision, what)
	case s.Captured > 0:
		until := w.savedUntil(s)
		what, facts = what+" plus captured changes, to its state at "+FormatMoment(until, w.Now),
			[]string{FormatAgo(until, w.Now)}
		if p.Request.At != "" {
			facts = append(facts, fmt.Sprint("revision ", s.Revision))
		}
	case s.Kind == "store" && !s.Time.IsZero():
		what, facts = what+" of "+FormatMoment(s.Time, w.Now), []string{FormatAgo(s.Time, w.Now)}
	}
	if p.Prepared != nil {
		facts = append(facts, FormatKeys(p.Prepared.Keys))
	}
	if p.Elsewhere != "" {
		facts = append(facts, "a copy of "+p.Elsewhere)
	}
	if len(facts) > 0 {
		what += " (" + join(facts) + ")"
	}
	return what
}

// describeCluster writes what is replaced, unless the run has begun to change that.
func (w *Writer) describeCluster(p restore.Plan) {
	members, disks := join(memberNames(p)), slices.Sorted(maps.Keys(p.Disks))
	if len(p.Members) == 1 && p.Elsewhere == "" {
		members = fmt.Sprintf("member %q", members)
	}

	switch {
	case w.resumes:
		w.line("  This continues run %s of %s.", p.Run, FormatMoment(p.Started, w.Now))
	case p.Hostless:
		w.describeNewMembers(p)
	case p.LastServed.Kind == restore.MomentServing:
		w.line("  etcd still serves clients. It will be stopped on %s, and the old data is kept.", members)
	case p.Elsewhere != "":
		w.line("  Its members are %s.", members)
	case len(disks) == 0:
		w.line("  Nothing will be overwritten: no etcd data was found on %s.", members)
	case len(disks) == len(p.Members):
		w.line("  etcd is unavailable on %s. The old data is kept.", members)
	default:
		w.line("  etcd is unavailable on %s. The old data on %s is kept.", members, join(disks))
	}
}

// describeNewMembers writes the members of a plan that no configuration names.
func (w *Writer) describeNewMembers(p restore.Plan) {
	var members []string
	for _, m := range p.Members {
		members = append(members, m.Name+"="+m.PeerURL)
	}
	w.line("  The data is prepared for etcd %s, with %s: %s", p.TargetVersion,
		catalog.Count(len(members), "member"), join(members))
}

// describeAgents writes the leased keys that are removed, the primaries, and the warnings of all agents.
func (w *Writer) describeAgents(p restore.Plan) {
	var removed []string
	for _, g := range p.Ghosts {
		if g.Agent == "" { // an agent is proven to write its keys again
			removed = append(removed, fmt.Sprintf("%d below %s", g.Count, g.Prefix))
		}
	}
	if len(removed) > 0 {
		w.line("  These leased keys are not restored: %s.", join(removed))
	}
	if len(p.Commands) > 0 {
		w.line("  Runs when etcd is healthy: %s.", join(p.Commands))
	}
	var warnings groups
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.Gate)), func(n string) bool { return p.Gate[n].Detail == "" })
	fine := 0
	for _, name := range names {
		b := p.Gate[name]
		short := cmp.Or(b.Short, b.Detail)
		silent := slices.DeleteFunc(slices.Clone(b.Missing), func(node string) bool { return slices.Contains(b.Gone, node) })
		switch {
		case w.resumes:
		case len(b.Awaited) > 0:
			w.line("  %s: %s. It stays held until each of these nodes has reported:", title(name), short)
			for _, node := range b.Awaited {
				w.Aside(func() { message.SafeLinef(w.Out, "    %s", node) }) // two scopes can have the same line
			}
		case len(silent) > 0 && len(names) <= few:
			w.line("  %s: %s. No answer from %s.", title(name), short, join(silent))
		case len(names) <= few:
			w.line("  %s: %s.", title(name), short)
		case len(b.Missing) > 0:
			warnings.add(title(name), "not all nodes answer")
		default:
			fine++
		}
	}
	if fine > 0 {
		w.line("  %s: all nodes answer.", catalog.Count(fine, "client"))
	}
	isV2 := func(scope string) bool { return scope == decide.V2Scope } // the loss names these keys
	scopes := slices.DeleteFunc(slices.Clone(p.Request.Answers.AcceptUnverified), isV2)
	if len(scopes) > 0 && !w.resumes {
		warnings.add("scope "+join(scopes), "nodes that do not answer are given up, with the rows that only they have")
	}
	for _, e := range p.Edits { // a scope that is not configured has an empty baseline
		if len(p.Gate[e.Agent].Data) == 0 && e.Action == "write" {
			warnings.add(e.Key, e.Reason)
		}
	}
	for _, g := range warnings {
		w.line("  warning: %s", g)
	}
	w.warnOfAgents(p)
}

// warnOfAgents writes what a person must do before etcd starts.
func (w *Writer) warnOfAgents(p restore.Plan) {
	var warnings groups
	for _, name := range slices.Sorted(maps.Keys(p.Gate)) {
		for _, text := range p.Gate[name].Warnings {
			warnings.add(title(name), text)
		}
	}
	for _, g := range warnings {
		w.line("  warning: %s", g)
	}
}

// checks writes every check that has not passed. Members with the same result share a line.
func (w *Writer) checks(all []message.Finding) {
	for _, status := range []message.Severity{message.Critical, message.Warning, message.UnknownSeverity} {
		var found groups
		for _, c := range all {
			if c.Severity == status && !w.knowsAnswer(c) && !areFlagsAsConfigured(c, w.plan.Members) {
				found.add(c.Subject, string(c.Name)+": "+c.Detail())
			}
		}
		for _, g := range found {
			w.line("  %s: %s", restore.StatusOf(status), g)
		}
	}
}

// knowsAnswer reports whether a check has left open what [Writer.HasOwnMembers] answers.
func (w *Writer) knowsAnswer(c message.Finding) bool {
	isAboutProgram := c.Name == hostapi.FlagsCheck || c.Name == restore.VersionCheck
	return w.HasOwnMembers && isAboutProgram && c.Severity == message.UnknownSeverity
}

// areFlagsAsConfigured reports whether a check only says that not all flags of a member were compared. That is no doubt
// if those that were seen are right, or if the settings are read from a StatefulSet.
func areFlagsAsConfigured(c message.Finding, members []hostapi.Member) bool {
	if c.Name != hostapi.FlagsCheck || c.Severity != message.UnknownSeverity {
		return false
	}

	hasPodTemplate := func(m hostapi.Member) bool { return m.Name == c.Subject && m.ServiceProperties().HasPodTemplate }
	return c.Quiet || slices.ContainsFunc(members, hasPodTemplate)
}

// FormatMoment returns a time in the zone of now, with its date unless that is today.
func FormatMoment(t, now time.Time) string {
	if t = t.In(now.Location()); t.Format(time.DateOnly) == now.Format(time.DateOnly) {
		return t.Format("15:04:05 MST")
	}
	return t.Format("2006-01-02 15:04:05 MST")
}

// FormatAgo returns how long before now a time was.
func FormatAgo(t, now time.Time) string {
	switch d := now.Sub(t); {
	case d < -time.Minute:
		return "IN THE FUTURE"
	case d < 2*time.Minute:
		return catalog.Count(max(0, int(d.Seconds())), "second") + " ago"
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes ago", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d hours ago", int(d.Hours()))
	default:
		return fmt.Sprintf("%d days ago", int(d.Hours()/24))
	}
}

// FormatKeys returns a number of keys, such as "12,408 keys".
func FormatKeys(n int64) string {
	text := catalog.Count(n, "key")
	for i := strings.Index(text, " ") - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}
