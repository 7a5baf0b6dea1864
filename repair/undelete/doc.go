// Package undelete puts past data back into a running cluster: etcd keys for restore-keys, and objects of Kubernetes
// for kube undelete. [RestoreKeys] and [RestoreObjects] are these workflows, with all their refusals. An [ObjectReader]
// reads the objects in past states, also for the other kube commands.
//
// Objects are written only through the API server, and without a record: each call compares the past state with what
// exists, so a second call continues.
//
// Its names can change. Programs use package requorum.
package undelete
