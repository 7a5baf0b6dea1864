package defrag

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/storage/catalog"
)

const (
	rowOverhead   = 48 // bytes that a database needs for a key, besides its name and value
	shownPrefixes = 5
	maxPrefixes   = 10_000 // that are counted at one time
)

// Usage is the space that the live keys need at least. No compaction frees it.
type Usage struct {
	Bytes   int64    `json:"bytes"`
	Largest []Prefix `json:"largest"`
}

// A Prefix is a group of keys, up to two levels deep. The empty one has the keys outside of any level.
type Prefix struct {
	Prefix string `json:"prefix"`
	Keys   int64  `json:"keys"`
	Bytes  int64  `json:"bytes"`
}

// measureKeys adds up keys that are in order.
func measureKeys(keys iter.Seq2[*mvccpb.KeyValue, error]) (*Usage, error) {
	var total int64
	groups := map[string]Prefix{}
	for kv, err := range keys {
		if err != nil {
			return nil, err
		}
		name, size := prefixOf(kv.Key), int64(len(kv.Key)+len(kv.Value)+rowOverhead)
		group, isKnown := groups[name]
		if !isKnown && len(groups) == maxPrefixes {
			for _, small := range largestFirst(groups)[maxPrefixes/2:] {
				delete(groups, small.Prefix)
			}
		}
		groups[name] = Prefix{Prefix: name, Keys: group.Keys + 1, Bytes: group.Bytes + size}
		total += size
	}
	return &Usage{Bytes: total, Largest: largestFirst(groups)[:min(len(groups), shownPrefixes)]}, nil
}

func largestFirst(groups map[string]Prefix) []Prefix {
	return slices.SortedFunc(maps.Values(groups), func(a, b Prefix) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Prefix, b.Prefix))
	})
}

func prefixOf(key []byte) string {
	end := len(key) - len(bytes.TrimLeft(key, "/"))
	for range 2 {
		end += bytes.IndexByte(key[end:], '/') + 1
	}
	return string(key[:end])
}

func (u Usage) String() string {
	var parts []string
	for _, p := range u.Largest {
		parts = append(parts, fmt.Sprintf("%q (%s, %s)", p.Prefix, catalog.Size(p.Bytes), catalog.Count(p.Keys, "key")))
	}
	return fmt.Sprintf("the live keys take %s, most of it below %s", catalog.Size(u.Bytes), strings.Join(parts, ", "))
}
