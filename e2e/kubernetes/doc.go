// Package kubernetes is a lab of real kubeadm clusters: kubelets, containerd, etcd, API servers, controller managers
// and schedulers, on machines that lab.sh makes of namespaces. There is no kube-proxy, DNS or systemd. Each test is a
// disaster, which the built requorum repairs as the manual describes. TestReleases needs no node, and starts only
// an API server and a controller manager.
//
// `make lab-kubernetes` installs the programs and runs the tests; RUN=regexp selects some.
package kubernetes
