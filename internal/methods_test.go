package internal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"strings"
	"testing"
)

// maxMethods limits the methods that a type declares. Those of an embedded type count for that type.
const maxMethods = 65

// A type that all commands share attracts their code, until each part can reach every other.
func TestMethodsInCmd(t *testing.T) {
	methods := map[string]int{}
	err := filepath.WalkDir("../cmd", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && f.Recv != nil {
				methods[filepath.Dir(path)+"."+strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*")]++
			}
		}
		return nil
	})
	if err != nil || len(methods) == 0 {
		t.Fatalf("read the methods: %v", err)
	}
	for name, count := range methods {
		if count > maxMethods {
			t.Errorf("%s has %d methods, more than %d: write a function that takes what it needs", name, count, maxMethods)
		}
	}
}
