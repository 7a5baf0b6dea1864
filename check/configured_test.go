package check

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/config"
)

func TestDefaultSchedules(t *testing.T) {
	hourly, daily := config.Crons{"@hourly"}, config.Crons{"@daily"}
	const recipient = "age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9"
	for keys, want := range map[string]struct {
		snapshot, verify config.Crons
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
		cfg, err := config.Parse("requorum.yaml", fmt.Appendf(nil, `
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
		inCheck, inServe := ObjectivesOf(cl).BackupAge, ServiceObjectivesOf(cl).BackupAge
		if inCheck != want.inCheck || inServe != want.inServe || len(cfg.Warnings) != want.warnings {
			t.Errorf("%s: the limits are %s and %s, the warnings %v", keys, inCheck, inServe, cfg.Warnings)
		}
	}
}
