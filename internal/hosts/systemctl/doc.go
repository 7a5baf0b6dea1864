// Package systemctl runs the programs of systemd, and parses what they print about a unit.
package systemctl
