// Package repair is the work of requorum repair: it finds the cluster, applies the remedies of a diagnosis one after
// the other, and rebuilds a cluster on new machines. Its API can change.
//
// An ordinary repair stores nothing: after each remedy, and after an interruption, a new diagnosis shows what is left.
// A [Rebuild] keeps a note beside the recovered configuration.
package repair
