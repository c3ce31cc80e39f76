package main

import (
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A test is a top-level test function, fuzz target or example with output.
type test struct {
	pkg, name string
	// tier is the tier that the first statement declares, or TierUnit.
	tier testenv.Tier
	// onRequest is set if the function calls testenv.OnRequest.
	onRequest bool
}

func (t test) String() string { return t.pkg + "." + t.name }

// A catalog lists the tests of the module, ordered by directory and file.
type catalog []test

// readCatalog finds the tests in the source, whatever their build tags.
func readCatalog(module fs.FS) (c catalog, err error) {
	err = eachGoFile(module, func(name string, file *ast.File) {
		if !strings.HasSuffix(name, "_test.go") {
			return
		}
		for _, decl := range file.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok && isTest(f) {
				c = append(c, test{pkg: path.Dir(name), name: f.Name.Name, tier: declaredTier(f), onRequest: callsOnRequest(f)})
			}
		}
		for _, example := range doc.Examples(file) {
			if example.Output != "" || example.EmptyOutput {
				c = append(c, test{pkg: path.Dir(name), name: "Example" + example.Name, tier: testenv.TierUnit})
			}
		}
	})
	return c, err
}

// eachGoFile parses the files that the pattern ./... covers.
func eachGoFile(module fs.FS, visit func(name string, file *ast.File)) error {
	return fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name() == "testdata" || strings.ContainsAny(d.Name()[:1], "._")):
			return fs.SkipDir
		case d.IsDir() || path.Ext(name) != ".go":
			return nil
		}
		source, err := fs.ReadFile(module, name)
		if err != nil {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, parser.SkipObjectResolution|parser.ParseComments)
		if err == nil {
			visit(name, file)
		}
		return err
	})
}

func isTest(f *ast.FuncDecl) bool {
	name := f.Name.Name
	return f.Recv == nil && name != "TestMain" && (strings.HasPrefix(name, "Test") || strings.HasPrefix(name, "Fuzz"))
}

func declaredTier(f *ast.FuncDecl) testenv.Tier {
	if len(f.Body.List) > 0 {
		if first, ok := f.Body.List[0].(*ast.ExprStmt); ok {
			switch callee(first.X) {
			case "testenv.MainJob":
				return testenv.TierTest
			case "testenv.CI":
				return testenv.TierCI
			case "testenv.Release":
				return testenv.TierRelease
			case "testenv.Full":
				return testenv.TierFull
			}
		}
	}
	return testenv.TierUnit
}

func callsOnRequest(f *ast.FuncDecl) bool {
	for n := range ast.Preorder(f) {
		if callee(n) == "testenv.OnRequest" {
			return true
		}
	}
	return false
}

// callee returns "x.F" if n is a call of that form, and "" otherwise.
func callee(n ast.Node) string {
	if call, ok := n.(*ast.CallExpr); ok {
		if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
			if x, ok := selector.X.(*ast.Ident); ok {
				return x.Name + "." + selector.Sel.Name
			}
		}
	}
	return ""
}

// where returns the tests that meet every condition.
func (c catalog) where(conditions ...func(test) bool) catalog {
	return slices.DeleteFunc(slices.Clone(c), func(t test) bool {
		return slices.ContainsFunc(conditions, func(holds func(test) bool) bool { return !holds(t) })
	})
}

// byPackage splits the catalog into one catalog for each package.
func (c catalog) byPackage() (groups []catalog) {
	index := map[string]int{}
	for _, t := range c {
		if _, ok := index[t.pkg]; !ok {
			index[t.pkg], groups = len(groups), append(groups, nil)
		}
		groups[index[t.pkg]] = append(groups[index[t.pkg]], t)
	}
	return groups
}

func (c catalog) names() (names []string) {
	for _, t := range c {
		names = append(names, t.name)
	}
	return names
}
