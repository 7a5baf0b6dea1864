// Package keydiff reads the keys and the changes of states, and compares states with each other and with the running
// cluster. It reads databases with [dbfile.ReadState] and [dbfile.ReadHistory], in child processes.
package keydiff
