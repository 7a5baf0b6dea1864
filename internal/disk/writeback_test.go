package disk

import (
	"errors"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// slowFile needs a second for a sync. Only the first one returns err, as on Linux.
type slowFile struct {
	syncs int
	err   error
}

func (f *slowFile) Sync() error {
	time.Sleep(time.Second)
	if f.syncs++; f.syncs == 1 {
		return f.err
	}
	return nil
}

func TestSyncer(t *testing.T) {
	for name, test := range map[string]struct {
		write int64 // every 0.3 s, ten times
		size  int64
		err   error
		syncs int
	}{
		"a small file":     {write: syncStep / 20},
		"a known size":     {write: syncStep / 20, size: syncStep / 2, syncs: 3},
		"a slow disk":      {write: syncStep, syncs: 3},
		"a write was lost": {write: syncStep, err: syscall.EIO, syncs: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &slowFile{err: test.err}
			s, begun := StartSyncer(f), time.Now()
			s.Expect(test.size)
			for range 10 {
				time.Sleep(300 * time.Millisecond)
				s.Advance(test.write)
			}
			if waited := time.Since(begun) - 3*time.Second; waited != 0 {
				t.Errorf("%s: the writer waited %v for the disk", name, waited)
			}
			if err := s.Stop(); !errors.Is(err, test.err) || f.syncs != test.syncs {
				t.Errorf("%s: %d syncs, %v; want %d, %v", name, f.syncs, err, test.syncs, test.err)
			}
		})
	}
}
