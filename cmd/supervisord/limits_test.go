package main

import (
	"fmt"
	"go/ast"
	"maps"
	"slices"
	"strings"
	"testing"
)

// limits returns the maximum size of each kind of declaration. Tests are exempt.
func limits() map[string]int {
	return map[string]int{
		"interface": 5,   // methods
		"function":  400, // words
		"branching": 300, // words of a function with more than flatBranches branches
	}
}

// words counts the names and literals in a node. Line breaks, comments and parentheses are free,
// so packing code does not help it to fit a limit.
func words(node ast.Node) (n int) {
	for inner := range ast.Preorder(node) {
		switch inner.(type) {
		case *ast.Ident, *ast.BasicLit:
			n++
		}
	}
	return n
}

// flatBranches is the number of conditions and loops up to which a function reads as a list.
const flatBranches = 10

func branches(f *ast.FuncDecl) (n int) {
	for node := range ast.Preorder(f) {
		switch node.(type) {
		case *ast.IfStmt, *ast.ForStmt, *ast.RangeStmt, *ast.SwitchStmt, *ast.TypeSwitchStmt, *ast.SelectStmt:
			n++
		}
	}
	return n
}

// sizes returns all measured sizes, keyed by "kind name".
func sizes(all []source) map[string]int {
	sizes := map[string]int{}
	for _, s := range all {
		if s.test() {
			continue
		}
		for _, d := range s.tree.Decls {
			switch d := d.(type) {
			case *ast.FuncDecl:
				name := s.pkg + "." + d.Name.Name
				if d.Recv != nil {
					receiver := s.pkg + "." + receiverOf(d.Recv.List[0].Type)
					name = receiver + "." + d.Name.Name
				}
				kind := "function "
				if branches(d) > flatBranches {
					kind = "branching function "
				}
				sizes[kind+name] = words(d)
			case *ast.GenDecl:
				for _, spec := range d.Specs {
					if t, ok := spec.(*ast.TypeSpec); ok {
						if i, ok := t.Type.(*ast.InterfaceType); ok {
							sizes["interface "+s.pkg+"."+t.Name.Name] = i.Methods.NumFields()
						}
					}
				}
			}
		}
	}
	return sizes
}

// receiverOf returns the name of a method's receiver type.
func receiverOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return receiverOf(e.X)
	case *ast.IndexExpr:
		return receiverOf(e.X)
	case *ast.IndexListExpr:
		return receiverOf(e.X)
	case *ast.Ident:
		return e.Name
	}
	return "?"
}

// oversized reports the declarations that exceed their limit.
func oversized(sizes map[string]int) []string {
	var problems []string
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		kind, _, _ := strings.Cut(name, " ")
		if size, limit := sizes[name], limits()[kind]; size > limit {
			problems = append(problems, fmt.Sprintf("%s: %d, want at most %d", name, size, limit))
		}
	}
	return problems
}

func TestArchLimits(t *testing.T) {
	for _, p := range oversized(sizes(sources(t))) {
		t.Error(p)
	}
}

func TestArchLimitsCanFail(t *testing.T) {
	long := "func (t *T) long() {\n" + strings.Repeat("f();", 400) + "}\n" +
		"func flat() {\n" + strings.Repeat("// A comment.\nf()\n\n", 300) + "}\n" +
		"func tangled() {\n" + strings.Repeat("if true {}\n", 300) + "}\n"
	s, err := parse("supervisor", "a.go", []byte("package x\ntype T struct{}\ntype I interface{ A(); B(); C(); D(); E(); F() }\n"+long))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{
		"branching function supervisor.tangled: 301, want at most 300",
		"function supervisor.T.long: 403, want at most 400",
		"interface supervisor.I: 6, want at most 5",
	}
	if got := oversized(sizes([]source{s})); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// unused returns the rule entries that allow an import that no package uses.
func unused(all []source, owners map[string][]string) []string {
	imported := map[string][]string{}
	for _, s := range all {
		// The rule for dependencies applies to test helpers too.
		if !strings.HasSuffix(s.file, "_test.go") {
			imported[s.pkg] = append(imported[s.pkg], s.imports()...)
		}
	}
	var rows []string
	for _, dependency := range slices.Sorted(maps.Keys(owners)) {
		for _, owner := range owners[dependency] {
			used := false
			for pkg, paths := range imported {
				used = used || (under(pkg, owner) && slices.ContainsFunc(paths, func(p string) bool { return under(p, dependency) }))
			}
			if !used {
				rows = append(rows, fmt.Sprintf("ownedBy: %s does not import %s", owner, dependency))
			}
		}
	}
	return rows
}

func TestArchUnusedRowsAreFound(t *testing.T) {
	s, err := parse("supervisor", "a.go", []byte("package x\nimport \"github.com/a/b/c\"\n"))
	if err != nil {
		t.Fatal(err)
	}
	got := unused([]source{s}, map[string][]string{"github.com/a/b": {"supervisor"}, "github.com/a": {"backup"}})
	want := []string{"ownedBy: backup does not import github.com/a"}
	if !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
