package config

import (
	"math"
	"regexp"
	"strconv"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/requorum/requorum/internal/setting"
)

// Bytes is a size, written with a unit or in bytes: 8GiB, 8Gi, 500MB, 8589934592.
type Bytes int64

// sizeSyntax splits any text into a number and a unit. humanize gets only the unit, because it reads 1,5GiB as 15GiB,
// accepts the ambiguous 8G, and refuses 8e9.
var sizeSyntax = regexp.MustCompile(`(?s)^(.*?)([kMGT]?B|[KMGT]iB?|)$`)

// UnmarshalText implements [setting.Value].
func (b *Bytes) UnmarshalText(text []byte) error {
	const advice = "write a number with a unit, such as 8GiB or 500MB"
	parts := sizeSyntax.FindStringSubmatch(strings.TrimSpace(string(text)))
	n, err := strconv.ParseFloat(strings.TrimSpace(parts[1]), 64)
	unit, _ := humanize.ParseBytes("1" + parts[2]) // it knows every unit of sizeSyntax
	size := n * float64(unit)
	if err != nil || !(size >= 0 && size < math.MaxInt64) {
		return setting.NewError(quote(string(text))+" is not a size", advice)
	}
	if parts[2] == "" && size > 0 && size < 1<<20 { // 8 or 8192 is hardly meant as bytes
		return setting.NewError(quote(string(text))+" has no unit", advice)
	}
	*b = Bytes(size)
	return nil
}

// Describe implements [setting.Value].
func (*Bytes) Describe() string { return "size" }
