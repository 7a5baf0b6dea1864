// Package hostapi is what the coordinator of a restore and the hosts of the members agree on: the configured members
// and their services, the four requests of a [Host] with their replies and errors, and the [Journal] beside each data
// dir. Packages local, ssh and statefulset implement Host.
//
// The JSON of these types passes between machines and is stored on them, so it stays readable across versions. The Go
// names can change.
package hostapi
