package setup

import (
	"os"
	"reflect"
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
)

// init writes down what a configuration without these keys would do, and adds only a drill and a retention.
func TestDraftHasTheDefaults(t *testing.T) {
	parse := func(text string) *config.Cluster {
		t.Helper()
		cfg, err := config.Parse("requorum.yaml", []byte(text), os.LookupEnv)
		if err != nil {
			t.Fatalf("%v\n%s", err, text)
		}
		return cfg.Clusters["dcs"]
	}
	want := parse(`{stores: {main: {file: /backups}}, clusters: {dcs: {endpoints: ["http://127.0.0.1:1"], stores: [main],
  retention: ` + config.SuggestedRetention + "}}}")

	d := Draft{found: &FoundCluster{members: []foundMember{{}}},
		Cluster: "dcs", Endpoints: []string{"http://127.0.0.1:1"}, Stores: []string{"file:///backups"}}
	got := parse(d.Text())
	got.Schedules.Drill = nil
	if !reflect.DeepEqual(got.Schedules, want.Schedules) ||
		check.ServiceObjectivesOf(got) != check.ServiceObjectivesOf(want) ||
		got.Capture != config.DefaultCapture || *got.Retention != *want.Retention {
		t.Errorf("init differs from the defaults:\n%s", d.Text())
	}
}
