package config

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Amend calls edit with the keys at the top and those of each cluster in raw, a configuration from a manifest.
func Amend(raw json.RawMessage, edit func(top, cluster map[string]any)) (json.RawMessage, error) {
	var s storedConfig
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

// UnplacedStores returns the names of the stores in raw whose place depends on a variable that lookup does not find.
// With the variable, such a store could be the same as one that [Config.AddStores] adds.
func UnplacedStores(raw json.RawMessage, lookup func(string) (string, bool)) (names []string, err error) {
	var s storedConfig
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	stores := section(s.Config, "stores")
	for _, name := range sortedKeys(stores) {
		for kind := range section(stores, name) {
			keys := section(stores, name, kind)
			place := fmt.Sprint(keys["endpoint"], keys["bucket"], keys["account"], keys["container"], keys["prefix"],
				keys["path"])
			if _, unset := (&reader{lookup: lookup}).expand(place); unset != nil {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// DropStores removes the stores with these names from raw, a configuration from a manifest.
func DropStores(raw json.RawMessage, names ...string) (json.RawMessage, error) {
	var s storedConfig
	if err := json.Unmarshal(raw, &s); err != nil {
		return nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	for _, name := range names {
		delete(section(s.Config, "stores"), name)
		s.Missing = slices.DeleteFunc(s.Missing, func(k string) bool { return strings.HasPrefix(k, "stores."+name+".") })
		for _, cluster := range section(s.Config, "clusters") {
			dropStore(cluster, name)
		}
	}
	return s.encode()
}

// PathTo returns the path at which s has the objects that another store has at a path. It reports false if they are
// outside of s.
func (s *Store) PathTo(other *Store, path string) (_ string, isInside bool) {
	if s.place() == "" || other.place() == "" {
		return "", false
	}
	return strings.CutPrefix(strings.TrimSuffix(other.place(), "/")+"/"+path, strings.TrimSuffix(s.place(), "/")+"/")
}
