package archive

import (
	"context"
	"slices"
	"time"
)

// A Sighting is a moment at which the service of a machine has worked for a cluster.
type Sighting struct {
	Machine string
	Time    time.Time
}

// The limits of [Listing.FindMachines] in each stream.
const (
	sightedObjects = 6
	sightedBytes   = 4 << 20 // of one object
)

// FindMachines returns who has captured the last objects since a time. What cannot be read or decrypted is left out.
func (l Listing) FindMachines(ctx context.Context, since time.Time) (seen []Sighting) {
	for _, s := range l.Streams {
		objects := slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool {
			return o.Time.Before(since) || o.Failed || o.Size > sightedBytes || o.outlines > 0
		})

		objects = objects[max(0, len(objects)-sightedObjects):]
		all := Chain{Stream: s, archive: l.Archive.Signed(), file: &memoryFile{}, read: map[Object]*download{}}
		all.download(ctx, objects)

		for _, o := range objects {
			one := all
			one.read = map[Object]*download{o: all.read[o]}
			pieces, _ := one.readPieces(ctx, Span{o.Last, o.Last})
			for _, p := range pieces {
				if p.machine() != "" {
					seen = append(seen, Sighting{Machine: p.machine(), Time: p.Time})
				}
			}
		}
	}
	return seen
}
