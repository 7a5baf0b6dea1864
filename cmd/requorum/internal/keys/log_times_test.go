package keys

import (
	"strings"
	"testing"
	"time"
)

// The times of a log never go backwards, unless two clocks contradict each other.
func TestTimeColumn(t *testing.T) {
	at := func(second int) time.Time { return time.Date(2027, 1, 4, 23, 59, second, 0, time.UTC) }
	screen, pipe := timeColumn{isBrief: true}, timeColumn{}
	for _, change := range []struct {
		earliest, latest time.Time
		want             string
	}{
		{time.Time{}, time.Time{}, "unknown"},
		{time.Time{}, at(10), "before Jan 4 23:59:10"},
		{at(51), at(52), "Jan 4 between 23:59:51 and 23:59:52"},
		{at(50), at(59), "Jan 4 between 23:59:51 and 23:59:59"},
		{at(40), at(41), "Jan 4 between 23:59:40 and 23:59:41"},
		{at(59), at(61), "between Jan 4 23:59:59 and Jan 5 00:00:01"},
	} {
		if got := strings.TrimSpace(screen.next(change.earliest, change.latest)); got != change.want {
			t.Errorf("the screen shows %q, want %q", got, change.want)
		}
		if got := pipe.next(change.earliest, change.latest); len(strings.Fields(got)) != 2 {
			t.Errorf("a pipe gets %q, want two fields", got)
		}
	}
}
