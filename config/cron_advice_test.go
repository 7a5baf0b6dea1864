package config

import (
	"os"
	"strings"
	"testing"
)

func TestAdviceForSchedules(t *testing.T) {
	const head = "stores: {main: {file: bk}}\nclusters:\n  dcs:\n    stores: [main]\n    endpoints: [http://a:1]\n    "
	const snapshot = "schedules:\n      snapshot: "

	for text, want := range map[string]string{
		snapshot + "1h":                    `write "@every 1h"`,
		snapshot + "every 90 min":          `write "@every 1h30m"`,
		snapshot + "'@every 1d'":           `write "@every 24h"`,
		snapshot + "Daily":                 `write "@daily"`,
		snapshot + "'14:30'":               `write "30 14 * * *"`,
		snapshot + "'@reboot'":             `or "@every 30m"`,
		snapshot + "@hourly # often":       `write snapshot: "@hourly"`,
		snapshot + "*/5 * * * *\r\n":       `write snapshot: "*/5 * * * *"`,
		snapshot + "[* 1,2 * * 7, @daily]": `write snapshot: ["* 1,2 * * 7", "@daily"]`,
		snapshot + "\n        - @every 5m": `write "@every 5m"`,
		"schedules: {snapshot: @hourly}":   `write schedules: {snapshot: "@hourly"}`,
		"password: @secret":                "from there on",
	} {
		_, err := parseChecked("requorum.yaml", []byte(head+text), os.LookupEnv)
		if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: got %v, want %s at its end", text, err, want)
		}
	}
}
