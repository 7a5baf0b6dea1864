package requorum

import (
	"cmp"
	"context"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/internal/timeout"
)

// Health is the result of [Cluster.Check].
type Health struct {
	Severity string // the worst of the problems: "ok", "warning", "unknown" or "critical"
	Problems []Problem
}

// A Problem is one finding of a check.
type Problem struct {
	Name     string // as in the JSON of "requorum check", and in the manual's page of alerts
	Severity string
	What     string
	Advice   string
}

// Check examines the members, the clients such as Patroni, and the backups, as "requorum check" does. It can wait half
// a minute for the clients. A problem is no error: an error means that the check itself has failed.
func (c *Cluster) Check(ctx context.Context) (health Health, err error) {
	err = c.call(ctx, "check", cluster.Reader, func(ctx context.Context, opened *cluster.Cluster) error {
		result, err := check.Cluster(ctx, opened, check.DefaultWait)
		if err != nil {
			return err
		}
		health.Severity = string(cmp.Or(result.Worst(), message.OK))
		for _, p := range result.Problems {
			health.Problems = append(health.Problems,
				Problem{Name: string(p.Name), Severity: string(p.Severity), What: p.What, Advice: p.Advice})
		}
		return nil
	})
	return health, err
}

// DrillOptions configure [Cluster.Drill]. Each is the flag of "requorum drill" with the same name.
type DrillOptions struct {
	At      string // the state to restore; default the newest
	Compare bool   // also compare with the running cluster
}

// A DrillReport is the summary of a drill. "requorum drills show ID" has the whole report.
type DrillReport struct {
	ID       string
	OK       bool   // the restore is proven, every objective is met, and nothing shows that a real one would fail
	Backup   string // the ID of the backup that was restored
	RPO, RTO time.Duration
}

// Drill rehearses a restore in a sandbox on this machine, and stores the report, as "requorum drill" does. If the
// result has an ID, the drill has ended, also beside an error. The error is nil only if the result is OK.
func (c *Cluster) Drill(ctx context.Context, o DrillOptions) (report DrillReport, err error) {
	err = c.call(ctx, "drill", cluster.Reader, func(ctx context.Context, opened *cluster.Cluster) error {
		r, err := opened.Drill(ctx, cluster.DrillRequest{At: o.At, Compare: o.Compare,
			Checks: check.ForDrill{Cluster: opened}, Progress: progress.Discard{}})
		if r.Ended.IsZero() {
			return err
		}
		err = cmp.Or(err, cluster.RequireReadiness(r))
		report = DrillReport{ID: r.ID, OK: r.OK && err == nil, Backup: r.Source.ID,
			RPO: timeout.Seconds(r.RPOSeconds), RTO: timeout.Seconds(r.RTOSeconds)}
		return err
	})
	return report, err
}
