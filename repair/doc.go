// Package repair is the work of requorum repair: it applies the remedies of a diagnosis one after the other, and
// rebuilds a cluster on new machines, with the files of its control plane (restore-files).
//
// A repair stores nothing: after each remedy, and after an interruption, a new diagnosis shows what is left.
package repair
