package catalog

import (
	"fmt"
	"strings"
)

// Size returns n bytes in a readable unit: 999 B, 1.5 GB.
func Size(n int64) string {
	const unit = 1000
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	f, exp := float64(n)/unit, 0
	for f >= unit && exp < 4 {
		f, exp = f/unit, exp+1
	}
	return fmt.Sprintf("%.1f %cB", f, "kMGTP"[exp])
}

// Count returns a number with its noun: 1 leased key, 2 leased keys, 3 prefixes, 4 safety copies. It knows no other
// form of the plural.
func Count[N int | int64](n N, what string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(what, "x"):
		what += "es"
	case strings.HasSuffix(what, "copy"):
		what = strings.TrimSuffix(what, "y") + "ies"
	default:
		what += "s"
	}
	return fmt.Sprintf("%d %s", n, what)
}
