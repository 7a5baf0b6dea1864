package restore

import (
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/message"
)

// Redacted returns the report for a plain object in an encrypted store: its numbers, codes and members, without any
// text that can name a key. A field that is not listed here is only in the encrypted report.
func (r Report) Redacted() Report {
	plain := Report{
		Run: r.Run, Kind: r.Kind, OK: r.OK, Resumed: r.Resumed, Elsewhere: r.Elsewhere, Source: r.Source,
		TargetRevision: r.TargetRevision, Bump: r.Bump, ClusterID: r.ClusterID,
		RPOSeconds: r.RPOSeconds, RTOSeconds: r.RTOSeconds, HealthySeconds: r.HealthySeconds,
		WritableSeconds: r.WritableSeconds, APISeconds: r.APISeconds, Waiting: r.Waiting, Stages: r.Stages,
		Agents: agents.RedactVerdicts(r.Agents), Backup: r.Backup, Without: r.Without, Gone: r.Gone,
		PartlyKinds: r.PartlyKinds, Started: r.Started, Ended: r.Ended,
	}
	plain.Source.Note = ""
	if r.Error != "" {
		plain.Error = archive.Redacted
	}
	for _, g := range r.Ghosts {
		plain.Ghosts = append(plain.Ghosts, ReportGhost{Count: g.Count})
	}
	for _, m := range r.Members {
		m.Detail = ""
		plain.Members = append(plain.Members, m)
	}
	for _, c := range r.Proof {
		plain.Proof = append(plain.Proof, message.Finding{Name: c.Name, Subject: c.Subject, Severity: c.Severity})
	}
	for _, kind := range r.PartlyKinds {
		plain.Partly = append(plain.Partly, "partly done ("+strings.ReplaceAll(kind, "_", " ")+"): "+archive.Redacted)
	}
	if d := r.Discarded; d != nil {
		plain.Discarded = &Discards{Revisions: d.Revisions, Known: d.Known}
	}
	return plain
}
