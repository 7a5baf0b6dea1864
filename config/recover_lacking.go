package config

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/setting"
)

// A Recovery adapts the configuration from a manifest to a new machine, which lacks files, secrets and variables.
type Recovery struct {
	storedConfig
	problems  Problems // of the configuration on this machine
	aside     map[string]any
	receivers int // how many there were, if some are set aside
	// Aside are the keys that were switched off.
	Aside []string
}

// NewRecovery begins to adapt raw, whose text has these problems.
func NewRecovery(raw json.RawMessage, problems Problems) (*Recovery, error) {
	r := &Recovery{problems: problems, aside: map[string]any{}}
	if err := json.Unmarshal(raw, &r.storedConfig); err != nil {
		return nil, fmt.Errorf("the configuration in the manifest: %w", err)
	}
	return r, nil
}

// lacks reports whether this machine lacks something at a key or below it.
func (r *Recovery) lacks(key string) bool {
	return slices.ContainsFunc(r.problems, func(p Problem) bool { return isWithin(p.Key, key) }) ||
		slices.ContainsFunc(r.Missing, func(missing string) bool { return isWithin(missing, key) })
}

func (r *Recovery) forget(key string) {
	r.Missing = slices.DeleteFunc(r.Missing, func(missing string) bool { return isWithin(missing, key) })
	r.problems = slices.DeleteFunc(r.problems, func(p Problem) bool { return isWithin(p.Key, key) })
}

// section returns the mapping at a path of keys, or nil.
func section(in map[string]any, path ...string) map[string]any {
	for _, name := range path {
		in, _ = in[name].(map[string]any)
	}
	return in
}

// UseLoginOf makes a store log in like the same store from the command line, if this machine lacks something for it.
// The stores that had the same credentials follow. It returns the names of all that it has changed.
func (r *Recovery) UseLoginOf(name string, given *Store) (changed []string) {
	kind, _ := setKind[storeSettings](*given)
	keyOf := func(store string) string { return "stores." + store + "." + kind.key }
	first := maps.Clone(section(r.Config, "stores", name, kind.key))
	if first == nil || !r.lacks(keyOf(name)) {
		return nil
	}

	for _, store := range sortedKeys(section(r.Config, "stores")) {
		key, settings := keyOf(store), section(r.Config, "stores", store, kind.key)
		replaced := slices.DeleteFunc(slices.Clone(fields(kind.typ)), func(f field) bool {
			return !isLoginField(f) && !r.lacks(key+"."+f.name)
		})
		if !r.lacks(key) || store != name && !hasSameLogin(first, settings, replaced) {
			continue
		}

		for _, f := range replaced {
			delete(settings, f.name)
			if file, ok := given.written()[f.name].(File); ok {
				settings[f.name] = text(string(file)).Value
			}
		}
		r.forget(key)
		changed = append(changed, store)
	}
	return changed
}

func isLoginField(f field) bool {
	return f.typ == reflect.TypeFor[Secret]() || strings.HasSuffix(f.name, "_file") || f.name == "access_key"
}

// hasSameLogin reports whether the settings of two stores name the same credentials, and agree in the other fields of
// a list. An access key identifies its secret, which init saves in one file for each store.
func hasSameLogin(a, b map[string]any, compared []field) bool {
	isSame := func(name string) bool { return reflect.DeepEqual(a[name], b[name]) }
	isShared := func(f field) bool { return isLoginField(f) && a[f.name] != nil && isSame(f.name) }
	differs := func(f field) bool { return !isLoginField(f) && !isSame(f.name) }
	return isSame("access_key") && slices.ContainsFunc(compared, isShared) && !slices.ContainsFunc(compared, differs)
}

// SetAside switches off what lacks something, and what neither a restore nor a backup needs: receivers, heartbeats,
// further stores, the files of drills, and the settings of serve and election.
func (r *Recovery) SetAside(usable func(store string) bool) {
	for _, name := range sortedKeys(section(r.Config, "stores")) {
		if !usable(name) && r.move("stores", name) {
			for _, cluster := range section(r.Config, "clusters") {
				dropStore(cluster, name)
			}
		}
	}
	for _, name := range sortedKeys(section(r.Config, "clusters")) {
		for _, key := range []string{"heartbeat", "drill_signing_key_file", "etcd_binary"} {
			r.move("clusters", name, key)
		}
	}
	r.move("serve")
	r.move("election")
	r.moveReceivers()
}

func dropStore(cluster any, name string) {
	if keys, ok := cluster.(map[string]any); ok {
		names, _ := keys["stores"].([]any)
		keys["stores"] = slices.DeleteFunc(names, func(n any) bool { return n == name })
	}
}

// move sets the value at a path aside if it lacks something, and reports whether it has.
func (r *Recovery) move(path ...string) bool {
	key, outer, name := strings.Join(path, "."), path[:len(path)-1], path[len(path)-1]
	if !r.lacks(key) {
		return false
	}
	r.keep(section(r.Config, outer...)[name], path...)
	delete(section(r.Config, outer...), name)
	r.forget(key)
	r.Aside = append(r.Aside, key)
	return true
}

func (r *Recovery) keep(value any, path ...string) {
	into := r.aside
	for _, name := range path[:len(path)-1] {
		if into[name] == nil {
			into[name] = map[string]any{}
		}
		into = section(into, name)
	}
	into[path[len(path)-1]] = value
}

func (r *Recovery) moveReceivers() {
	notify := section(r.Config, "notify")
	receivers, _ := notify["to"].([]any)
	var working, lacking []any
	for i, receiver := range receivers {
		if key := setting.Item("notify.to")(i); r.lacks(key) {
			lacking, r.Aside = append(lacking, receiver), append(r.Aside, key)
			r.forget(key)
		} else {
			working = append(working, receiver)
		}
	}
	if len(lacking) == 0 {
		return
	}
	r.receivers = len(receivers)
	r.keep(lacking, "notify", "to")
	if notify["to"] = working; len(working) == 0 {
		delete(r.Config, "notify")
	}
}

// Text is [FromManifest] for the adapted configuration. What was set aside is a comment at its end.
func (r *Recovery) Text() (file []byte, missing []string, err error) {
	raw, err := r.encode()
	if err == nil {
		file, missing, err = FromManifest(raw)
	}
	if err != nil || len(r.Aside) == 0 {
		return file, missing, err
	}
	aside, err := yaml.Marshal(r.aside)
	file = append(file, "\n"+switchedOffHead...)
	if r.receivers > 1 {
		file = fmt.Appendf(file, receiversLine, r.receivers)
	}
	for line := range strings.Lines(string(aside)) {
		file = append(file, comment(strings.TrimSuffix(line, "\n"))+"\n"...)
	}
	return file, missing, err
}

// DropListedEndpoints removes the endpoints from the keys of a cluster if they are the client URLs of its members,
// which is their default. New addresses must then be written only once.
func DropListedEndpoints(cluster map[string]any) {
	endpoints, _ := cluster["endpoints"].([]any)
	members, _ := cluster["members"].([]any)
	isListed := func(member any) bool {
		keys, _ := member.(map[string]any)
		url, ok := keys["client_url"].(string)
		return ok && slices.Contains(endpoints, any(url))
	}
	if len(members) > 0 && len(members) == len(endpoints) &&
		!slices.ContainsFunc(members, func(m any) bool { return !isListed(m) }) {
		delete(cluster, "endpoints")
	}
}
