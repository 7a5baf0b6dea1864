// Package state names and opens the states of a cluster. Every command that reads or restores data passes through its
// two functions:
//
//   - [Finder.Resolve] turns what a person asked for into a [Point], once.
//   - [Open] turns a point into a checked [Database].
//
// An etcd database contains every revision since its last compaction, so one [Source] answers for many points. Stored
// backups come first, and then the changes that were captured after them. The running cluster, or a member's disk, is
// read only for what happened later.
package state
