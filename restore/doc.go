// Package restore rebuilds an etcd cluster through the hosts of its members: it plans, prepares the database once,
// stages it beside every data dir, exchanges the data dirs, starts the members, and proves what they serve. It also
// owns rollbacks and the replacement of one member. Package hostapi describes the hosts, and package summary writes
// the default output of a run.
//
// A [Plan] is data. It is saved on every host before anything changes there, and each of its steps is judged done by
// what the hosts themselves show, so running the same plan again after a crash, from this machine or another, is always
// safe. DESIGN.md has the states, the invariants and the state after a crash at each point.
//
// Its names can change. Programs use package requorum.
package restore
