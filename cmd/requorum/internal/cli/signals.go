package cli

import (
	"context"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
)

// signalError is the cause of a context that a signal ended.
type signalError struct{ syscall.Signal }

func (s signalError) Error() string { return "stopped by " + s.Signal.String() }

// SignalContext returns a context that ends at the first SIGINT or SIGTERM. A second signal ends the process
// immediately. caught returns the received signal, or 0.
func SignalContext(parent context.Context) (ctx context.Context, caught func() syscall.Signal) {
	ctx, cancel := context.WithCancelCause(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	var got atomic.Int32
	go func() {
		s := (<-signals).(syscall.Signal)
		got.Store(int32(s))
		cancel(signalError{s})
		signal.Stop(signals)
	}()
	return ctx, func() syscall.Signal { return syscall.Signal(got.Load()) }
}
