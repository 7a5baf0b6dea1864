// Package patroninodes finds the Patroni nodes of this machine, and reads their data dirs. It needs neither etcd nor a
// running Patroni.
package patroninodes
