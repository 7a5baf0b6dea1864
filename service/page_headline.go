package service

import (
	"cmp"
	"strings"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// problemTitles name the problems in a few words. A title must be true for every finding with its code.
var problemTitles = map[message.Code]string{
	check.ProblemAccess:        "etcd cannot be asked",
	check.ProblemAgents:        "a client has a problem",
	check.ProblemBadBackup:     "a backup is damaged",
	check.ProblemCapture:       "changes are not stored",
	check.ProblemCaptureGap:    "the stored changes have a gap",
	check.ProblemCertificate:   "a certificate expires",
	check.ProblemClock:         "clocks differ",
	check.ProblemCorrupt:       "etcd reports corruption",
	check.ProblemDatabase:      "the database is near its quota",
	check.ProblemDeletion:      "many keys were deleted",
	check.ProblemDiskFull:      "a disk is nearly full",
	check.ProblemDiverged:      "members have different data",
	check.ProblemDrillAge:      "a drill is overdue",
	check.ProblemFiles:         "the newest backup lacks files",
	check.ProblemFragmentation: "the database is fragmented",
	check.ProblemHeld:          "a restore is unfinished",
	check.ProblemLag:           "a member lags behind",
	check.ProblemLeaders:       "the leader changes often",
	check.ProblemMemberDown:    "a member does not serve",
	check.ProblemMissingWrites: "a restore has missed writes",
	check.ProblemMixed:         "the endpoints are of several clusters",
	check.ProblemNoSpace:       "etcd is out of space",
	check.ProblemNotReady:      "a restore would not work",
	check.ProblemReadinessAge:  "the daily check has stopped",
	check.ProblemRebuilt:       "the cluster differs from its backups",
	check.ProblemRPO:           "no recent backup",
	check.ProblemSlowDisk:      "a disk is slow",
	check.ProblemTampered:      "backups were tampered with",
	check.ProblemTwoWriters:    "two machines store different changes",
	check.ProblemUnasked:       "not every member can be asked",
	check.ProblemUnlocked:      "a backup is not locked",
	check.ProblemUnproven:      "a restore did not prove everything",
	check.ProblemUnverified:    "no recent verification",
	check.ProblemWentBack:      "the cluster went back",
	ClusterRemoved:             "a cluster is no longer backed up",
	Coordination:               "the coordination etcd cannot be used",
	Notifications:              "notifications do not arrive",
	NotSupported:               "a setting is not supported",
	NotWatched:                 "the cluster is not watched",
	ReloadRefused:              "the configuration was refused",
	RestartNeeded:              "a setting needs a restart",
	RunMissed:                  "a run was missed",
	Stores:                     "a store is unreachable or incomplete",
	SuspiciousBackup:           "a backup is suspicious",
}

// runTitles name the kinds of runs in a headline.
var runTitles = map[Kind]string{KindSnapshot: "a backup", KindExpire: "the retention", KindCopy: "a copy",
	KindVerify: "a verification", KindDrill: "a drill", KindDefrag: "a defragmentation"}

// titleOf names a problem of a cluster with a quorum. A problem without a title is named by its code.
func titleOf(name message.Code, q decide.Quorum) string {
	for kind, run := range runTitles {
		switch name {
		case failedName(kind):
			return run + " has failed"
		case partlyName(kind):
			return run + " has partly failed"
		}
	}
	switch {
	case name != check.ProblemQuorum:
		return cmp.Or(problemTitles[name], strings.ReplaceAll(string(name), "_", " "))
	case q == decide.QuorumNo:
		return "no quorum"
	case q == decide.QuorumYes:
		return "the quorum is at risk"
	}
	return "quorum unknown"
}

// nameProblems names the first of some problems, and counts the others.
func nameProblems(problems []incident, q decide.Quorum) string {
	text := titleOf(problems[0].Name, q)
	if len(problems) > 1 {
		text += ", and " + catalog.Count(len(problems)-1, "more problem")
	}
	return text
}

// nameProblems names the worst problem with its cluster, and counts the others. There must be a problem.
func (v statusView) nameProblems() string {
	problems := v.Problems()
	cluster := problems[0].Cluster
	text := nameProblems(problems, v.cluster(cluster).Quorum)
	if cluster != "" {
		return cluster + ": " + text
	}
	first := min(1, len(text))
	return strings.ToUpper(text[:first]) + text[first:]
}
