// Package internal has no code. Its tests check the layers that DESIGN.md shows, and the size of types in cmd.
package internal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	root   = "github.com/requorum/requorum"
	module = root + "/"
)

// layers are ordered from the top. A package imports only its own layer and those below.
var layers = [][]string{
	{"cmd", "docs/example", root},
	{"setup", "service", "config", "check", "cmd/requorum/internal/demo"},
	{"backup", "restore", "drills", "backup/capture", "repair", "repair/undelete", "repair/defrag",
		"restore/machine"},
	{"internal/history", "internal/decide", "internal/diagnosis", "agents", "internal/kube", "internal/kubeapi",
		"schedules"},
	{"internal/etcd", "internal/dbfile", "internal/embedded", "storage", "internal/archive", "internal/docker",
		"internal/notify", "internal/progress"},
	{"internal/message", "internal/setting", "internal/disk", "internal/process", "internal/network", "internal/timeout"},
}

// forTests are outside of the layers. They may import anything, and only tests import them.
var forTests = []string{"e2e", "internal/etcdtest", "storage/storagetest", "agents/agentstest"}

// confined lists the only packages that may import a library or a kind of agent.
var confined = map[string][]string{
	"go.etcd.io/bbolt":                    {"internal/dbfile"}, // a damaged page kills the process that opens it
	"go.etcd.io/etcd/etcdutl":             {"internal/dbfile"},
	"go.etcd.io/etcd/server":              {"internal/dbfile", "internal/embedded", "internal/etcd"},
	"github.com/aws":                      {"storage/s3"},
	"github.com/Azure":                    {"storage/azure"},
	"github.com/prometheus/client_golang": {"service"},
	"github.com/prometheus/procfs":        {"restore/machine"}, // it checks the owner of a process
	"github.com/wneessen/go-mail":         {"internal/notify"},
	"github.com/spf13":                    {"cmd"},
	"k8s.io":                              {"internal/kubeapi"},
	"agents/patroni":                      agentUsers,
	"agents/kubernetes":                   agentUsers,
	"agents/leased":                       {"cmd", "config"},
	"testing":                             nil,
}

// agentUsers may know the kinds of agent. All other packages take an agents.Agent.
var agentUsers = []string{"cmd", root, "config", "setup", "repair/undelete", "restore/datadir"}

// forbidden lists what a package must not import, although the layers would allow it.
var forbidden = map[string][]string{
	"backup":          {"restore"},
	"restore":         {"backup"},
	"storage/catalog": {"os", "net", "storage"},
}

const commands = "cmd/requorum/internal/"

// commandImports lists, for each package below commands, which of the others it may import. monitor schedules
// the work of other commands, and setup calls them for demo, init and config check. repair runs command lines instead,
// so that a remedy meets every refusal.
var commandImports = map[string][]string{
	"cli":     nil,
	"wiring":  {"cli"},
	"backups": {"cli", "wiring"},
	"keys":    {"cli", "wiring"},
	"restore": {"cli", "wiring"},
	"drill":   {"cli", "wiring"},
	"repair":  {"cli", "wiring"},
	"monitor": {"cli", "wiring", "backups", "restore", "drill"},
	"setup":   {"cli", "wiring", "backups", "keys", "restore", "drill"},
}

func isBelow(pkg string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") })
}

func layerOf(pkg string) int {
	return slices.IndexFunc(layers, func(folders []string) bool { return isBelow(pkg, folders...) })
}

func TestLayers(t *testing.T) {
	out, err := exec.Command("go", "list", "-f", `{{if .GoFiles}}{{.ImportPath}} {{join .Imports " "}}{{end}}`,
		"../...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the packages: %v", err)
	}
	for line := range strings.Lines(strings.ReplaceAll(string(out), module, "")) {
		words := strings.Fields(line)
		pkg, imports := words[0], words[1:]
		if isBelow(pkg, forTests...) {
			continue
		}
		if layerOf(pkg) < 0 {
			t.Errorf("%s is in no layer", pkg)
		}
		name, isCommand := strings.CutPrefix(pkg, commands)
		siblings, isListed := commandImports[name]
		if isCommand && !isListed {
			t.Errorf("%s has no row in commandImports", pkg)
		}
		for _, imported := range imports {
			if sibling, ok := strings.CutPrefix(imported, commands); ok && isCommand && !slices.Contains(siblings, sibling) {
				t.Errorf("%s imports %s, and may import only %v of its siblings", pkg, sibling, siblings)
			}
			if layer := layerOf(imported); layer >= 0 && layer < layerOf(pkg) {
				t.Errorf("%s imports %s from a higher layer", pkg, imported)
			}
			if isBelow(imported, forTests...) || isBelow(imported, forbidden[pkg]...) {
				t.Errorf("%s must not import %s", pkg, imported)
			}
			for library, users := range confined {
				if isBelow(imported, library) && !isBelow(pkg, users...) {
					t.Errorf("%s imports %s, which only %v may import", pkg, imported, users)
				}
			}
		}
	}
}

// Rules decide from facts alone. In their packages, only the files that gather these facts may do I/O.
func TestRulesDoNoIO(t *testing.T) {
	gatherers := regexp.MustCompile(`_test\.go$|^decide/(deletion_|forks|unfinished)`)
	for _, pattern := range []string{"decide/*.go", "history/lineage_*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no files match %s: %v", pattern, err)
		}
		for _, path := range slices.DeleteFunc(files, gatherers.MatchString) {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ImportsOnly)
			if err != nil {
				t.Fatal(err)
			}
			for _, spec := range file.Imports {
				if imported := strings.Trim(spec.Path.Value, `"`); isBelow(imported, "context", "os", "net") {
					t.Errorf("%s must not import %s", path, imported)
				}
			}
		}
	}
}

// Everything that the stores have is read through history.Load, so that each question has one answer.
func TestOnlyTheHistoryLists(t *testing.T) {
	listers := append([]string{"internal/history", "storage/repository", "internal/archive", "docs/example"},
		forTests...)
	err := filepath.WalkDir("..", func(path string, _ fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, "../")
		if name == "bin" || name == "dist" { // a release has a copy of the example
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") ||
			strings.HasPrefix(name, ".") || isBelow(name, listers...) {
			return err
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if call, ok := node.(*ast.CallExpr); ok && isListing(call) {
				t.Errorf("%s lists backups, lines or marks: use history.Load", files.Position(call.Pos()))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// isListing recognizes a call by its name and its context, which tells it from strings.Lines.
func isListing(call *ast.CallExpr) bool {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) != 1 {
		return false
	}
	switch method.Sel.Name {
	case "Snapshots", "Marks":
		return true
	case "Lines":
		argument := strings.ToLower(types.ExprString(call.Args[0]))
		return strings.Contains(argument, "ctx") || strings.Contains(argument, "context")
	}
	return false
}
