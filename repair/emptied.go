package repair

import (
	"context"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/kube"
)

// findEmptied returns why the etcd of Kubernetes may have started empty, or "". With a configuration, the backups show
// that instead.
func (r *Run) findEmptied(ctx context.Context) string {
	if r.Discovered == nil || r.Checked.Serving != decide.QuorumYes {
		return ""
	}

	const unread = "the keys could not be read: "
	client, err := r.Cluster.Dial()
	if err != nil {
		return unread + err.Error()
	}
	defer client.Close()

	exists := func(prefix string) (bool, error) { return client.HasPrefix(ctx, prefix) }
	for _, prefix := range r.Cluster.Settings.KubernetesPrefixes() {
		isEmptied, err := kube.LooksEmptied(prefix, exists)
		if err != nil {
			return unread + err.Error()
		}
		if isEmptied {
			return "Kubernetes has no DaemonSet, and no Deployment in kube-system, as after an empty start of etcd"
		}
	}
	return ""
}
