package service

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"
)

// systemd reports the state of serve to the service manager. Without a service manager, its methods do nothing.
type systemd struct{ log *slog.Logger }

func (s systemd) ready()    { s.notify(daemon.SdNotifyReady) }
func (s systemd) stopping() { s.notify(daemon.SdNotifyStopping) }
func (s systemd) alive()    { s.notify(daemon.SdNotifyWatchdog) }

// status sets the text that systemctl status shows.
func (s systemd) status(text string) { s.notify("STATUS=" + text) }

// reloading includes the time, because Type=notify-reload needs it to distinguish reloads.
func (s systemd) reloading() {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		s.log.Warn("reading the monotonic clock for systemd", "error", err)
	}
	s.notify(fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, now.Nano()/1000))
}

// watchdog returns how often systemd expects a sign of life, or 0.
func (s systemd) watchdog() time.Duration {
	every, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		s.log.Warn("systemd's watchdog is not told", "error", err)
	}
	return every
}

func (s systemd) notify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		s.log.Warn("systemd is not told", "state", state, "error", err)
	}
}
