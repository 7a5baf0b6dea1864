package decide

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/requorum/requorum/storage/catalog"
)

// RecordedDeletions returns the mass deletions that a backup has found in its database, the oldest first. They may have
// been acknowledged or undone since. Their prefixes are empty, because a manifest names no keys.
func RecordedDeletions(m catalog.Manifest) (all []Deletion) {
	var r record
	if json.Unmarshal(m.Deletions, &r) != nil { // most manifests have none
		return nil
	}
	for _, f := range cmp.Or(r.Lasting, &r).Falls {
		all = append(all, Deletion{Time: cmp.Or(f.By, m.Time), Deleted: f.Deleted, Of: f.Of, Before: f.Before,
			Last: f.Last, Ref: fmt.Sprint(f.Before)})
	}
	return all
}
