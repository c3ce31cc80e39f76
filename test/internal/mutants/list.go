package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// A mutant replaces one boolean expression of the product. mutants.yaml describes the fields.
type mutant struct {
	Name, Harm string
	File, Func string
	Find, With string
	Survives   string
	Needs      string
}

func readList(path string) (all []mutant, err error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&all); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	names := map[string]bool{}
	for _, m := range all {
		if m.Name == "" || m.Harm == "" || names[m.Name] {
			return nil, fmt.Errorf("%s: mutant %q needs a unique name and a harm", path, m.Name)
		}
		names[m.Name] = true
	}
	for _, m := range all {
		if m.Needs != "" && !names[m.Needs] {
			return nil, fmt.Errorf("%s: mutant %q needs the unknown mutant %q", path, m.Name, m.Needs)
		}
	}
	return all, nil
}

// An edit replaces a range of bytes in a file.
type edit struct {
	start, end int
	text       string
}

// mutate returns the files under root that have mutants, with each mutant behind its switch. It
// omits the mutants that do not apply, and maps their names to the reason.
func mutate(root string, all []mutant) (files map[string][]byte, stale map[string]error) {
	files, stale = map[string][]byte{}, map[string]error{}
	edits := map[string][]edit{}
	for n, m := range all {
		text, err := os.ReadFile(filepath.Join(root, m.File))
		if err != nil {
			stale[m.Name] = err
			continue
		}
		site, header, err := m.locate(text)
		if err == nil && slices.ContainsFunc(edits[m.File], func(e edit) bool { return e.start < site.end && site.start < e.end }) {
			err = errors.New("it overlaps another mutant")
		}
		if err != nil {
			stale[m.Name] = fmt.Errorf("%s in %s: %w", m.Func, m.File, err)
			continue
		}
		if files[m.File] == nil {
			// The import shares the line of the package clause, so that line numbers stay.
			files[m.File], edits[m.File] = text, []edit{{header, header, fmt.Sprintf("; import %q", module+"/"+switchPackage)}}
		}
		site.text = fmt.Sprintf("mutantswitch.Bool(%d, func() bool { return %s }, func() bool { return %s })", n, site.text, m.With)
		edits[m.File] = append(edits[m.File], site)
	}
	for name, inFile := range edits {
		slices.SortFunc(inFile, func(a, b edit) int { return cmp.Compare(b.start, a.start) })
		for _, e := range inFile {
			files[name] = slices.Replace(files[name], e.start, e.end, []byte(e.text)...)
		}
	}
	return files, stale
}

// locate returns the mutant's expression in the text of its file, and the end of the package clause.
func (m mutant) locate(text []byte) (site edit, header int, err error) {
	if _, err := parser.ParseExpr(m.With); err != nil {
		return site, 0, fmt.Errorf("invalid replacement: %w", err)
	}
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, m.File, text, parser.SkipObjectResolution)
	if err != nil {
		return site, 0, err
	}
	offset := set.File(file.Pos()).Offset
	// gofmt spaces and wraps an expression according to its surroundings.
	compact := func(s string) string { return strings.Join(strings.Fields(s), "") }
	var found []edit
	var visit func(ast.Node) bool
	visit = func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.AssignStmt:
			for _, value := range n.Rhs {
				ast.Inspect(value, visit)
			}
			return false
		case ast.Expr:
			start, end := offset(n.Pos()), offset(n.End())
			if source := string(text[start:end]); compact(source) == compact(m.Find) {
				found = append(found, edit{start, end, source})
			}
		}
		return true
	}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && qualifiedName(f) == m.Func {
			ast.Inspect(f.Body, visit)
		}
	}
	if len(found) != 1 {
		return site, 0, fmt.Errorf("%q occurs %d times instead of once", m.Find, len(found))
	}
	return found[0], offset(file.Name.End()), nil
}

// qualifiedName returns "Type.method" for a method, and the name of any other function.
func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return f.Name.Name
	}
	for n := range ast.Preorder(f.Recv.List[0].Type) {
		if receiver, ok := n.(*ast.Ident); ok {
			return receiver.Name + "." + f.Name.Name
		}
	}
	return ""
}
