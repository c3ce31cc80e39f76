package api

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// aliased returns the set of types that this package has an alias for, such as "state.Event".
func aliased(t *testing.T) map[string]bool {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]bool{}
	for _, file := range files {
		tree, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(tree) {
			if spec, ok := node.(*ast.TypeSpec); ok && spec.Assign.IsValid() && spec.Name.IsExported() {
				if name, ok := spec.Type.(*ast.SelectorExpr); ok {
					all[fmt.Sprintf("%s.%s", name.X, name.Sel)] = true
				}
			}
		}
	}
	return all
}

// partsOf returns the types that a caller can reach from a type in one step.
func partsOf(t reflect.Type) (parts []reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Chan:
		return []reflect.Type{t.Elem()}
	case reflect.Map:
		return []reflect.Type{t.Key(), t.Elem()}
	case reflect.Func:
		return slices.AppendSeq(slices.Collect(t.Ins()), t.Outs())
	case reflect.Struct:
		for f := range t.Fields() {
			if f.IsExported() || f.Anonymous {
				parts = append(parts, f.Type)
			}
		}
	}
	return parts
}

func TestProgramsCanNameEveryTypeOfTheClient(t *testing.T) {
	var open []reflect.Type
	for _, f := range []any{
		AllPulls, DecidedAt, GetAlerts, GetAudit, Operate, RehearseMigrations, Replay,
		RunJob, Series, SignInCodeFrom, SilenceAlerts, Talk, TestNotifications,
	} {
		open = append(open, reflect.TypeOf(f))
	}
	for _, client := range []any{&Client{}, &Access{}, &Admissions{}, &Caches{}, &CustomerDomains{}, &Data{}} {
		for m := range reflect.TypeOf(client).Methods() {
			open = append(open, m.Type)
		}
	}
	hasAlias, seen := aliased(t), map[reflect.Type]bool{}
	for ; len(open) > 0; open = open[1:] {
		next := open[0]
		if seen[next] {
			continue
		}
		seen[next] = true
		if strings.Contains(next.PkgPath(), "/internal/") && !hasAlias[next.String()] {
			t.Errorf("%s is internal; give it an alias in aliases.go", next)
		}
		open = append(open, partsOf(next)...)
	}
	if !seen[reflect.TypeFor[EventKind]()] {
		t.Error("the search did not reach the fields of the responses")
	}
}
