// Package patroni is a lab: three etcd members, three Patroni nodes with PostgreSQL, and a writer that remembers every
// row that was acknowledged to it. Each test is a disaster; the built requorum does the backup and the restore, and
// afterwards every row is counted on the final primary.
//
// Each node lives in a process namespace of its own, so that killing its first process is what a power failure is to a
// machine. That needs root. `make test-full` runs a few short scenarios, `make lab` runs all of them with the Patroni
// that PATRONI names and prints a table of the results, and `make lab-danger` shows what a plain etcdutl snapshot
// restore does instead. POSTGRES=DIR selects the programs of another PostgreSQL. `requorum check` runs in a loop beside
// every repair, restore and rollback.
//
// `make lab SEEDS=100-159` plays disasters that the seeds draw, LABS of them at once. A seed fixes the story, but not
// the timing of the programs. WITH=06bab32 runs the requorum of that commit. A lab that fails keeps its directory, with
// the logs of all nodes.
package patroni
