// Package check observes the members, backups and agents of a cluster, and reports their problems. It owns every
// problem and threshold that requorum check, the API and the alerts of serve show.
//
// [Observer.Gather] gathers the facts of a [Round], and [Round.Judge] returns its problems. [Cluster], the whole check,
// does that once, and also searches the stores and watches the agents. serve does it for a series of rounds, to which a
// [Tracker] adds time. [Stored] judges the backups. What judges uses neither a connection nor a clock.
//
// A value that could not be measured is unknown. It causes no problem, and does not count as zero.
//
// Its names can change. Programs use package requorum.
package check
