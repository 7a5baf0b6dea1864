package hosts

// kubernetesInstallations are the installations whose client is Kubernetes.
var kubernetesInstallations []installation
