package etcdtest

import (
	"slices"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// Variations returns the usual cases of a test, and in a nightly run the further ones as well. A further case repeats
// what a usual one asserts, at another step or with another version.
func Variations[T any](usual []T, further ...T) []T {
	if need.Reaches(need.Nightly) {
		return slices.Concat(usual, further)
	}
	return usual
}

// UsualVersions returns the oldest and the newest server version, and in a nightly run the others as well.
func UsualVersions() []string { return Variations([]string{V34, V37}, V35, V36) }

// Rounds returns how often a seeded test repeats itself: a quarter as often outside of a nightly run, and a tenth as
// often in a quick one, as under the race detector.
func Rounds(nightly int) int {
	switch {
	case need.Reaches(need.Nightly):
		return nightly
	case need.Reaches(need.Test):
		return nightly / 4
	}
	return nightly / 10
}
