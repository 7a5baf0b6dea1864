package sizes

import (
	"cmp"
	"maps"
	"slices"
)

const (
	shownGroups = 5
	maxGroups   = 10_000 // that are counted at one time
)

// A Group is the sum of the versions of one key, or of the keys below one prefix.
type Group struct {
	Name  string `json:"name"`
	Count int64  `json:"count"`
	Bytes int64  `json:"bytes"`
}

// A tally adds up sizes by name. When it is full, it forgets the smaller half, so the sum of a name that returns later
// is too low. The zero value is empty.
type tally struct {
	groups       map[string]Group
	bytes        int64 // of all groups, also the forgotten ones
	hasForgotten bool
}

func (t *tally) add(name string, size int64) {
	if t.groups == nil {
		t.groups = map[string]Group{}
	}
	group, isKnown := t.groups[name]
	if !isKnown && len(t.groups) == maxGroups {
		for _, small := range t.largestFirst()[maxGroups/2:] {
			delete(t.groups, small.Name)
		}
		t.hasForgotten = true
	}
	t.groups[name] = Group{Name: name, Count: group.Count + 1, Bytes: group.Bytes + size}
	t.bytes += size
}

// largest returns the groups that are shown.
func (t *tally) largest() []Group { return t.largestFirst()[:min(len(t.groups), shownGroups)] }

func (t *tally) largestFirst() []Group {
	return slices.SortedFunc(maps.Values(t.groups), func(a, b Group) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Name, b.Name))
	})
}
