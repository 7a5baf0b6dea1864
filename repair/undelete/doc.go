// Package undelete puts past data back into a running cluster: etcd keys for restore-keys, and objects of Kubernetes
// for kube undelete. It also reads these objects in past states, for the other kube commands.
//
// Objects are written only through the API server, and without a record: each call compares the past state with what
// exists, so a second call continues.
package undelete
