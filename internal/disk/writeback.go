// This file syncs a file while it grows, so that the sync at its end is short, and drops synced files from
// the kernel's cache.
//
// Asking the kernel to start writing (sync_file_range) is not enough. The data then waits in the cache of the disk, and
// the next sync of any file on that disk waits for all of it.

package disk

// syncStep is the number of new bytes after which the next sync begins, unless one is running. With few processors,
// smaller steps slow the writer down: Go lets a processor idle for a moment when a system call blocks.
const syncStep = 96 << 20

// A file of a known size is synced in at least minSyncs steps, unless these are smaller than minSyncStep.
const (
	minSyncs    = 8
	minSyncStep = 8 << 20
)

// Syncer syncs a growing file in the background. One goroutine calls its methods at a time.
type Syncer struct {
	step     int64
	unsynced int64 // bytes since the last sync began
	requests chan struct{}
	result   chan error
}

// StartSyncer returns a Syncer for f. The caller must call Stop, and sync the complete file itself.
func StartSyncer(f interface{ Sync() error }) *Syncer {
	s := &Syncer{step: syncStep, requests: make(chan struct{}), result: make(chan error, 1)}
	go func() {
		defer close(s.result)
		for range s.requests {
			if err := f.Sync(); err != nil {
				s.result <- err
				return
			}
		}
	}()
	return s
}

// Expect reports the size that the file will have, or 0 if that is unknown. Without it, most of a file of 100 MB would
// be left for the last sync.
func (s *Syncer) Expect(size int64) {
	if size > 0 {
		s.step = min(max(size/minSyncs, minSyncStep), syncStep)
	}
}

// Advance reports that n more bytes were written. It never waits for the disk, and ignores a negative n.
func (s *Syncer) Advance(n int64) {
	if s.unsynced += max(n, 0); s.unsynced < s.step {
		return
	}
	select {
	case s.requests <- struct{}{}:
		s.unsynced = 0
	default: // the disk is busy, or has failed
	}
}

// Stop waits for a running sync. After an error, the file must not be used: Linux reports a lost write only once, so a
// later sync can succeed.
func (s *Syncer) Stop() error {
	close(s.requests)
	return <-s.result
}
