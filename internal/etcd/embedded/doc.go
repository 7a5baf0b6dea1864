// Package embedded runs an etcd server as a child process of the same binary. The demo, deep verification and drills
// need a server that does not have to be installed. It has its own process because etcd ends its process on many
// errors.
//
// Every program and test binary that calls [Start] or [HashOf] must begin with [RunChild].
package embedded
