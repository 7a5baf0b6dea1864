// Package hosts tests restores over several hosts: network namespaces with addresses, process tables, disks and SSH
// servers of their own, joined by a switch, with etcd on each and requorum at a desk beside them. The tests make and
// remove all of it; they need root.
//
// `make incidents` plays outages on hosts with systemd. newScene sets up etcd, the package, serve and S3 for one; if
// the incident names a primary, it adds Patroni behind HAProxy, with a ledger of rows (newDatabase).
//
// `make installations` plays one life on hosts that are laid out as installers do it (installation).
package hosts
