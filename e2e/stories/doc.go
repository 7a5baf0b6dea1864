// Package stories is a seeded simulator of a confused operator in a changing world. It runs real etcd servers, and uses
// requorum only through its command line.
//
// A story is a list of steps. Each step is an event of the world (events_test.go) or a command of the operator
// (commands_test.go). The ledger has every state that a cluster has acknowledged. Where copies of these states exist is
// read from the data dirs and the stores, without requorum. After each command, invariants_test.go compares the two.
//
// Odd seeds from 10000 on also run serve with capture (capture_test.go). A backup with its changes is then a copy too.
// Seeds from 20000 on have further actions (later_test.go), and some from 30000 on are written out (fixed_test.go).
//
// To add an event or a command, add a row to its table. Every command is then also interrupted, repeated and disturbed
// by events, and must keep the last copy of each write. If it promises more, add a row to the table of judges. A new
// row changes the story of every seed, so check that fixedSeeds still pass. A judge reads exit codes and JSON
// (output_test.go). Each of its comparisons has a row in comparisons_test.go, and a step in a tour (tours_test.go).
package stories
