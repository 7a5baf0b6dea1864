//go:build !linux

package selinux

// CopyLabel has nothing to do: SELinux is Linux's.
func CopyLabel(string, string) error { return nil }
