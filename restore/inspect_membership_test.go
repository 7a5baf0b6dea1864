package restore

import "testing"

// The versions are those in which etcd's mayAddMember changed.
func TestNeededToAdd(t *testing.T) {
	for _, c := range []struct {
		version string
		voters  int
		want    int
	}{
		{"3.4.23", 4, 4}, {"3.4.45", 2, 2}, {"3.5.29", 4, 4}, {"3.5.30", 4, 3}, {"3.6.10", 4, 4}, {"3.6.11", 4, 3},
		{"3.7.3", 4, 3},
		{"3.7.3", 3, 3}, {"3.7.3", 2, 2}, {"3.7.3", 1, 1}, {"3.4.23", 1, 1}, {"", 4, 4},
	} {
		if got := votersNeededToAdd(c.version, c.voters); got != c.want {
			t.Errorf("etcd %s with %d voting members needs %d of them to add one, not %d", c.version, c.voters,
				c.want, got)
		}
	}
}
