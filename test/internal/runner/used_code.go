package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

// implicit stands for the names of the declarations that can take effect although no test mentions them.
const implicit = "init"

// A declaration is a top-level declaration in a test file.
type declaration struct {
	node ast.Decl
	// text starts with the file's build constraint and imports.
	text string
}

// usedCode returns the declarations in a package's test files that the named tests can reach. It
// follows names regardless of their scope, so it can return too much.
func usedCode(files, tests []string) string {
	declared := map[string][]declaration{}
	var used []string
	for _, text := range files {
		file, err := parser.ParseFile(token.NewFileSet(), "", text, parser.SkipObjectResolution)
		if err != nil {
			// The whole file counts, and the compiler reports the error.
			used = append(used, text)
			continue
		}
		var header strings.Builder
		header.WriteString(text[:file.Name.End()-file.FileStart])
		for _, node := range file.Decls {
			own := text[node.Pos()-file.FileStart : node.End()-file.FileStart]
			if group, ok := node.(*ast.GenDecl); ok && group.Tok == token.IMPORT {
				header.WriteString(own)
			}
			for _, name := range declaredNames(node) {
				declared[name] = append(declared[name], declaration{node, header.String() + own})
			}
		}
	}
	for pending := append([]string{implicit, "TestMain"}, tests...); len(pending) > 0; pending = pending[1:] {
		for _, d := range declared[pending[0]] {
			used = append(used, d.text)
			for n := range ast.Preorder(d.node) {
				if ident, ok := n.(*ast.Ident); ok {
					pending = append(pending, ident.Name)
				}
			}
		}
		delete(declared, pending[0])
	}
	slices.Sort(used)
	return strings.Join(used, "\n")
}

// declaredNames returns the names through which other code reaches a declaration.
func declaredNames(node ast.Decl) (names []string) {
	if f, ok := node.(*ast.FuncDecl); ok {
		// Another package can call an exported method through an interface.
		if f.Recv != nil && f.Name.IsExported() {
			return []string{implicit}
		}
		return []string{f.Name.Name}
	}
	for _, spec := range node.(*ast.GenDecl).Specs {
		switch spec := spec.(type) {
		case *ast.TypeSpec:
			names = append(names, spec.Name.Name)
		case *ast.ValueSpec:
			for _, name := range spec.Names {
				names = append(names, name.Name)
			}
		}
	}
	return names
}
