package service

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

// storeOutages records the stores that cannot be listed. Many clusters share a store, so the service reports it once,
// and not for each cluster and run.
type storeOutages struct {
	mu      sync.Mutex
	listed  map[string]map[string]error // results of the last listings, by cluster and store
	reasons map[string]string           // by unreachable store, the first error
}

// storesSource is the source of the problem of stores that cannot be listed.
const storesSource = "stores"

// reportStores records the result of listing the stores of a cluster, and reports all stores that cannot be listed.
// results is nil if this replica does not work for the cluster any more.
func (s *service) reportStores(cluster string, results map[string]error) {
	o := &s.outages
	o.mu.Lock()
	defer o.mu.Unlock()
	o.record(cluster, results)
	failing, severity := o.failing()
	recovered := o.forgetOthers(failing, results)
	switch {
	case len(failing) > 0:
		s.Raise(storesSource, o.problem(failing, severity))
	case recovered:
		s.Clear(storesSource)
	default: // the service stops, another replica works for the cluster, or the configuration no longer has the store
		s.problems.drop("", storesSource)
	}
}

func (o *storeOutages) record(cluster string, results map[string]error) {
	if o.listed == nil {
		o.listed, o.reasons = map[string]map[string]error{}, map[string]string{}
	}
	o.listed[cluster] = results
	if results == nil {
		delete(o.listed, cluster)
	}
}

// failing returns the stores that cannot be listed with their errors. The severity is critical if a cluster has no
// other store.
func (o *storeOutages) failing() (failing map[string]error, severity message.Severity) {
	failing, severity = map[string]error{}, message.Warning
	for _, results := range o.listed {
		hasOther := false
		for store, err := range results {
			if err != nil {
				failing[store] = err
			}
			hasOther = hasOther || err == nil
		}
		if !hasOther {
			severity = message.Critical
		}
	}
	return failing, severity
}

// forgetOthers removes the reasons of stores that are not failing any more. It reports whether each of them was listed
// successfully just now: otherwise, it may still be unreachable.
func (o *storeOutages) forgetOthers(failing, results map[string]error) (recovered bool) {
	recovered = true
	maps.DeleteFunc(o.reasons, func(store, _ string) bool {
		if failing[store] != nil {
			return false
		}
		err, listed := results[store]
		recovered = recovered && listed && err == nil
		return true
	})
	return recovered
}

// problem returns the problem of all failing stores. It keeps the first reason of each store, so that the text does not
// change with every listing.
func (o *storeOutages) problem(failing map[string]error, severity message.Severity) message.Finding {
	var texts []string
	for _, store := range slices.Sorted(maps.Keys(failing)) {
		if o.reasons[store] == "" {
			o.reasons[store] = storeReason(failing[store])
		}
		texts = append(texts, fmt.Sprintf("store %s cannot be listed: %s", store, o.reasons[store]))
	}
	effect := "backups go to the other stores, and are copied to this one when it is back"
	if severity == message.Critical {
		effect = "clusters without another store get no backups"
	}
	p := message.Finding{Name: Stores, Severity: severity, What: strings.Join(texts, "; ")}
	return p.Offering(message.CheckConfig().Noting("shows the cause; meanwhile " + effect))
}

// storeReason returns the cause of a store's error, without the cluster and the operation.
func storeReason(err error) string {
	e, ok := errors.AsType[*storage.Error](err)
	switch {
	case !ok || e.Kind == nil:
		return err.Error()
	case e.Err == nil:
		return e.Kind.Error()
	}
	return e.Kind.Error() + ": " + e.Err.Error()
}
