// Package parallel reads many clusters or folders of a store at the same time.
package parallel

import (
	"golang.org/x/sync/errgroup"
)

// atOnce is the number of folders or clusters that are read at the same time.
const atOnce = 16

// Each calls read with 0 to n-1, and waits for all calls.
func Each(n int, read func(i int)) {
	var readers errgroup.Group
	readers.SetLimit(atOnce)
	for i := range n {
		readers.Go(func() error {
			read(i)
			return nil
		})
	}
	_ = readers.Wait() // no reader returns an error
}
