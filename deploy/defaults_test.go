package deploy

import (
	"reflect"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/config"
)

// The chart and the examples repeat the defaults, so that users can see and change them.
func TestFilesHaveTheDefaults(t *testing.T) {
	var retention map[string]any
	if err := yaml.Unmarshal([]byte(config.SuggestedRetention), &retention); err != nil {
		t.Fatal(err)
	}

	for file, keys := range map[string][]any{
		"helm/requorum/values.yaml": {"settings"},
		"compose/requorum.yaml":     {"clusters", "dcs"},
		"debian/example.yaml":       {"clusters", "dcs"},
	} {
		cluster := at(documents(t, file)[0], keys...)
		for _, c := range []struct{ got, want any }{
			{at(cluster, "schedules", "snapshot"), string(config.DefaultSnapshot)},
			{at(cluster, "schedules", "verify"), string(config.DefaultVerify)},
			{at(cluster, "capture"), config.DefaultCapture.String()},
			{at(cluster, "retention"), retention},
			{at(cluster, "objectives"), nil}, // the age limit follows from the schedule
		} {
			if !reflect.DeepEqual(c.got, c.want) {
				t.Errorf("%s has %v where the default is %v", file, c.got, c.want)
			}
		}
	}
}
