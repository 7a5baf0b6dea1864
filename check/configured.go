package check

import (
	"time"

	"github.com/requorum/requorum/config"
)

// ThresholdsOf returns the configured thresholds.
func ThresholdsOf(c *config.Cluster) Thresholds {
	h := c.Thresholds
	return Thresholds{
		Margin: h.QuorumMargin, DatabaseWarning: h.DatabaseWarning.Share(),
		DatabaseCritical: h.DatabaseCritical.Share(),
		Quota:            int64(h.Quota),
		Fragmentation:    h.Fragmentation.Share(), Lag: h.Lag, ClockSkew: time.Duration(h.ClockSkew),
		CertificateWarning:  time.Duration(h.CertificateWarning),
		CertificateCritical: time.Duration(h.CertificateCritical),
		LeaderChanges:       h.LeaderChanges, Streak: h.Observations,
	}
}

// ObjectivesOf returns the objectives for stored backups. The default schedule sets no limit here, because cron may
// take the backups at any interval.
func ObjectivesOf(c *config.Cluster) Objectives {
	o := ServiceObjectivesOf(c)
	if c.HasDefaultSchedules() {
		o.BackupAge = 0
	}
	return o
}

// ServiceObjectivesOf returns the objectives for the backups of a running serve. Without objectives.rpo, the schedule
// sets a limit, so that failing backups always become critical.
func ServiceObjectivesOf(c *config.Cluster) Objectives {
	o := Objectives{
		RPO: time.Duration(c.Objectives.RPO), DrillAge: time.Duration(c.Objectives.DrillAge),
		VerificationAge: time.Duration(c.Thresholds.VerificationAge), ReadinessAge: time.Duration(c.Objectives.ReadinessAge),
	}
	if o.RPO == 0 {
		o.BackupAge = 2 * c.Schedules.Snapshot.Gap()
	}
	return o
}
