package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Amend calls edit with the keys at the top and those of each cluster in raw, a configuration from a manifest.
func Amend(raw json.RawMessage, edit func(top, cluster map[string]any)) (json.RawMessage, error) {
	var s stored
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	clusters, _ := s.Config["clusters"].(map[string]any)
	for _, cl := range clusters {
		if keys, ok := cl.(map[string]any); ok {
			edit(s.Config, keys)
		}
	}
	return s.encode()
}

// DropUnplacedStores removes the stores from raw whose place depends on a variable that lookup does not find, and
// returns their names. With the variable, such a store could be the same as one that [Config.AddStores] has added.
func DropUnplacedStores(raw json.RawMessage, lookup func(string) (string, bool)) (json.RawMessage, []string, error) {
	var s stored
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	var dropped []string
	stores, _ := s.Config["stores"].(map[string]any)
	for _, name := range sortedKeys(stores) {
		kinds, _ := stores[name].(map[string]any)
		for _, settings := range kinds {
			keys, _ := settings.(map[string]any)
			place := fmt.Sprint(keys["endpoint"], keys["bucket"], keys["account"], keys["container"], keys["prefix"],
				keys["path"])
			if _, unset := (&reader{lookup: lookup}).expand(place); unset != nil {
				dropped = append(dropped, name)
				delete(stores, name)
				s.Missing = slices.DeleteFunc(s.Missing, func(k string) bool { return strings.HasPrefix(k, "stores."+name+".") })
			}
		}
	}
	raw, err := s.encode()
	if err == nil {
		raw, err = Amend(raw, func(_, cluster map[string]any) {
			for _, name := range dropped {
				dropStore(cluster, name)
			}
		})
	}
	return raw, dropped, err
}
