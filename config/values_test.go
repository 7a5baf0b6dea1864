package config

import (
	"errors"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/setting"
)

func TestExpand(t *testing.T) {
	d := &reader{lookup: env(map[string]string{"A": "one", "B_2": "", "C": "${A}$$"})}
	for text, want := range map[string]string{
		"plain": "plain", "${A}": "one", "x${A}y${A}": "xoney" + "one", "${B_2}": "", "$$": "$", "$$$$": "$$",
		"$${A}": "${A}", "$A": "$A", "a$": "a$", "$": "$",
		"$$${A}": "$one", "${C}": "${A}$$", // what comes out of a variable is not looked at again
	} {
		if got, f := d.expand(text); f != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, f, want)
		}
	}
	for _, text := range []string{"${", "${A", "${}", "${NONE}", "${A B}", "${A:-x}", "${1}"} {
		if got, f := d.expand(text); f == nil {
			t.Errorf("%s: got %q, want an error", text, got)
		}
	}
}

func TestVariablesInOtherTypes(t *testing.T) {
	const file = "clusters: {a: {endpoints: ['${URL}'], stores: [s], retention: {last: '${N}', within: " +
		"'${D}'}}}\nstores: {s: {s3: {bucket: '${B}', path_style: '${P}'}}}\n"
	c, err := parseChecked("x.yaml", []byte(file),
		env(map[string]string{"URL": "http://h:1", "N": "12", "D": "2d", "P": "true", "B": "b"}))
	if err != nil {
		t.Fatal(err)
	}
	r := c.Clusters["a"].Retention
	if c.Clusters["a"].Endpoints[0] != "http://h:1" || r.Last != 12 || time.Duration(r.Within) != 2*setting.Day ||
		!c.Stores["s"].S3.PathStyle {
		t.Errorf("got %+v %+v", r, c.Stores["s"].S3)
	}
	_, err = parseChecked("x.yaml", []byte(file),
		env(map[string]string{"URL": "h", "N": "many", "D": "2", "P": "perhaps", "B": ""}))
	if ps, _ := errors.AsType[Problems](err); len(ps) != 5 {
		t.Errorf("five bad values gave:\n%v", err)
	}
}

func TestGap(t *testing.T) {
	for _, c := range []struct {
		specs Crons
		want  time.Duration
	}{
		{nil, 0},
		{Crons{"* * * * *"}, time.Minute},
		{Crons{"0 * * * *"}, time.Hour},
		{Crons{"@every 45m"}, 45 * time.Minute},
		{Crons{"0 9-17 * * 1-5"}, 64 * time.Hour},              // over the weekend
		{Crons{"0 9-17 * * 1-5", "0 0 * * *"}, 24 * time.Hour}, // the union counts
		{Crons{"0 9 1 */3 *"}, 92 * setting.Day},
		{Crons{"0 0 29 2 *"}, 1461 * setting.Day},
		{Crons{"0 0 * * *"}, 24 * time.Hour},
		{Crons{"CRON_TZ=Europe/Berlin 0 12 * * *"}, 25 * time.Hour}, // the night when clocks go back
		{Crons{"*/5 * * 1-11 *"}, 31 * setting.Day},                 // beyond the firings looked at one by one
	} {
		got := c.specs.Gap()
		if diff := (got - c.want).Abs(); diff > 10*time.Minute || c.want < setting.Day && diff > 0 {
			t.Errorf("%v: got %v, want %v", c.specs, got, c.want)
		}
	}
}

func TestCronRefusesTooFast(t *testing.T) {
	for _, text := range []string{"@every 0s", "@every -5m", "CRON_TZ=UTC @every 10ms"} {
		var c Cron
		if f := c.UnmarshalText([]byte(text)); f == nil {
			t.Errorf("%q is taken", text)
		}
	}
}

// Allocations show without a clock whether the schedule is parsed and searched again.
func TestGapIsFoundOnce(t *testing.T) {
	hourly := Crons{"17 * * * *"}
	search := testing.AllocsPerRun(1, func() { hourly.findGap() })
	if again := testing.AllocsPerRun(100, func() { hourly.Gap() }); again >= search {
		t.Errorf("a repeated call allocates %v times, and a search %v times", again, search)
	}
}
