// Package datadir restores a cluster without access to its hosts, for restore --data-dir and export --prepared. It
// writes data dirs or a prepared snapshot, and the operator stops and starts etcd. DESIGN.md explains why that is safe.
//
// [Begin] decides, and at once writes the data dir of a single member without Patroni. Otherwise it writes the file of
// a [Decision], from which [DecisionFile.Install] writes the data dir on each host. After the start, [Finish] proves
// the cluster.
//
// [Export] writes a snapshot for distributions that restore etcd with commands of their own. It has the changes that a
// restore makes: outdated leased keys are removed, and the revision is raised.
//
// Its names can change. Programs use package requorum.
package datadir
