package changes

import (
	"os"
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/storage/file"
)

// A Queue is the directory in which segments wait until each store has them. It has the layout of a store.
type Queue string

// queueName is the name of a queue among the stores. No configuration can use it.
const queueName = "(the queue in spool_dir)"

// QueueIn returns the queue of a cluster in a spool directory.
func QueueIn(spoolDir, cluster string) Queue {
	return Queue(filepath.Join(spoolDir, "capture-"+cluster))
}

// Open returns the queue as a store. It touches nothing.
func (q Queue) Open() (Store, error) {
	files, err := file.New(file.Options{Dir: string(q)})
	return Store{Name: queueName, Store: files}, err
}

// IsCaptured reports whether capture is configured for the cluster.
func (a *Archive) IsCaptured() bool { return a.Queue != "" }

// WithQueue returns an archive that also reads the queue, if this machine has one. It gets the checks of a store.
func (a *Archive) WithQueue() *Archive {
	queue, openErr := a.Queue.Open()
	if _, err := os.Stat(string(a.Queue)); err != nil || openErr != nil {
		return a
	}
	whole := *a
	whole.Stores = slices.Concat([]Store{queue}, a.Stores)
	return &whole
}

// InStores returns the listing without what waits in the queue.
func (l Listing) InStores() Listing {
	l.Streams = slices.Clone(l.Streams)
	for i, s := range l.Streams {
		stored := *s
		stored.Objects = slices.DeleteFunc(slices.Clone(s.Objects), func(o Object) bool { return o.Store == queueName })
		l.Streams[i] = &stored
	}
	return l
}
