// Package state names and opens the states of a cluster. Every command that reads or restores data passes through its
// two functions:
//
//   - [Finder.Resolve] turns what a person asked for into a [Point], once.
//   - [Open] turns a point into a checked [Database].
//
// An etcd database contains every revision since its last compaction, so one [Source] answers for many points. Stored
// backups come first. The running cluster, or a member's disk, is read only for what happened after the newest backup.
package state
