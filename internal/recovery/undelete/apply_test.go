package undelete

import (
	"fmt"
	"testing"

	"github.com/requorum/requorum/internal/k8s/kubeapi"
)

// Without the owner that someone has added, the object would be deleted with its old one.
func TestOwnersOfOthersStay(t *testing.T) {
	owner := func(uid string) any { return map[string]any{"uid": uid, "controller": true} }
	live := kubeapi.Object{}.Set([]any{owner("new")}, "metadata", "ownerReferences")
	got := fmt.Sprint(addOwners(live, []any{owner("old"), owner("new")}))
	if got != "[map[controller:true uid:new] map[uid:old]]" {
		t.Error(got)
	}
}
