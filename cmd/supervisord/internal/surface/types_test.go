package surface_test

import (
	"flag"
	"go/ast"
	"path"
	"reflect"
	"strings"
	"testing"
)

var source = flag.String("source", root, "read Go source from this `directory`, such as the checkout of a release")

// declarations maps a package's directory and a type's name to its definition.
type declarations map[[2]string]ast.Expr

func declared(t *testing.T) declarations {
	all := declarations{}
	inspect(t, ".", func(pkg string, n ast.Node) bool {
		if spec, ok := n.(*ast.TypeSpec); ok {
			all[[2]string{pkg, spec.Name.Name}] = spec.Type
		}
		_, function := n.(*ast.FuncDecl)
		return !function
	})
	return all
}

// jsonType describes the JSON form of a Go type, so that renaming a type changes nothing.
func (d declarations) jsonType(pkg string, e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return d.jsonType(pkg, e.X)
	case *ast.IndexExpr:
		return d.jsonType(pkg, e.X)
	case *ast.IndexListExpr:
		return d.jsonType(pkg, e.X)
	case *ast.ArrayType:
		return "list of " + d.jsonType(pkg, e.Elt)
	case *ast.MapType:
		return "map of " + d.jsonType(pkg, e.Value)
	case *ast.StructType:
		return "object"
	case *ast.SelectorExpr:
		imported := e.X.(*ast.Ident).Name
		for key, definition := range d {
			if key[1] == e.Sel.Name && path.Base(key[0]) == imported {
				return d.jsonType(key[0], definition)
			}
		}
		return imported + "." + e.Sel.Name
	case *ast.Ident:
		switch definition, named := d[[2]string{pkg, e.Name}]; {
		case named:
			return d.jsonType(pkg, definition)
		case strings.HasPrefix(e.Name, "int"), strings.HasPrefix(e.Name, "uint"):
			return "integer"
		case strings.HasPrefix(e.Name, "float"):
			return "number"
		}
		return e.Name
	}
	return "any"
}

// jsonTypes returns the type of each JSON field.
func jsonTypes(t *testing.T) (entries []string) {
	d := declared(t)
	eachJSONField(t, func(pkg, name string, field *ast.Field) {
		form := d.jsonType(pkg, field.Type)
		if strings.Contains(reflect.StructTag(literal(field.Tag)).Get("json"), ",string") {
			form = "quoted " + form
		}
		entries = append(entries, name+": "+form)
	})
	return entries
}

// enumeratedValues returns the values of the exported string constants of named types, such
// as phases and the reasons of decisions.
func enumeratedValues(t *testing.T) (entries []string) {
	inspect(t, ".", func(pkg string, n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 || !spec.Names[0].IsExported() || !isServed(pkg) {
			return true
		}
		if name, ok := spec.Type.(*ast.Ident); ok && name.IsExported() && literal(spec.Values[0]) != "" {
			entries = append(entries, path.Base(pkg)+"."+name.Name+" "+literal(spec.Values[0]))
		}
		return true
	})
	return entries
}
