// Package backup takes backups of an etcd cluster, proves them, and stores them in a repository. It also verifies,
// imports and expires backups, copies them between stores, and saves a safety copy of data that a command is about to
// destroy.
//
// A backup exists when its manifest exists. The manifest is written last, after everything in it was checked. DESIGN.md
// beside this file has the order of the steps and the invariants.
//
// Database files are untrusted: a child process of the same binary opens them. So every program and every test binary
// that uses this package begins with RunChild of package [github.com/requorum/requorum], whose Backup also connects to
// etcd for [Take].
//
// Its names can change. Programs use package requorum.
package backup
