// Package check observes the members, backups and agents of a cluster, and reports their problems. It owns every
// problem and threshold that requorum check, the API and the alerts of serve show.
//
// [Cluster] is the whole check. [Judge] compares a [diagnosis.Survey] with thresholds and returns problems. A [Tracker]
// does the same for a series of surveys: it also finds what only time shows, such as a leader that often changes, and
// it raises and drops a problem only if several surveys agree. [Stored] judges the backups. The last three use neither
// a connection nor a clock.
//
// A value that could not be measured is unknown. It causes no problem, and does not count as zero.
//
// Its names can change. Programs use package requorum.
package check
