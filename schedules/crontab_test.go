package schedules

import (
	"strconv"
	"testing"
)

func TestDaysOfCrontab(t *testing.T) {
	monday := at(t, "2026-11-23T00:00:00Z")
	for field, want := range map[string]string{
		"7": "0", "0,7": "0", "3,07": "30", "5-7": "560", "Fri-SUN": "560", "0-7": "1234560", "sun-7": "1234560",
		"1-7/2": "1350", "2-7/2": "246", "7-7": "0", "sun-sun": "0", "*/7": "0", "1-5": "12345",
	} {
		s, err := Parse("CRON_TZ=UTC\t0 2\t* *  " + field)
		if err != nil {
			t.Errorf("%s: %v", field, err)
			continue
		}

		got := ""
		for due := s.Next(monday); due.Before(monday.AddDate(0, 0, 7)); due = s.Next(due) {
			got += strconv.Itoa(int(due.Weekday()))
		}
		if got != want {
			t.Errorf("%s is due on the days %s, want %s", field, got, want)
		}
	}

	for _, field := range []string{"8", "8-7", "5-7/0", "-7", "x-7"} {
		if _, err := Parse("0 2 * * " + field); err == nil {
			t.Errorf("%s is accepted", field)
		}
	}
}
