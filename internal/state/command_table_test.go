package state

import (
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestEveryCommandIsDefined finds the commands by their apply methods. A
// command without a row in the table could be proposed but never decoded.
func TestEveryCommandIsDefined(t *testing.T) {
	var defined []string
	for _, d := range definitions {
		defined = append(defined, d.goType.Name())
	}
	if len(byKind) != len(definitions) || len(byType) != len(definitions) {
		t.Errorf("%d definitions have %d kinds and %d types", len(definitions), len(byKind), len(byType))
	}
	written := commandTypes(t)
	for _, name := range written {
		if !slices.Contains(defined, name) {
			t.Errorf("command %s is not in the table of definitions", name)
		}
	}
	if len(written) != len(defined) {
		t.Errorf("%d types have an apply method, %d are defined", len(written), len(defined))
	}
}

// commandTypes returns the types in this package that have a method
// apply(*change).
func commandTypes(t *testing.T) (names []string) {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range files {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok || f.Name.Name != "apply" || f.Recv == nil || len(f.Type.Params.List) != 1 {
				continue
			}
			recv := f.Recv.List[0].Type
			if p, ok := recv.(*ast.StarExpr); ok {
				recv = p.X
			}
			names = append(names, recv.(*ast.Ident).Name)
		}
	}
	return names
}

// Every command must appear in a recorded log, or it could change unnoticed.
func TestTheOldLogsHaveEveryCommand(t *testing.T) {
	paths, err := filepath.Glob("testdata/v*.log")
	if err != nil {
		t.Fatal(err)
	}
	var log []byte
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, data...)
	}
	for _, d := range definitions {
		if !bytes.Contains(log, []byte(`"k":"`+d.kind+`"`)) {
			t.Errorf("no log has %s", d.kind)
		}
	}
}
