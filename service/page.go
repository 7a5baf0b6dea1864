package service

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage/catalog"
)

//go:embed page.html
var pageText string

// pageRefresh is the interval in which browsers load the page again.
const pageRefresh = 30 * time.Second

// page responds with [Status.Page].
func (a api) page(w http.ResponseWriter, r *http.Request) {
	a.Service.readManifests(r.Context(), a.Service.sorted()...)
	page, err := a.status().Page()
	if err != nil {
		a.Service.options.Log.Error("cannot create the page", "error", err)
		writeError(w, http.StatusInternalServerError, "cannot create the page",
			"see the log of the service; /api/v1/clusters has the same data")
		return
	}
	writePage(w, page)
}

// writePage sends a page. Browsers must not load or run anything for it.
func writePage(w http.ResponseWriter, page []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("Content-Security-Policy",
		"default-src 'none'; style-src 'unsafe-inline'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'")
	_, _ = w.Write(page) // fails if the caller has disconnected
}

// Page returns the status as an HTML page. It has no scripts, loads no other files, and reloads itself.
func (s Status) Page() ([]byte, error) {
	return s.render(pageText, statusView{s})
}

//go:embed style.html
var styleText string

//go:embed parts.html
var partsText string

//go:embed timeline.html
var timelineText string

// render executes the template of a page.
func (s Status) render(text string, data any) ([]byte, error) {
	t, err := template.New("page").Funcs(template.FuncMap{
		"ago":   func(t time.Time) string { return since(s.Now.Sub(t)) },
		"size":  catalog.Size,
		"when":  when,
		"count": func(n int, what string) string { return catalog.Count(n, what) },
		"took":  func(seconds float64) string { return brief(timeout.Seconds(seconds)) },

		"classOf": classOf,
		"excerpt": excerpt,
		"percent": func(x float64) string { return fmt.Sprintf("%.2f%%", x) },
		"refresh": pageRefresh.Seconds,
		"runbook": func(a Alert) runbook { return findRunbook(a, s.cluster(a.Cluster).Quorum) },
	}).Parse(styleText + partsText + timelineText + runbookText + text)
	if err != nil {
		return nil, err
	}
	var b bytes.Buffer
	if err := t.Execute(&b, data); err != nil {
		return nil, fmt.Errorf("create the page: %w", err)
	}
	return b.Bytes(), nil
}

// excerptLength is the number of characters that fill about three lines of a phone.
const excerptLength = 90

// excerpt returns the beginning of a problem that quotes a long error, or "" if the page must show the whole problem.
// Other problems are never cut, because they can end with a warning such as "do not start it".
func excerpt(a Alert) string {
	quotesError := slices.Contains([]message.Code{Stores, check.ProblemCapture, Coordination, Notifications}, a.Name) ||
		isOfRun(a.Name)
	text := []rune(a.What)
	if !quotesError || len(text) <= excerptLength*3/2 { // the line that opens the rest needs room too
		return ""
	}
	start := string(text[:excerptLength])
	if i := strings.LastIndex(start, " "); i > 0 {
		start = start[:i]
	}
	return strings.TrimRight(start, ":;,") + " …"
}

// when formats a time as --at reads it.
func when(t time.Time) string {
	if t.IsZero() {
		return "unknown"
	}
	return t.UTC().Format("2006-01-02 15:04:05 UTC")
}

// since describes a time that was d ago, or that is in the future if d is negative.
func since(d time.Duration) string {
	switch {
	case d <= -time.Second:
		return "in " + brief(-d)
	case d < time.Second:
		return "now"
	}
	return brief(d) + " ago"
}

// brief returns a duration with one unit.
func brief(d time.Duration) string {
	switch {
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	}
	return catalog.Age(d)
}

// statusView has the methods that the template of the page calls.
type statusView struct{ Status }

// Headline returns the state of all clusters in a few words.
func (v statusView) Headline() string {
	text, _ := v.state()
	return text
}

// Class returns the colour of the headline.
func (v statusView) Class() string {
	_, class := v.state()
	return class
}

// state returns the headline and its colour. It reports the most important fact: a lost quorum, open problems,
// schedules that are not followed, then agents and members with problems.
func (v statusView) state() (text, class string) {
	cards := v.Cards()
	lost := slices.DeleteFunc(slices.Clone(cards), func(c card) bool { return c.Quorum != decide.QuorumNo })
	switch {
	case len(lost) == 1:
		return "No quorum in " + lost[0].Cluster, "bad"
	case len(lost) > 1:
		return "No quorum in " + catalog.Count(len(lost), "cluster"), "bad"
	case len(v.Alerts) > 0:
		return v.nameProblems(), classOf(v.Problems())
	case v.Down != "":
		return "Schedules are not followed", "fair"
	case slices.ContainsFunc(cards, card.hasAgentProblem):
		return "Clients have problems", "fair"
	case slices.ContainsFunc(cards, func(c card) bool { return c.Mine() && c.hasMemberProblem() }):
		return "Not every member is known to be healthy", "fair"
	}
	class = "good"
	for _, c := range cards {
		switch own := c.Class(); {
		case own == "fair":
			class = own
		case own == "quiet" && class == "good": // an unknown state is not good
			class = own
		}
	}
	return "No problem is known", class
}

// classOf returns the colour for open problems.
func classOf(problems []incident) string {
	if slices.ContainsFunc(problems, func(p incident) bool { return p.Severity == message.Critical }) {
		return "bad"
	}
	if len(problems) > 0 {
		return "fair"
	}
	return "good"
}

// Problems returns the incidents of all clusters and of the service. The worst one comes first, and shows its runbook.
func (v statusView) Problems() []incident {
	all := v.groupByCause(v.Alerts)
	if len(all) > 0 {
		all[0].IsRunbookOpen = true
	}
	return all
}

// maxFullTimelines is the number of clusters up to which moments can be chosen on the page of all clusters.
const maxFullTimelines = 12

// Cards returns the clusters, those with the worst problems first.
func (v statusView) Cards() []card {
	var cards []card
	for _, c := range v.Clusters {
		card := v.detailedCard(c.Cluster)
		card.Timeline.IsPreview = len(v.Clusters) > maxFullTimelines
		cards = append(cards, card)
	}
	rank := func(c card) int {
		if c.Quorum == decide.QuorumNo {
			return -1
		}
		if len(c.Problems) == 0 {
			return severityRank("")
		}
		return severityRank(c.Problems[0].Severity)
	}
	slices.SortStableFunc(cards, func(a, b card) int { return rank(a) - rank(b) })
	return cards
}

// card is one cluster.
type card struct {
	ClusterState
	Problems []incident
	Timeline timelineView

	now time.Time
}

// Mine reports whether this replica works for the cluster. Only then it knows the state of the cluster.
func (c card) Mine() bool { return c.Role == Leader || c.Role == Orphan }

// hasAgentProblem reports whether something is wrong with agents in the running cluster.
func (c card) hasAgentProblem() bool {
	return slices.ContainsFunc(c.Agents, func(a AgentState) bool { return a.Live && a.Problem != "" })
}

// hasStoreProblem reports whether a store of the cluster did not answer.
func (c ClusterState) hasStoreProblem() bool {
	return slices.ContainsFunc(c.Stores, func(s StoreState) bool { return !s.OK })
}

// hasMemberProblem reports whether a member is unhealthy or unknown. An alert follows only if that lasts.
func (c card) hasMemberProblem() bool {
	return c.Quorum != decide.QuorumYes ||
		slices.ContainsFunc(c.Members, func(m MemberState) bool { return m.Class == "bad" || m.Class == "fair" })
}

// Versions returns the versions of the members that answered.
func (c card) Versions() string {
	var all []string
	for _, m := range c.Members {
		if m.Version != "" && !slices.Contains(all, m.Version) {
			all = append(all, m.Version)
		}
	}
	return cmp.Or(strings.Join(all, ", "), "unknown")
}

// Healthy counts the healthy members. A member that has not responded is unknown.
func (c card) Healthy() string {
	counts := map[string]int{}
	for _, m := range c.Members {
		counts[m.Class]++
	}
	text := fmt.Sprintf("%d of %d", counts["good"], len(c.Members))
	switch unknown := counts["fair"]; {
	case unknown == len(c.Members):
		return "unknown"
	case unknown > 0:
		return fmt.Sprintf("%s, %d unknown", text, unknown)
	}
	return text
}

// share returns the size of the database as a part of its quota. With an unknown quota, it is the size in bytes.
func (m MemberState) share() float64 { return float64(m.Size) / float64(max(m.Quota, 1)) }

// fullest returns the member whose database is nearest to its quota, or the largest one with an unknown quota.
func (c card) fullest() (m MemberState) {
	for _, other := range c.Members {
		if other.share() > m.share() {
			m = other
		}
	}
	return m
}

// Database describes the database of the fullest member.
func (c card) Database() string {
	m := c.fullest()
	switch {
	case m.Size == 0:
		return "unknown"
	case m.Quota == 0:
		return catalog.Size(m.Size) + "; quota unknown: set thresholds.quota"
	}
	return fmt.Sprintf("%s, %.0f %% of the quota of %s", catalog.Size(m.Size), 100*m.share(), catalog.Size(m.Quota))
}

// Periods returns the ranges, the newest first.
func (c card) Periods() catalog.Ranges {
	all := c.periods()
	slices.Reverse(all)
	return all
}

// Headline returns the state of the cluster, and names its worst problem.
func (c card) Headline() string {
	if len(c.Problems) == 0 || c.Quorum == decide.QuorumNo {
		return c.Word()
	}
	return nameProblems(c.Problems, c.Quorum)
}

// Word returns the state of the cluster in a few words.
func (c card) Word() string {
	text, _ := c.state()
	return text
}

// Class returns the colour of the cluster.
func (c card) Class() string {
	_, class := c.state()
	return class
}

// state returns the most important fact about the cluster with its colour.
func (c card) state() (text, class string) {
	switch {
	case c.Quorum == decide.QuorumNo:
		return "no quorum", "bad"
	case c.Mine() && !c.Quorum.IsKnown() && len(c.Problems) > 0:
		return "quorum unknown", classOf(c.Problems)
	case len(c.Problems) > 0:
		return catalog.Count(len(c.Problems), "problem"), classOf(c.Problems)
	case !c.Mine():
		return "unknown here", "quiet"
	case c.Held:
		return "a restore is in progress", "fair"
	case !c.Quorum.IsKnown():
		return "quorum unknown", "fair"
	case c.hasMemberProblem():
		return "a member is unhealthy", "fair"
	case c.Backups == nil:
		return "backups unknown", "quiet"
	case *c.Backups == 0:
		return "no backup yet", "fair"
	case c.hasStoreProblem():
		return "a store does not answer", "fair"
	case c.hasAgentProblem():
		return "a client has a problem", "fair"
	}
	return "healthy", "good"
}

// Due returns the next runs, the first one first.
func (c card) Due() []dueRun {
	var all []dueRun
	for kind, at := range c.Next {
		all = append(all, dueRun{kind, at})
	}
	slices.SortFunc(all, func(a, b dueRun) int { return a.Time.Compare(b.Time) })
	return all
}

type dueRun struct {
	Kind Kind
	Time time.Time
}
