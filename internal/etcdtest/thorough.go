package etcdtest

import (
	"os"
	"slices"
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
