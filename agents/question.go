package agents

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/internal/text/advice"
	"github.com/requorum/requorum/internal/text/safetext"
)

// maxFlagKeys is the number of keys that a question names individually in its flags.
const maxFlagKeys = 5

// question returns the question whether to keep a group of leased keys.
//
// The offered flags name the prefix of the group. If this prefix also matches shortLived keys, which are removed
// without a question, the flags name the keys of a small group instead. shortLived must be sorted.
func (g *group) question(shortLived []string) Refusal {
	keys, them, ttl := "leased keys", "them", "their leases were granted"
	if g.Count == 1 {
		keys, them, ttl = "leased key", "it", "its lease was granted"
	}
	switch {
	case g.TTLMax == 0:
		ttl = "the backup does not hold the lease, so kept it would stay for ever"
	case g.TTLMin == 0:
		ttl += fmt.Sprintf(" for up to %s or is not in the backup", formatTTL(g.TTLMax))
	case g.TTLMin != g.TTLMax:
		ttl += fmt.Sprintf(" for %s to %s", formatTTL(g.TTLMin), formatTTL(g.TTLMax))
	default:
		ttl += " for " + formatTTL(g.TTLMin)
	}
	r := Refusal{
		What: fmt.Sprintf("%d %s under %s: no configured agent owns %s, and %s", g.Count, keys,
			safetext.Command(g.Prefix), them, ttl),
		Risk: "if they are kept, an old lock can block clients for that long; " +
			"if they are dropped, their values are lost",

		Configurable: true,
	}
	prefixes := []string{g.Prefix}
	if countPrefixed(shortLived, prefixes) > 0 && g.Count <= maxFlagKeys {
		prefixes = nil
		for _, k := range g.first {
			prefixes = append(prefixes, string(k.kv.Key))
		}
	}
	if n := countPrefixed(shortLived, prefixes); n > 0 {
		r.Risk += fmt.Sprintf("; --keep-leased also keeps %d keys there whose leases are shorter", n)
	}
	values := "the leased keys under " + safetext.Command(g.Prefix)
	return r.Offering(advice.Repeat(advice.Each("--keep-leased", prefixes...)...).Keeping(values),
		advice.Repeat(advice.Each("--drop-leased", prefixes...)...).Losing(values))
}

// countPrefixed counts the keys that begin with one of the prefixes. keys must be sorted.
func countPrefixed(keys, prefixes []string) int {
	n := 0
	for _, p := range prefixes {
		i, _ := slices.BinarySearch(keys, p)
		for ; i < len(keys) && strings.HasPrefix(keys[i], p); i++ {
			n++
		}
	}
	return n
}

// formatTTL formats a TTL in seconds for a person.
func formatTTL(ttl int64) string {
	const maxDuration = int64(1<<63-1) / int64(time.Second)
	if ttl > maxDuration {
		return fmt.Sprintf("%d seconds", ttl)
	}
	return (time.Duration(ttl) * time.Second).String()
}
