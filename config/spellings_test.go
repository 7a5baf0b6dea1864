package config

import (
	"strings"
	"testing"
	"time"
)

// What people copy from etcd, Kubernetes and Patroni works, or the advice is right.
func TestSpellings(t *testing.T) {
	parse := func(line string) (*Config, error) {
		return parseChecked("requorum.yaml", []byte("stores: {main: {file: {path: /backups}}}\n"+
			"clusters: {dcs: {endpoints: ['https://127.0.0.1:2379'], stores: [main], "+line+"}}"), env(nil))
	}
	for _, quota := range []string{"8Gi", "8589934592", "'8589934592'"} {
		c, err := parse("objectives: {rpo: 90 min}, thresholds: {database_warning: 70, clock_skew: 0, quota: " +
			quota + "}")
		if err != nil {
			t.Fatal(err)
		}
		got, rpo := c.Clusters["dcs"].Thresholds, c.Clusters["dcs"].Objectives.RPO
		if got.Quota != 8<<30 || got.DatabaseWarning != 70 || got.ClockSkew != 0 || rpo != Duration(90*time.Minute) {
			t.Errorf("with the quota %s: %+v, RPO %s", quota, got, rpo)
		}
	}
	for line, advice := range map[string]string{
		"tls: {cacert: ca.pem}":                "did you mean ca?",
		"tls: {key-file: key.pem}":             "did you mean key?",
		"thresholds: {quota: 8}":               "such as 8GiB",
		"thresholds: {database_warning: 0.75}": "like 75%",
		"objectives: {rpo: 90}":                "with a unit",
	} {
		if _, err := parse(line); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%s: %v; want the advice %q", line, err, advice)
		}
	}
}
