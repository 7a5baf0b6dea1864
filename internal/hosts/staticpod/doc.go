// Package staticpod reads the manifests of static pods: that of etcd, and those of a control plane.
package staticpod
