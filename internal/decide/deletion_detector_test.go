package decide

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/dbfile"
)

// A work is what clients do in some revisions: each comes after a pause, and adds keys below a prefix.
type work struct {
	revisions, keys int64
	prefix          string
	pause           time.Duration
}

func once(keys int64, prefix string) work   { return work{1, keys, prefix, time.Second} }
func singly(keys int64, prefix string) work { return work{keys, -1, prefix, time.Millisecond} }

var (
	updates = work{50, 0, "", time.Second}
	anHour  = work{1, 0, "", time.Hour}
)

// routine returns single deletions between updates.
func routine(keys int) []work {
	return slices.Repeat([]work{once(-1, "/a/"), {20, 0, "", time.Second}}, keys)
}

// play passes work to the detector, and describes its falls.
func (d *detector) play(all ...work) string {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for _, w := range all {
		for range w.revisions {
			now = now.Add(w.pause)
			d.add(step{dbfile.Count{Revision: d.revision + 1, Keys: d.keys + w.keys, Prefix: w.prefix}, d.revision, now, now})
		}
	}
	var texts []string
	for _, f := range d.falls {
		texts = append(texts, fmt.Sprintf("%d of %d %s after %d", f.Deleted, f.Of, f.prefix, f.Before))
	}
	return strings.Join(texts, ", ")
}

// Each history begins at revision 1.
func TestDetector(t *testing.T) {
	for name, c := range map[string]struct {
		keys int64
		work []work
		want string
	}{
		"a quarter":       {100, []work{once(-25, "/a/")}, "25 of 100 /a/ after 1"},
		"less":            {100, []work{once(-24, "/a/")}, ""},
		"twenty":          {20, []work{once(-20, "/a/")}, "20 of 20 /a/ after 1"},
		"fewer":           {19, []work{once(-19, "/a/")}, ""},
		"new keys count":  {50, []work{once(50, "/a/"), once(-40, "/a/")}, "40 of 100 /a/ after 2"},
		"one by one":      {100, []work{updates, singly(60, "/a/")}, "60 of 100 /a/ after 51"},
		"very many":       {200_000, []work{singly(90_000, "/a/")}, "90000 of 200000 /a/ after 1"},
		"slowly":          {100, []work{{90, -1, "/a/", time.Minute}}, ""},
		"two folders":     {100, []work{once(-10, "/a/x/"), updates, once(-30, "/a/y/")}, "40 of 100 /a/ after 1"},
		"it continues":    {100, []work{once(-30, "/a/"), updates, singly(10, "/b/")}, "40 of 100 / after 1"},
		"a stray before":  {101, []work{once(-1, "/b/"), updates, once(-40, "/a/")}, "40 of 100 /a/ after 52"},
		"a stray after":   {100, []work{once(-40, "/a/"), updates, once(-1, "/b/")}, "40 of 100 /a/ after 1"},
		"undone":          {100, []work{once(-40, "/a/"), anHour, once(40, "/a/")}, ""},
		"half undone":     {100, []work{once(-40, "/a/"), once(20, "/a/")}, "40 of 100 /a/ after 1"},
		"other keys come": {100, []work{once(-40, "/a/"), once(99, "/b/")}, "40 of 100 /a/ after 1"},
		"other keys go":   {100, []work{once(-40, "/a/"), anHour, once(-9, "/b/"), once(40, "/a/")}, ""},
		"again":           {100, []work{once(-40, "/a/"), once(40, "/a/"), once(-30, "/a/")}, "30 of 100 /a/ after 3"},
		"two of them": {100, []work{once(-40, "/a/"), anHour, once(-30, "/b/")},
			"40 of 100 /a/ after 1, 30 of 60 /b/ after 3"},
		"routine before": {300, append(routine(18), once(-253, "/a/")), "253 of 282 /a/ after 379"},
		"only routine":   {80, routine(20), "20 of 80 /a/ after 1"},
		"a burst before": {300, []work{singly(18, "/a/"), updates, once(-253, "/a/")}, "271 of 300 /a/ after 1"},
		"a folder among routine": {300, slices.Concat(routine(5), []work{once(-30, "/a/")}, routine(5),
			[]work{once(-200, "/a/")}), "240 of 300 /a/ after 1"},
	} {
		d := detector{revision: 1, keys: c.keys}
		if got := d.play(c.work...); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestAcknowledgementHidesNoLaterDeletion(t *testing.T) {
	d := detector{revision: 1, keys: 100, acknowledged: 2}
	if got := d.play(once(-40, "/a/"), once(-30, "/a/")); got != "30 of 60 /a/ after 2" {
		t.Error(got)
	}
}

// The second backup has only the end of a deletion in its history.
func TestPartsOfADeletionAreJoined(t *testing.T) {
	first, second := detector{revision: 1, keys: 100}, detector{revision: 31, keys: 70}
	first.play(singly(40, "/a/"))
	second.play(singly(60, "/a/"))
	first.adopt(second.falls, dbfile.Count{Revision: second.revision, Keys: second.keys})
	if got := first.play(); got != "90 of 100 /a/ after 1" {
		t.Error(got)
	}
}

func TestPrintable(t *testing.T) {
	for prefix, want := range map[string]string{"/ä b/": "/ä b/", "/a/b\xff/c/": "/a/", "\x1b/": ""} {
		if got := printable(prefix); got != want {
			t.Errorf("%q is printed as %q, want %q", prefix, got, want)
		}
	}
}
