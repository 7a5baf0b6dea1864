package sizes

import (
	"context"
	"iter"
	"os"

	"github.com/requorum/requorum/internal/etcd/dbfile"
)

// A Report describes what fills a database file.
type Report struct {
	Live    *Live   `json:"live"`
	History History `json:"history"`
}

// History has the puts and deletions since the last compaction, including those that have written the live keys.
type History struct {
	Bytes     int64   `json:"bytes"`
	Largest   []Group `json:"largest"`   // prefixes
	Rewritten []Group `json:"rewritten"` // keys, with the puts that have replaced a value
	// Approximate means that there were too many names to count all. Groups can then be missing or too small.
	Approximate bool `json:"approximate"`
}

// MeasureFile adds up the keys and the history of a database that was compacted at a revision. It reads no values.
func MeasureFile(ctx context.Context, file *os.File, compacted int64) (Report, error) {
	var prefixes tally
	for v, err := range dbfile.ReadState(ctx, file, 0, dbfile.HistoryOptions{}) {
		if err != nil {
			return Report{}, err
		}
		prefixes.add(prefixOf(v.Key), rowSize(v.Key, v.ValueSize))
	}
	history, err := measureHistory(dbfile.ReadHistory(ctx, file, max(1, compacted+1), 0, dbfile.HistoryOptions{}))
	return Report{Live: newLive(prefixes), History: history}, err
}

func measureHistory(changes iter.Seq2[dbfile.Version, error]) (History, error) {
	var prefixes, keys tally
	for v, err := range changes {
		if err != nil {
			return History{}, err
		}
		size := rowSize(v.Key, v.ValueSize)
		prefixes.add(prefixOf(v.Key), size)
		if v.Version > 1 {
			keys.add(v.Key, size)
		}
	}
	return History{Bytes: prefixes.bytes, Largest: prefixes.largest(), Rewritten: keys.largest(),
		Approximate: prefixes.hasForgotten || keys.hasForgotten}, nil
}
