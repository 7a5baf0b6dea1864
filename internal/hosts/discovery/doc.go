// Package discovery finds the etcd servers of this machine, and the services that run them. It only reads.
package discovery
