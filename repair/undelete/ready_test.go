package undelete

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/requorum/requorum/internal/kubeapi"
)

// A stuckAPI has only a namespace whose deletion does not end, because an aggregated API is down.
type stuckAPI struct{ API }

func (stuckAPI) Get(context.Context, string) (kubeapi.Object, error) {
	condition := func(kind, status, message string) any {
		return map[string]any{"type": kind, "status": status, "message": message}
	}
	return kubeapi.Object{}.Set("2026-11-22T05:00:00Z", "metadata", "deletionTimestamp").Set([]any{
		condition("NamespaceDeletionDiscoveryFailure", "True", "metrics.k8s.io/v1beta1: stale GroupVersion discovery"),
		condition("NamespaceDeletionContentFailure", "False", "All content successfully deleted"),
		condition("NamespaceContentRemaining", "True", "pods. has 2 resource instances"),
	}, "status", "conditions"), nil
}

func TestAwaitGoneNamesTheObstacle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told []string
		err := awaitGone(t.Context(), stuckAPI{}, ObjectID{Dir: namespaces, Name: "shop"}, "", time.Minute,
			func(obstacle string) { told = append(told, obstacle) })

		if len(told) != 2 || told[0] != "" || !strings.HasPrefix(told[1], "metrics.k8s.io/v1beta1") {
			t.Fatalf("told %q", told)
		}
		if err == nil || !strings.HasSuffix(err.Error(), told[1]) {
			t.Errorf("the error lacks the cause: %v", err)
		}
	})
}
