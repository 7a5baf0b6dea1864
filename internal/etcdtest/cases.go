package etcdtest

import (
	"os"
	"slices"
	"testing"
)

// Thorough reports whether `make test-thorough` runs the tests.
func Thorough() bool { return os.Getenv("REQUORUM_THOROUGH") != "" }

// Variations returns the usual cases of a test, and in a thorough run the further ones as well. A further case repeats
// what a usual one asserts, at another step or with another version.
func Variations[T any](usual []T, further ...T) []T {
	if Thorough() {
		return slices.Concat(usual, further)
	}
	return usual
}

// UsualVersions returns the oldest and the newest server version, and in a thorough run the others as well.
func UsualVersions() []string { return Variations([]string{V34, V37}, V35, V36) }

// OnlyThorough skips a long test outside of a thorough run. A quicker test must cover its feature.
func OnlyThorough(t testing.TB) {
	t.Helper()
	if !Thorough() {
		t.Skip("make test-thorough runs it")
	}
}

// Rounds returns how often a seeded test repeats itself: a quarter as often outside of a thorough run, and a tenth as
// often with -short, as under the race detector.
func Rounds(thorough int) int {
	switch {
	case testing.Short():
		return thorough / 10
	case Thorough():
		return thorough
	}
	return thorough / 4
}
