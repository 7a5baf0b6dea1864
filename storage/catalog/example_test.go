package catalog_test

import (
	"fmt"
	"time"

	"github.com/requorum/requorum/storage/catalog"
)

// A retention policy decides about each backup, and deletes nothing itself.
func Example() {
	now, line := time.Date(2026, 3, 4, 12, 0, 0, 0, time.UTC), catalog.NewID(catalog.KindLine)
	var backups []catalog.Snapshot
	for days := range 3 {
		s := catalog.NewSnapshot(line, now.AddDate(0, 0, -days), int64(300-100*days), false)
		s.Committed = true
		backups = append(backups, s)
	}
	for _, d := range (catalog.Policy{Daily: 2}).Decide(now, line, backups) {
		fmt.Println(d.Snapshot.Time.Format(time.DateOnly), "keep:", d.Keep)
	}
	// Output:
	// 2026-03-04 keep: true
	// 2026-03-03 keep: true
	// 2026-03-02 keep: false
}
