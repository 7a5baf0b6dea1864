// Package machine inspects the machine that it runs on: its processes and listeners, systemd units and static pods, the
// etcd servers and Patroni nodes among them, and how etcd runs or would start here. Package etcd parses the flags that
// it finds.
package machine
