package config

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/setting"
)

// FindLogin returns what the store takes from the shell of this process.
func (s *Store) FindLogin(ctx context.Context) (setting.Login, error) {
	kind, _ := setKind[storeSettings](*s)
	if finder, ok := kind.settings.(setting.LoginFinder); ok {
		return finder.FindLogin(ctx)
	}
	return setting.Login{}, nil
}

// SetStoreKeys returns the text of a configuration in which a store has further keys. An empty value removes its key.
// The lines outside of the store stay as they are.
func SetStoreKeys(file []byte, store string, keys map[string]string) ([]byte, error) {
	root, p := document("", file)
	if p != nil {
		return nil, errors.New(p.What)
	}
	stores := entry(root, "stores")
	kinds := entry(stores, store)
	if stores.Style&yaml.FlowStyle != 0 || len(kinds.Content) != 2 || kinds.Content[1].Kind != yaml.MappingNode {
		return nil, fmt.Errorf("store %s has no lines of its own: add %s by hand", store, join(sortedKeys(keys)))
	}
	name, settings := stores.Content[slices.Index(stores.Content, kinds)-1], kinds.Content[1]
	last := lastLine(kinds)
	for _, key := range sortedKeys(keys) {
		value := entry(settings, key)
		*value = *text(keys[key])
		if at := slices.Index(settings.Content, value); keys[key] == "" {
			settings.Content = slices.Delete(settings.Content, at-1, at+1)
		}
	}
	one := mapping()
	addKey(one, store, kinds)
	written, err := yaml.Marshal(one)
	var lines []string
	for line := range strings.Lines(string(written)) {
		lines = append(lines, strings.Repeat(" ", name.Column-1)+line)
	}
	all := slices.Replace(slices.Collect(strings.Lines(string(file))), name.Line-1, last, lines...)
	return []byte(strings.Join(all, "")), err
}

// lastLine returns the line on which the last value in a node begins.
func lastLine(n *yaml.Node) int {
	if len(n.Content) == 0 {
		return n.Line
	}
	return lastLine(n.Content[len(n.Content)-1])
}
