package dbfile

import (
	"encoding/json"
	"fmt"
	"os"
	"sync"

	"github.com/requorum/requorum/internal/writeback"
)

// This file lets the child process read a file while it is written, see CheckOptions.Fill.

// Growth reports the state of a growing file to its check. Its methods can be called at the same time, and never wait
// for the check.
type Growth struct {
	file *os.File

	mu     sync.Mutex
	state  fileState
	unsent latestState
}

// fileState is a message to the child process.
type fileState struct {
	Attempt  int   // rises when the file is written again from its start
	Written  int64 // bytes at the start of the file that do not change in this attempt
	Synced   int64 // those of them that are on the disk
	Complete bool  // this is the last message
}

// latestState is a channel for one sender, in which each state replaces the one before.
type latestState chan fileState

func newLatestState() latestState { return make(latestState, 1) }

func (c latestState) replace(s fileState) {
	select {
	case <-c:
	default:
	}
	c <- s
}

// Advance reports that n more bytes were written. A negative n means that the file will be written again from its
// start.
func (g *Growth) Advance(n int64) {
	g.update(func(s *fileState) {
		if n < 0 {
			*s = fileState{Attempt: s.Attempt + 1}
		} else {
			s.Written += n
		}
	})
}

// Sync syncs the file. Then the check removes what it has read of the synced part from the kernel's cache, so that the
// next writes use the same memory. In a virtual machine, fresh memory can cost more time than the disk.
func (g *Growth) Sync() error {
	g.mu.Lock()
	before := g.state
	g.mu.Unlock()
	if err := g.file.Sync(); err != nil {
		return err
	}
	g.update(func(s *fileState) {
		if s.Attempt == before.Attempt {
			s.Synced = before.Written
		}
	})
	return nil
}

func (g *Growth) update(change func(*fileState)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.state)
	g.unsent.replace(g.state)
}

// fill calls write, and then reports that the file is complete.
func (g *Growth) fill(write func(*Growth) error) error {
	err := write(g)
	if err == nil {
		g.update(func(s *fileState) { s.Complete = true })
	}
	return err
}

// send writes the states to the child process, until the file is complete or the process has ended.
func (g *Growth) send(to *json.Encoder, ended <-chan struct{}) {
	for {
		select {
		case s := <-g.unsent:
			if to.Encode(s) != nil || s.Complete { // the reason for an error follows from the reply
				return
			}
		case <-ended:
			return
		}
	}
}

// followGrowth builds the outline of f in the child process. It returns as soon as f is complete, because the check
// reads the remaining pages on all processors.
func followGrowth(f *os.File, messages *json.Decoder) (*outline, error) {
	states := newLatestState()
	var readErr error
	go func() {
		defer close(states)
		for s := (fileState{}); !s.Complete && readErr == nil; {
			if readErr = messages.Decode(&s); readErr == nil {
				states.replace(s)
			}
		}
	}()
	o := newOutline(outlineBytes)
	attempt, dropped := 0, int64(0)
	for s := range states {
		if s.Attempt != attempt {
			o, attempt, dropped = newOutline(outlineBytes), s.Attempt, 0
		}
		for more := !s.Complete; more && len(states) == 0; { // a newer state comes first
			more = o.extend(f, s.Written)
		}
		if end := min(s.Synced, o.size()); end > dropped && !s.Complete {
			writeback.DropCache(f, end)
			dropped = end
		}
	}
	if readErr != nil {
		return nil, fmt.Errorf("wait for the end of the file: %w", readErr)
	}
	return o, nil
}
