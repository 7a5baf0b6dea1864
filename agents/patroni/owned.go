package patroni

import (
	"slices"

	"github.com/requorum/requorum/agents"
)

// Selected names the keys without a lease by which scopes are recognised.
func Selected() agents.Select {
	s := agents.Select{Infixes: []string{"/members/"}}
	for _, name := range plainKeys() {
		s.Suffixes = append(s.Suffixes, "/"+name)
	}
	return s
}

// ScopesOf returns the directories of all scopes in a key space, such as "/service/main/".
func ScopesOf(kv agents.Reader) []string {
	var dirs []string
	for _, s := range findScopes(kv) {
		dirs = append(dirs, s.dir)
	}
	return dirs
}

// PossibleScopes returns the directories of the scopes to which a key can belong by its name. Other programs use the
// same names, so [ScopesOf] has to confirm them.
func PossibleScopes(key string) []string { return dirsOf(key) }

// ScopeKeys returns the names of the keys that Patroni has in the directory of a scope. The keys of members are in
// "members/".
func ScopeKeys() []string { return slices.Concat(plainKeys(), []string{"members/"}) }

// IsHeld reports whether the value of a scope's key config shows that a restore holds the scope.
func IsHeld(config []byte) bool {
	_, held := holdOf(config)
	return held
}
