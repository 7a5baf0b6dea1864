package config

import (
	"fmt"
	"os"
	"slices"
	"testing"
)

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
