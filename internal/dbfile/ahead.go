package dbfile

import "errors"

// This file reads the leaf pages of a bucket ahead of the goroutine that uses them.

const (
	batchSize  = 64        // pages per batch
	maxBatches = 4         // batches ahead of the goroutine that uses them
	windowSize = 128 << 10 // bytes
)

// batch contains leaf pages. Some of them are in its window.
type batch struct {
	pages  []page
	window []byte // is used again with the batch
}

// window is a copy of adjacent pages, read from the file in one call. If most of them are needed, this takes less
// processor time than the mapping, where the first access to each page is expensive, above all in a virtual machine.
type window struct {
	first uint64 // ID of the first page
	b     []byte // empty if there is no copy
}

func (w window) contains(id uint64, pageSize int) bool {
	return id >= w.first && id-w.first < uint64(len(w.b)/pageSize)
}

// readWindow reads a window into b. If the file cannot be read, the mapping is used instead.
func (p *pages) readWindow(first uint64, b []byte) {
	b = b[:min(uint64(len(b)), (p.pages-first)*uint64(p.pageSize))]
	p.window = window{}
	if _, err := p.file.ReadAt(b, int64(first)*int64(p.pageSize)); err == nil {
		p.window = window{first, b}
	}
}

// from returns the data from page id to the end of the window, or to the end of the file if the window does not contain
// the page.
func (p *pages) from(id uint64) []byte {
	if p.window.contains(id, p.pageSize) {
		return p.window.b[int(id-p.window.first)*p.pageSize:]
	}
	return p.data[int(id)*p.pageSize:]
}

// dense returns the first page of a window for the child pages of g from element i on, in the given order. ok is false
// if fewer than an eighth of the pages in the window would be needed, not counting overflow pages.
func (p *pages) dense(g page, i int, o order) (first uint64, ok bool) {
	size := uint64(windowSize / p.pageSize)
	_, _, low := g.element(i)
	high, needed := low, uint64(0)
	for ; i >= 0 && i < g.count; i += o.step() {
		_, _, id := g.element(i)
		newLow, newHigh := min(low, id), max(high, id)
		if newHigh-newLow >= size-size/8 { // the last page can have overflow pages
			break
		}
		low, high = newLow, newHigh
		needed++
	}
	return low, needed > 1 && needed >= size/8 && low < p.pages
}

// eachLeafInWindows does the same as eachLeaf, but reads adjacent pages from p.file. A page is valid only during the
// call of leaf.
func (p *pages) eachLeafInWindows(b bucket, o order, leaf func(page) error) error {
	buffer := make([]byte, windowSize)
	p.beforeChild = func(g page, i int) error {
		if _, _, id := g.element(i); !p.window.contains(id, p.pageSize) {
			if first, ok := p.dense(g, i, o); ok {
				p.readWindow(first, buffer)
			}
		}
		return nil
	}
	defer func() { p.beforeChild, p.window = nil, window{} }()
	return p.eachLeaf(b, o, leaf)
}

// eachLeafAhead does the same as eachLeaf, but visits the pages in a second goroutine, ahead of leaf. Following and
// checking references takes about half as long as reading rows.
//
// If p.file is set, a page is valid only during the call of leaf, and it can be a copy outside p.data.
func (p *pages) eachLeafAhead(b bucket, o order, leaf func(page) error) error {
	full, empty := make(chan batch, maxBatches), make(chan batch, maxBatches+2)
	for range cap(empty) {
		empty <- batch{pages: make([]page, 0, batchSize)}
	}
	failed := make(chan struct{}) // closed after an error of leaf
	errStop := errors.New("leaf has failed")
	var walkErr error // valid after full is closed
	go func() {
		defer close(full)
		next := <-empty
		send := func() error {
			select {
			case full <- next:
			case <-failed:
				return errStop
			}
			next, p.window = <-empty, window{}
			return nil
		}
		if p.file != nil {
			p.beforeChild = func(g page, i int) error {
				_, _, id := g.element(i)
				if p.window.contains(id, p.pageSize) {
					return nil
				}
				first, ok := p.dense(g, i, o)
				if !ok {
					return nil
				}
				if len(next.pages) > 0 { // they can be in the window of this batch
					if err := send(); err != nil {
						return err
					}
				}
				if next.window == nil {
					next.window = make([]byte, windowSize)
				}
				p.readWindow(first, next.window)
				return nil
			}
		}
		walkErr = p.eachLeaf(b, o, func(g page) error {
			if next.pages = append(next.pages, g); len(next.pages) < batchSize {
				return nil
			}
			return send()
		})
		p.beforeChild, p.window = nil, window{}
		select {
		case full <- next: // also after an error: leaf gets all pages before the error
		case <-failed:
		}
	}()
	recycle := func(done batch) { empty <- batch{done.pages[:0], done.window} }
	for next := range full {
		for _, g := range next.pages {
			if err := leaf(g); err != nil {
				close(failed)
				for next := range full { // wait for the goroutine
					recycle(next)
				}
				return err
			}
		}
		recycle(next)
	}
	return walkErr
}
