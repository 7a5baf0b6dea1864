package undelete

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strconv"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/internal/message"
)

// API is an API server. *kubeapi.Client implements it, and has the contracts.
type API interface {
	Get(ctx context.Context, path string) (kubeapi.Object, error)
	Create(ctx context.Context, path string, o kubeapi.Object) (kubeapi.Object, error)
	Patch(ctx context.Context, path string, patch kubeapi.Object) (kubeapi.Object, error)
	Delete(ctx context.Context, path, uid string) error
	Server() string
}

// refuseOtherServer returns an [agents.Refusal] unless the API server is shown to be that of the backups: by the uid of
// an object that is never deleted, and that the caller may read.
func (r *ObjectReader) refuseOtherServer(ctx context.Context, api API, past Past) error {
	why := "you may not read namespace/kube-system, which shows that"
	for _, id := range landmarks(past.Root.ObjectID) {
		live, err := api.Get(ctx, pathOf(id, "v1"))
		if code := kubeapi.Code(err); err != nil && code != http.StatusForbidden {
			return fmt.Errorf("ask the API server %s: %w", api.Server(), err)
		} else if live == nil {
			continue
		}
		stored, err := r.Get(ctx, past.Point, queryFor(id))
		if err != nil {
			return err
		}
		if why = id.String() + " has another uid there"; stored.UID == live.UID() {
			why = r.describeCopy(ctx, api, past)
		}
		break
	}
	if why == "" {
		return nil
	}
	return agents.Refusal{
		What: fmt.Sprintf("the API server %s may not be that of the backups: %s; see --context", api.Server(), why),
		Risk: "the objects, also Secrets, are created in another cluster",
	}.Offering(message.Repeat(message.Switch("--other-cluster")).OnlyIf("the objects belong into " + api.Server()))
}

// landmarks returns objects whose uids identify the cluster of an object, the best first.
func landmarks(id ObjectID) []ObjectID {
	all := []ObjectID{{Dir: namespaces, Name: "kube-system"},
		{Dir: configMaps, Namespace: "kube-public", Name: "cluster-info"}}
	if id.Namespace != "kube-system" {
		all = append(all, ObjectID{Dir: namespaces, Name: cmp.Or(id.Namespace, "default")})
	}
	return all
}

// describeCopy returns what shows that a cluster with the same uids is a copy, or "". A restore raises the revision by
// a billion.
func (r *ObjectReader) describeCopy(ctx context.Context, api API, past Past) string {
	const far = 500_000_000
	own := past.Last
	if live, err := r.Live(ctx); err == nil {
		own = live.Last
	} else if p, err := r.Resolve(ctx, history.Request{}); err == nil && !p.Partial() {
		own = p.Revision
	} else if past.Partial() { // its revisions are not those of the cluster
		return ""
	}
	list, _ := api.Get(ctx, kubeapi.Path("v1", accounts, past.Root.Namespace, "")+"?limit=1") // else it is unknown
	other, err := strconv.ParseInt(list.Text("metadata", "resourceVersion"), 10, 64)
	if err != nil || max(other-own, own-other) < far {
		return ""
	}
	return fmt.Sprintf("it is at revision %d instead of %d, like a restored copy", other, own)
}

func pathOf(id ObjectID, apiVersion string) string {
	return kubeapi.Path(apiVersion, id.Resource(), id.Namespace, id.Name)
}
