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

// UntilHangup returns a context that also ends with the terminal, so that a run can leave its members in order. Later
// hangups are ignored, because the kernel and the shell each send one. Under nohup, all are.
func UntilHangup(parent context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	hangups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(hangups, syscall.SIGHUP)
	}
	go func() {
		select {
		case <-hangups:
			cancel(signalError{syscall.SIGHUP})
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}
