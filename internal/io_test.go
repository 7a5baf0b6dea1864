// Package internal has no code. Its tests check who may do I/O. The linter checks the layers.
package internal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// forTests are the folders that only tests use.
var forTests = []string{"e2e", "internal/etcdtest", "storage/storagetest", "agents/agentstest"}

func isBelow(pkg string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(pkg+"/", folder+"/") })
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
