package capture

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// The newest backup must be one that the names of the changes continue.
func TestClockSteps(t *testing.T) {
	misdated := func(step time.Duration) func(*fixture) {
		return func(f *fixture) {
			f.clockStep.Store(int64(step))
			f.must(f.backup(catalog.SourceLive))
			time.Sleep(2 * reviewTime)
			f.expect(2) // a backup of the same revision would not be the newest

			f.write(1)
			time.Sleep(2 * reviewTime)
			f.expect(3)
		}
	}

	runCases(t, map[string]func(*fixture){
		"a backup from the future":       misdated(24 * time.Hour),
		"a backup from before its start": misdated(-24 * time.Hour),
		"a stream from the future": func(f *fixture) {
			f.stop()
			began := f.streams("main")[0].Began
			rewrite := strings.NewReplacer(began.Format(catalog.TimeLayout)+"-",
				began.AddDate(1, 0, 0).Format(catalog.TimeLayout)+"-")
			f.editNote(rewrite.Replace)
			f.start()
			f.expect(2)
			f.write(1)
			f.expect(2)
		},
		"a note from the future": func(f *fixture) {
			f.stop()
			f.editNote(strings.NewReplacer(`"Time":"2000-`, `"Time":"2001-`).Replace)
			f.start()
			f.expect(1)
			seen := f.queueDir().SeenUntil(catalog.Moment{Time: time.Now().Add(-time.Second), Revision: 6})
			if seen.After(time.Now()) {
				f.t.Errorf("the cluster counts as stored until %s", seen)
			}
		},
	})
}

func (f *fixture) editNote(edit func(string) string) {
	text, err := os.ReadFile(f.queueDir().NoteFile())
	f.must(err)
	edited := edit(string(text))
	if edited == string(text) {
		f.t.Fatalf("nothing was edited in %s", text)
	}
	f.must(os.WriteFile(f.queueDir().NoteFile(), []byte(edited), 0o600))
}
