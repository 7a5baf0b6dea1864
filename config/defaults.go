package config

import "time"

// This file has the defaults that flags, a configuration file, init and the Helm chart share. The tests of package
// deploy compare the chart and the examples with them.

// What serve does if it is given no schedules.
const (
	DefaultSnapshot Cron = "@hourly"
	DefaultVerify   Cron = "@daily"
)

// DefaultCapture is the interval of serve by flags, of init and of the chart.
const DefaultCapture = Duration(5 * time.Second)

// SuggestedRetention is the retention that init and the chart write, in YAML. Without one, nothing is deleted.
const SuggestedRetention = "{within: 1d, hourly: 48, daily: 14, weekly: 8}"

// addDefaultSchedules completes a cluster without the key schedules. A written mapping gains nothing, so that it can
// switch work off. Flags can only set the times of backups, so they always get the verification.
func (c *Config) addDefaultSchedules(cl *Cluster) {
	_, isWritten := c.at["clusters."+cl.Name+".schedules"]
	cl.hasDefaultSchedules = !isWritten
	if cl.IsOutOfReach() { // serve cannot work for it
		return
	}

	if !isWritten {
		cl.Schedules.Snapshot = Crons{DefaultSnapshot}
	}
	if !isWritten || c.File == CommandLine {
		cl.Schedules.Verify = Crons{DefaultVerify}
	}
}

// The two ways to state who takes the backups.
const (
	snapshotsByServe  = `snapshot: "` + string(DefaultSnapshot) + `"`
	snapshotsByOthers = "snapshot: []"
)

// RefuseDefaultSchedules returns [Problems] if the default backups of serve would shorten a retention. serve cannot see
// whether cron takes backups, and hourly ones would turn the last 30 days into the last 30 hours.
func (c *Config) RefuseDefaultSchedules() error {
	ch := newChecker(c)
	for _, cl := range c.Sorted() {
		countsBackups := cl.Retention != nil && (cl.Retention.Last > 0 || cl.Retention.Hourly > 0)
		if countsBackups && cl.hasDefaultSchedules && !cl.IsOutOfReach() {
			ch.Add("clusters."+cl.Name+".retention",
				"without schedules, serve would add hourly backups, and under last or hourly they displace older ones",
				"add `schedules: {"+snapshotsByServe+"}` to let serve take the backups, or `schedules: {"+
					snapshotsByOthers+"}` if cron takes them")
		}
	}
	return ch.problems.err()
}

// warnWithoutSnapshot warns of schedules that end the default backups as a side effect. An empty mapping is meant to
// switch them off, and one with expire belongs to a service that only deletes.
func (ch *checker) warnWithoutSnapshot(key string, cl *Cluster) {
	hasKeys := ch.hasFaultyKeys(key)
	if hasKeys && !ch.Written(key+".snapshot") && !ch.Written(key+".expire") && !cl.IsOutOfReach() {
		ch.Warn(key, "there is no snapshot, so serve takes no scheduled backups",
			"add `"+snapshotsByServe+"`, or `"+snapshotsByOthers+"` if something else takes them")
	}
}
