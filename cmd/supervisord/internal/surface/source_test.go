package surface_test

import (
	"encoding/json"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/openapi"
)

const root = "../../../.."

// inspect calls visit for the syntax nodes of the non-test code in and below dir.
func inspect(t *testing.T, dir string, visit func(pkg string, n ast.Node) bool) {
	t.Helper()
	err := fs.WalkDir(os.DirFS(*source), dir, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && name != "." && (d.Name() == "testdata" || d.Name()[0] == '.' || strings.HasSuffix(name, "test")):
			return fs.SkipDir
		case d.IsDir() || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(*source, name), nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, func(n ast.Node) bool { return visit(path.Dir(name), n) })
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// literal returns the value of a string literal, and "" for any other node.
func literal(n ast.Node) string {
	if l, ok := n.(*ast.BasicLit); ok && l != nil && l.Kind == token.STRING {
		if s, err := strconv.Unquote(l.Value); err == nil {
			return s
		}
	}
	return ""
}

// constants returns the values of the string constants of a type.
func constants(t *testing.T, dir, typeName string) (entries []string) {
	inspect(t, dir, func(_ string, n ast.Node) bool {
		if spec, ok := n.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
			if name, ok := spec.Type.(*ast.Ident); ok && name.Name == typeName && literal(spec.Values[0]) != "" {
				entries = append(entries, literal(spec.Values[0]))
			}
		}
		return true
	})
	return entries
}

var (
	routePattern = regexp.MustCompile(`^(GET|HEAD|POST|PUT|PATCH|DELETE) /\S*$`)
	wildcard     = regexp.MustCompile(`\{\w+`)
)

// routes returns the API's patterns without the names of their wildcards, which
// clients do not see.
func routes(t *testing.T) (entries []string) {
	inspect(t, "internal/server", func(_ string, n ast.Node) bool {
		if s := literal(n); routePattern.MatchString(s) {
			entries = append(entries, wildcard.ReplaceAllString(s, "{"))
		}
		return true
	})
	return entries
}

// isServed reports whether the API or --json prints types of a package.
func isServed(pkg string) bool {
	served := []string{"api", "autoscale", "backup", "capacity", "diff", "exchange", "plan", "problems", "rehearsal", "series", "state"}
	return slices.Contains(served, path.Base(pkg))
}

// eachJSONField visits the JSON names in the exported types of the served packages. Other types may be renamed,
// so the fields of those in the CLI and the server are listed under "cli" or "api" without a type.
func eachJSONField(t *testing.T, visit func(pkg, name string, field *ast.Field)) {
	add := func(pkg, owner string, n ast.Node) {
		ast.Inspect(n, func(n ast.Node) bool {
			if field, ok := n.(*ast.Field); ok {
				name, _, _ := strings.Cut(reflect.StructTag(literal(field.Tag)).Get("json"), ",")
				if name != "" && name != "-" {
					visit(pkg, owner+" "+name, field)
				}
			}
			return true
		})
	}
	inspect(t, ".", func(pkg string, n ast.Node) bool {
		switch n := n.(type) {
		case *ast.TypeSpec:
			if n.Name.IsExported() && isServed(pkg) {
				add(pkg, path.Base(pkg)+"."+n.Name.Name, n)
				return false
			}
		case *ast.StructType:
			if strings.HasPrefix(pkg, "cmd/") {
				add(pkg, "cli", n)
			} else if pkg == "supervisor/api" || pkg == "internal/server" {
				add(pkg, "api", n)
			}
		}
		return true
	})
}

var (
	documentedMetric = regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\w+) \\| ([^|]*)\\|")
	servedMetric     = regexp.MustCompile(`(?m)^# TYPE supervisord_(\w+) `)
)

// metrics returns the type and labels of each metric in the generated reference, and
// the page of each metric that the example cluster has.
func metrics(t *testing.T) (entries []string) {
	reference, err := os.ReadFile(path.Join(root, "docs/reference/metrics.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range documentedMetric.FindAllStringSubmatch(string(reference), -1) {
		entries = append(entries, m[1]+" is a "+m[2])
		for label := range strings.FieldsSeq(strings.ReplaceAll(m[3], ",", " ")) {
			entries = append(entries, m[1]+" has label "+label)
		}
	}
	for _, page := range []string{"/metrics", "/metrics/cluster"} {
		for _, m := range servedMetric.FindAllStringSubmatch(string(get(t, page)), -1) {
			entries = append(entries, m[1]+" is on "+page)
		}
	}
	return entries
}

// get returns the response of the example cluster.
func get(t *testing.T, page string) []byte {
	t.Helper()
	backend := apitest.Example()
	backend.Certify()
	h, err := server.Handler(backend.API(), server.Options{Log: slog.New(slog.DiscardHandler), Now: backend.Now, Trusted: true})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(http.MethodGet, page, nil))
	return w.Body.Bytes()
}

// schemaNames returns the names in the OpenAPI document, which generated clients give to their types.
func schemaNames(t *testing.T) []string {
	var document openapi.Document
	if err := json.Unmarshal(get(t, "/v1/openapi.json"), &document); err != nil {
		t.Fatal(err)
	}
	return slices.Collect(maps.Keys(document.Components.Schemas))
}

func composeKeys(*testing.T) (entries []string) {
	for _, k := range compose.Keys() {
		if !k.Refused {
			entries = append(entries, k.Path)
		}
	}
	return entries
}
