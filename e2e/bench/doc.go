// Package bench measures requorum against etcd's own tools on one machine, with real etcd servers and the requorum
// binary. Every number is a ratio to its baseline in the same run, taken in alternating pairs. Results are in
// docs/reference/figures.md.
//
//	make bench                                        # Tools and Capture on this disk and a slow one; random histories
//	make bench-fast BENCH=.                           # all benchmarks, on this disk
//	make bench-fast BENCH=Tools/750MB-of-256B/restore # one row
//	make bench-fast BENCH=Capture                     # the targets of capture
//	make bench-aged                                   # old stores on S3 with latency, also against the last release
//	make bench-aged RUN=^week$                        # one part: week, shared, daily, history, copy, year or rest
//	REQUORUM_BENCH_QUICK=1 make bench-fast            # small sizes, two pairs
package bench
