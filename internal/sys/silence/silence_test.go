package silence

import (
	"context"
	"errors"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Memory
		defer m.Close()
		begun := time.Now()
		m.Add("returns", os.ErrDeadlineExceeded, func(context.Context) bool { return time.Since(begun) < time.Second })
		m.Add("asked", os.ErrDeadlineExceeded, func(context.Context) bool { return true })
		m.Add("unasked", os.ErrDeadlineExceeded, func(context.Context) bool { return true })
		expect := func(address string, want error) {
			t.Helper()
			if got := m.Err(address); !errors.Is(got, want) {
				t.Errorf("after %s, %q has the error %v, not %v", time.Since(begun), address, got, want)
			}
		}
		expect("other", nil)
		expect("returns", os.ErrDeadlineExceeded)
		for range 3 {
			time.Sleep(forgetAfter / 2)
			expect("returns", nil)
			expect("asked", os.ErrDeadlineExceeded)
		}
		expect("unasked", nil)
	})
}
