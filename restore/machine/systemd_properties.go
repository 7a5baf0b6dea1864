package machine

import (
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// UnitProperties are systemd's properties of the unit. A property can have several lines.
type UnitProperties map[string][]string

// unprintable is what systemctl shows in place of a value, or of an item in a list, that it cannot print. For
// systemd 239, as in RHEL 8, that includes each item with a space.
const unprintable = "[unprintable]"

// Lines returns the lines of a property, without what is hidden.
func (p UnitProperties) Lines(name string) (lines []string) {
	for _, line := range p[name] {
		if strings.Contains(line, unprintable) {
			line = strings.TrimSpace(strings.ReplaceAll(line, unprintable, ""))
		}
		if line != "" {
			lines = append(lines, line)
		}
	}
	return lines
}

// Get returns the lines of a property, joined by spaces.
func (p UnitProperties) Get(name string) string { return strings.Join(p.Lines(name), " ") }

// ListHidden returns those of the named properties that systemd does not show in full. Their values are unknown.
func (p UnitProperties) ListHidden(names ...string) (hidden []string) {
	for _, name := range names {
		if strings.Contains(strings.Join(p[name], " "), unprintable) {
			hidden = append(hidden, name)
		}
	}
	return hidden
}

func parseProperties(text string) UnitProperties {
	found := UnitProperties{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimRight(line, "\r\n"), "="); ok && value != "" {
			found[name] = append(found[name], value)
		}
	}
	return found
}

// IsUp reports whether the unit's processes run or will be restarted by systemd. An unknown state counts as up.
func (p UnitProperties) IsUp() bool {
	state := p.Get("ActiveState")
	return state != "inactive" && state != "failed"
}

// IsRestarting reports whether the unit's process has ended and systemd will restart it.
func (p UnitProperties) IsRestarting() bool {
	return strings.HasPrefix(p.Get("SubState"), "auto-restart")
}

// CountRestarts returns how often the unit's process has ended by itself since it was started. systemd before 235 does
// not count this.
func (p UnitProperties) CountRestarts() int {
	n, _ := strconv.Atoi(p.Get("NRestarts"))
	if p.Get("SubState") == "auto-restart" {
		n++ // the next is still to come
	}
	return n
}

// Since returns the time since a monotonic timestamp of the unit, or 0 if it is unknown.
func (p UnitProperties) Since(timestamp string) time.Duration {
	var now unix.Timespec
	micros, err := strconv.ParseInt(p.Get(timestamp), 10, 64)
	if err != nil || micros <= 0 || unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return 0
	}
	return max(0, time.Duration(now.Nano())-time.Duration(micros)*time.Microsecond)
}

// BoundPaths returns a function that finds the paths of a unit on this machine, or nil if they are the same.
func (p UnitProperties) BoundPaths() func(string) string {
	mounts := strings.Fields(p.Get("BindPaths") + " " + p.Get("BindReadOnlyPaths")) // SOURCE:TARGET[:rbind]
	if len(mounts) == 0 {
		return nil
	}
	return func(path string) string {
		found, longest := path, ""
		for _, mount := range mounts {
			source, rest, _ := strings.Cut(strings.TrimPrefix(mount, "-"), ":")
			if target, _, _ := strings.Cut(rest, ":"); len(target) > len(longest) && disk.IsInside(path, target) {
				found, longest = filepath.Join(source, strings.TrimPrefix(path, target)), target
			}
		}
		return found
	}
}

// ParseSpan parses a time as systemd writes it, such as "1min 30s". It returns 0 for an unknown form, and an hour for
// no limit.
func ParseSpan(text string) time.Duration {
	if text == "infinity" {
		return time.Hour
	}
	span, _ := setting.ParseDuration(text)
	return span
}
