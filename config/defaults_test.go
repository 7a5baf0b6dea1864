package config

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

func TestDefaultSchedules(t *testing.T) {
	hourly, daily := Crons{"@hourly"}, Crons{"@daily"}
	const recipient = "age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9"
	for keys, want := range map[string]struct {
		snapshot, verify Crons
		inCheck, inServe time.Duration // the highest age of a backup
		warnings         int
	}{
		"":                                {hourly, daily, 0, 2 * time.Hour, 0},
		"recipients: [" + recipient + "]": {hourly, daily, 0, 2 * time.Hour, 0},
		"objectives: {rpo: 90m}":          {hourly, daily, 0, 0, 0},
		"objectives: {rpo: 20m}":          {hourly, daily, 0, 0, 1}, // as with cron, so it is no error
		"schedules: {}":                   {},
		"schedules: {jitter: 0s}":         {warnings: 1},
		"schedules: {drill: '@weekly'}":   {warnings: 1},
		"schedules: {snapshot: []}":       {},
		"schedules: {snapshot: '@daily'}": {daily, nil, 48 * time.Hour, 48 * time.Hour, 0},
	} {
		cfg, err := parseChecked("requorum.yaml", fmt.Appendf(nil, `
clusters: {dcs: {endpoints: ["http://127.0.0.1:1"], stores: [main], %s}}
stores: {main: {file: {path: /backups}}}`, keys), os.LookupEnv)
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}

		cl := cfg.Clusters["dcs"]
		if s := cl.Schedules; !slices.Equal(s.Snapshot, want.snapshot) || !slices.Equal(s.Verify, want.verify) ||
			len(s.Expire) > 0 || cl.Retention != nil {
			t.Errorf("%s: the schedules are %+v, the retention is %+v", keys, s, cl.Retention)
		}
		inCheck, inServe := cl.HealthObjectives().BackupAge, cl.ServiceObjectives().BackupAge
		if inCheck != want.inCheck || inServe != want.inServe || len(cfg.Warnings) != want.warnings {
			t.Errorf("%s: the limits are %s and %s, the warnings %v", keys, inCheck, inServe, cfg.Warnings)
		}
	}
}

func TestFlagsKeepTheVerification(t *testing.T) {
	cfg, err := FromFlags(Flags{Stores: []string{"file:///backups"}, Schedules: []string{"@yearly"}})
	if err != nil {
		t.Fatal(err)
	}
	s := cfg.Clusters[DefaultCluster].Schedules
	if !slices.Equal(s.Snapshot, Crons{"@yearly"}) || !slices.Equal(s.Verify, Crons{DefaultVerify}) {
		t.Errorf("the schedules are %+v", s)
	}
}

func TestServeMustNotShortenRetention(t *testing.T) {
	const running = `endpoints: ["http://127.0.0.1:1"], `
	for keys, isRefused := range map[string]bool{
		running + "retention: {last: 30}":                                                           true,
		running + "retention: {hourly: 48, daily: 7}":                                               true,
		running + "retention: {within: 30d, daily: 7}":                                              false,
		running + "retention: {last: 30}, schedules: {}":                                            false,
		running + "retention: {last: 30}, schedules: {" + snapshotsByServe + "}":                    false,
		running + "retention: {last: 30}, schedules: {" + snapshotsByOthers + ", drill: '@weekly'}": false,
		running + "retention: {last: 30}, schedules: {expire: '@daily', verify: '@daily'}":          false,
		"distribution: talos, retention: {hourly: 48}":                                              false,
		"distribution: talos, schedules: {verify: '@daily'}":                                        false,
	} {
		cfg, err := parseChecked("requorum.yaml", fmt.Appendf(nil, `
clusters: {dcs: {stores: [main], %s}}
stores: {main: {file: {path: /backups}}}`, keys), os.LookupEnv)
		if err != nil {
			t.Fatalf("%s: %v", keys, err)
		}
		if err := cfg.RefuseDefaultSchedules(); (err != nil) != isRefused || len(cfg.Warnings) > 0 {
			t.Errorf("%s: the refusal is %v, the warnings are %v", keys, err, cfg.Warnings)
		}
	}
}
