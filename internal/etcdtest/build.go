package etcdtest

import (
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// A Build is a way to compile the programs that tests run.
type Build struct {
	Env    []string // is added to the environment of the go command
	Suffix string   // of the program's name in the cache
}

// ChooseBuild returns the build for this run: usually the static one of a release, which test hosts and images need.
//
// A plain `go test` keeps Go's default settings. It compiles nearly all packages of the programs with them anyway, and
// a second compilation would use up the time limit of the tests.
func ChooseBuild() Build {
	trimsPaths := slices.Contains(strings.Fields(os.Getenv("GOFLAGS")), "-trimpath")
	isStatic := trimsPaths && os.Getenv("CGO_ENABLED") == "0"
	if isStatic || need.Reaches(need.CI) {
		return Build{Env: []string{"CGO_ENABLED=0", "GOFLAGS=-trimpath"}}
	}

	return Build{Env: []string{"GOFLAGS="}, Suffix: "-plain"}
}
