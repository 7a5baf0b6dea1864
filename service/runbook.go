package service

import (
	"cmp"
	_ "embed"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
)

// runbookText has the sections of docs/alerts.md as a template, so that the pages need no other server in an outage.
// TestRunbookIsCurrent writes it.
//
//go:embed runbook.html
var runbookText string

// A runbook selects what the manual advises for a problem.
type runbook struct {
	Section string       // the anchor of a heading in docs/alerts.md
	Problem message.Code // selects a row in the section "Other problems"
	Cluster string       // the name in its commands
}

// runbookSections are the sections of the runbook by the names of problems.
var runbookSections = map[message.Code]string{
	"rpo":               "no-proven-backup-within-the-objective",
	"capture":           "changes-are-not-stored",
	"capture_gap":       "changes-are-not-stored",
	"run_missed":        "a-run-was-missed",
	"suspicious_backup": "a-backup-shrank-or-is-foreign",
	"bad_backup":        "a-backup-failed-its-verification",
	"tampered":          "backups-were-tampered-with",
	"unverified":        "no-recent-verification",
	"drill_age":         "no-drill-within-the-objective",
	"not_ready":         "a-restore-would-not-work",
	"readiness_age":     "the-daily-check-has-stopped",
	"stores":            "a-store-is-unreachable",
	"held":              "a-restore-is-under-way",
	"missing_writes":    "a-restore-did-not-prove-everything",
	"restore_verdict":   "a-restore-did-not-prove-everything",
	"reload_refused":    "the-configuration-was-refused",
	"cluster_removed":   "a-cluster-was-removed",
	"notifications":     "notifications-do-not-arrive",
	"access":            "members-cannot-be-asked",
	"no_space":          "nospace",
	"corrupt":           "corrupt",
	"diverged":          "members-have-different-data",
	"went_back":         "the-cluster-went-back",
	"two_writers":       "two-machines-store-different-changes",
	"database_size":     "the-database-is-near-its-quota",
	"certificate":       "a-certificate-expires",
	"not_watched":       "a-cluster-is-not-watched",
}

// findRunbook returns the runbook for a problem of a cluster with this quorum.
func findRunbook(a Alert, q decide.Quorum) runbook {
	name := a.Name
	section := cmp.Or(runbookSections[name], "other-problems")
	switch {
	case isOfRun(name):
		section = "a-run-fails"
	case name != check.ProblemQuorum && name != check.ProblemMemberDown:
	case q == decide.QuorumNo:
		section = "the-quorum-is-lost"
	case q == decide.QuorumYes:
		section = "the-quorum-is-at-risk"
	default:
		section = "members-cannot-be-asked"
	}
	return runbook{Section: section, Problem: name, Cluster: cmp.Or(a.Cluster, "CLUSTER")}
}
