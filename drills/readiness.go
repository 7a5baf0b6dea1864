package drills

import (
	"fmt"
	"os"
	"strings"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// setReadiness adds the readiness of the real cluster to the report, with what the drill itself has shown.
// hasVerdict means that it has shown something about the data.
func (r *Report) setReadiness(found *diagnosis.Readiness, hasVerdict bool) {
	r.Readiness = found
	if hasVerdict && !r.Outcome.Restored() {
		found.Add(diagnosis.SubjectData, message.Finding{Name: "drill", Severity: message.Critical,
			What: "backup " + r.Source.ID + " was not restored"})
	}
	if r.Kind != Live || !r.Outcome.Restored() {
		return
	}
	for _, v := range r.Agents {
		if v.OK {
			found.Add(diagnosis.SubjectClients, message.Finding{Name: message.Code(v.Name), Severity: message.OK,
				What: "it came back after the restore"})
		}
	}
}

// noteOtherVersion notes that the sandbox has run another minor version of etcd than the cluster.
func (r *Report) noteOtherVersion() {
	own, used := r.Source.Etcd, r.Versions.Etcd
	if r.Kind != Sandbox || own == "" || strings.HasPrefix(used, own[:strings.LastIndexByte(own, '.')+1]) {
		return
	}
	advice := "install it on this machine, or name it in etcd_binary"
	if isInPod := os.Getenv("KUBERNETES_SERVICE_HOST") != ""; isInPod {
		advice = "add it to the pod's image or volumes, and name it in etcd_binary (with Helm: settings.etcd_binary)"
	}
	r.Notes = append(r.Notes, fmt.Sprintf("the drill ran on etcd %s, and the backup is of etcd %s: to rehearse on "+
		"that version, %s", used, own, advice))
}

// addReadiness takes over the parts of a result that were tried in the quarter.
func (q *Quarter) addReadiness(c *QuarterCluster, r *diagnosis.Readiness) {
	if r == nil {
		return
	}
	within := diagnosis.NewReadiness(c.Cluster, "", q.From)
	for i, p := range r.Parts {
		if !p.Time.Before(q.From) && p.Time.Before(q.Until) {
			within.Parts[i] = p
		}
	}
	c.Readiness.Update(within)
}

// AddReadiness adds a result that is not that of a drill, for a cluster that was added before.
func (q *Quarter) AddReadiness(r *diagnosis.Readiness) {
	for i, c := range q.Clusters {
		if c.Cluster == r.Cluster {
			q.addReadiness(&q.Clusters[i], r)
		}
	}
}

// Headline returns the result of the quarter in a few words.
func (q Quarter) Headline() string {
	text := fmt.Sprintf("the data of %d of %s is proven", q.Proven(), catalog.Count(len(q.Clusters), "cluster"))
	ready, failed := 0, 0
	for _, c := range q.Clusters {
		if c.Readiness.HasFailed() {
			failed++
		} else if c.Readiness != nil && c.Readiness.Ready && c.Last() != nil {
			ready++
		}
	}
	switch {
	case failed > 0:
		return fmt.Sprintf("%s, but a restore of %d would NOT work as it should", text, failed)
	case ready < q.Proven():
		return fmt.Sprintf("%s; hosts or clients of %d were not tried", text, q.Proven()-ready)
	}
	return fmt.Sprintf("a restore of %d of %s is proven", ready, catalog.Count(len(q.Clusters), "cluster"))
}

// Class returns the CSS class of the headline.
func (v quarterView) Class() string {
	class := "good"
	for _, c := range v.Clusters {
		if c.Last() == nil || c.Readiness.HasFailed() {
			return "bad"
		} else if c.Readiness == nil || !c.Readiness.Ready {
			class = "fair"
		}
	}
	return class
}
