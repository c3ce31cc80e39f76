package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// This file tests the module's structure: which package owns each heavy dependency, and what pure
// packages must not do. layers_test.go has the order of imports.
// Change a rule here, in a commit that explains why.

const module = "github.com/supervisord/supervisord"

// ownedBy maps each restricted dependency to the only package trees that may
// import it. The longest match applies.
func ownedBy() map[string][]string {
	return map[string][]string{
		"github.com/docker/docker":            {"internal/host/docker"},
		"github.com/cpuguy83/dockercfg":       {"internal/host/docker"},
		"github.com/docker/go-connections":    {"internal/host/docker"},
		"github.com/shirou/gopsutil":          {"internal/observe/sample"},
		"github.com/compose-spec":             {"internal/project/compose", "internal/project/draft", "internal/decide/filekeys"},
		"github.com/google/renameio":          {"internal/base/durable", "test/internal/clocktest"},
		"github.com/fsnotify":                 {"internal/project/watch"},
		"go.yaml.in/yaml":                     {"internal/project/compose", "internal/project/draft", "test/internal/mutants", "internal/decide/filekeys"},
		"github.com/prometheus/client_golang": {"internal/server"},
		"github.com/prometheus/client_model":  {"internal/observe/appmetric"},
		"github.com/prometheus/common":        {"internal/observe/appmetric"},
		"github.com/hashicorp/raft":           {"raftstore"},
		"github.com/hashicorp/raft-wal":       {"raftstore"},
		"github.com/caddyserver/certmagic":    {"internal/ingress/certs"},
		"github.com/mholt/acmez":              {"internal/ingress/certs"},
		"github.com/libdns":                   {"internal/ingress/dnszone"},
		"github.com/hetznercloud":             {"internal/cluster/pool/hetzner"},
		"go.uber.org/zap":                     {"internal/ingress/certs"},
		"github.com/netresearch/go-cron":      {"backup"},
		"filippo.io/age":                      {"backup"},
		"github.com/klauspost/compress":       {"backup"},
		"github.com/fxamacker/cbor":           {"internal/cluster/peer"},
		"github.com/aws":                      {"backup/sink", "internal/ingress/dnszone"},
		"github.com/spf13/cobra":              {"cmd/supervisord", "internal/helper/subcommands", "supervisor"},
	}
}

// pure returns the packages that must do no I/O, in addition to all packages in internal/decide.
func pure() []string {
	return []string{
		"autoscale", "lbconfig", "lbconfig/accesslog", "internal/state", "internal/state/wording", "internal/data/failover",
		"internal/base/hostaddr", "internal/base/suggest", "cmd/supervisord/internal/kubernetes",
	}
}

// pureFiles returns the files that must do no I/O although their packages may.
func pureFiles() []string {
	return []string{
		"backup/schedule.go", "backup/retention.go", "internal/data/locks/decide.go", "internal/base/text/quote.go",
		"internal/observe/health/symptoms.go", "internal/observe/health/certs.go",
	}
}

// The maximum sizes of a file, in words; see the function words. A line has about four. Tests have tables.
const (
	maxWords     = 2000
	maxTestWords = 3200
)

// source is one file of the module.
type source struct {
	// pkg is the directory, and file the file name.
	pkg, file string
	tree      *ast.File
	set       *token.FileSet
}

func parse(pkg, file string, text []byte) (source, error) {
	set := token.NewFileSet()
	tree, err := parser.ParseFile(set, path.Join(pkg, file), text, parser.SkipObjectResolution)
	return source{pkg, file, tree, set}, err
}

// test reports whether the file is used only by tests.
func (s source) test() bool { return strings.HasSuffix(s.file, "_test.go") || forTests(s.pkg) }

// forTests reports whether pkg is a test helper package, such as agenttest or
// rafttest, or is nested in one.
func forTests(pkg string) bool {
	return under(pkg, "internal/testkit") ||
		slices.ContainsFunc(strings.Split(pkg, "/"), func(e string) bool { return strings.HasSuffix(e, "test") })
}

// program reports whether the file is part of a command, where root contexts
// may be created.
func (s source) program() bool {
	return under(s.pkg, "cmd") || under(s.pkg, "internal/demo") || s.tree.Name.Name == "main"
}

func under(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

func (s source) imports() []string {
	var paths []string
	for _, i := range s.tree.Imports {
		if p, err := strconv.Unquote(i.Path.Value); err == nil {
			paths = append(paths, p)
		}
	}
	return paths
}

func (s source) at(n ast.Node, format string, args ...any) string {
	return s.set.Position(n.Pos()).String() + ": " + fmt.Sprintf(format, args...)
}

func (s source) whole(format string, args ...any) string {
	return path.Join(s.pkg, s.file) + ": " + fmt.Sprintf(format, args...)
}

// uses returns the places where the file uses any of the given names from a
// standard library package, under any import name.
func (s source) uses(pkg string, names ...string) []string {
	called := ""
	for _, i := range s.tree.Imports {
		if i.Path.Value != strconv.Quote(pkg) {
			continue
		}
		called = path.Base(pkg)
		if i.Name != nil {
			called = i.Name.Name
		}
		if called == "." {
			return []string{s.at(i, "imports %q with a dot, which hides what is used of it", pkg)}
		}
	}
	var found []string
	ast.Inspect(s.tree, func(n ast.Node) bool {
		if selector, ok := n.(*ast.SelectorExpr); ok && called != "" {
			if x, ok := selector.X.(*ast.Ident); ok && x.Name == called && slices.Contains(names, selector.Sel.Name) {
				found = append(found, s.at(n, "uses %s.%s", pkg, selector.Sel.Name))
			}
		}
		return true
	})
	return found
}

// rules returns the per-file rules by name.
func rules() map[string]func(source) []string {
	return map[string]func(source) []string{
		"imports":      importRule,
		"dependencies": dependencyRule,
		"purity":       purityRule,
		"no init":      initRule,
		"no sleep":     sleepRule,
		"contexts":     contextRule,
		"length":       lengthRule,
		"parentheses":  parenthesesRule,
	}
}

func dependencyRule(s source) []string {
	if strings.HasSuffix(s.file, "_test.go") {
		return nil
	}
	var found []string
	for _, p := range s.imports() {
		if under(p, "k8s.io") || under(p, "sigs.k8s.io") {
			found = append(found, s.whole("only tests may import %s, which would bloat the binary", p))
		}
		match := ""
		for dependency := range ownedBy() {
			if under(p, dependency) && len(dependency) > len(match) {
				match = dependency
			}
		}
		if owners, ok := ownedBy()[match]; ok && !slices.ContainsFunc(owners, func(owner string) bool { return under(s.pkg, owner) }) {
			found = append(found, s.whole("only %s may import %s", strings.Join(owners, " and "), p))
		}
	}
	return found
}

func purityRule(s source) []string {
	isPure := under(s.pkg, "internal/decide") || slices.Contains(pure(), s.pkg) || slices.Contains(pureFiles(), path.Join(s.pkg, s.file))
	if s.test() || !isPure {
		return nil
	}
	var found []string
	for _, p := range s.imports() {
		if impure(p) {
			found = append(found, s.whole("a pure package may not import %q", p))
		}
	}
	found = append(found, s.uses("time", "Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep")...)
	found = append(found, s.uses(module+"/internal/base/ctxtime", "Sleep", "WithStall")...)
	ast.Inspect(s.tree, func(n ast.Node) bool {
		switch n.(type) {
		case *ast.GoStmt:
			found = append(found, s.at(n, "a pure package starts no goroutine"))
		case *ast.SelectStmt, *ast.SendStmt:
			found = append(found, s.at(n, "a pure package has no channels"))
		}
		return true
	})
	return found
}

// impure reports whether a standard library package does I/O or introduces
// randomness.
func impure(p string) bool {
	if p == "net/netip" || p == "net/url" {
		return false
	}
	for _, dir := range []string{"os", "net", "math/rand", "crypto/rand", "syscall", "log", "io/ioutil", "runtime", "sync", "unsafe"} {
		if under(p, dir) {
			return true
		}
	}
	return false
}

func initRule(s source) []string {
	var found []string
	for _, d := range s.tree.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
			found = append(found, s.at(f, "init runs without being called"))
		}
	}
	return found
}

func sleepRule(s source) []string {
	if s.test() || s.program() {
		return nil
	}
	return s.uses("time", "Sleep")
}

func contextRule(s source) []string {
	if s.test() || s.program() {
		return nil
	}
	return s.uses("context", "Background", "TODO")
}

func lengthRule(s source) []string {
	limit := maxWords
	if s.test() {
		limit = maxTestWords
	}
	if n := words(s.tree); n > limit {
		return []string{s.whole("%d words, want at most %d", n, limit)}
	}
	return nil
}

func parenthesesRule(s source) (problems []string) {
	isAnd := func(e ast.Expr) bool {
		operand, ok := e.(*ast.BinaryExpr)
		return ok && operand.Op == token.LAND
	}
	for n := range ast.Preorder(s.tree) {
		if e, ok := n.(*ast.BinaryExpr); ok && (isAnd(e.X) || isAnd(e.Y)) && e.Op == token.LOR {
			problems = append(problems, s.at(e, "mixes && and || without parentheses"))
		}
	}
	return problems
}

// sources returns all Go files of the module.
func sources(t *testing.T) []source {
	t.Helper()
	root := filepath.Join("..", "..")
	var all []source
	err := filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && file != root && (name == "testdata" || strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_")) {
			return fs.SkipDir
		}
		if d.IsDir() || filepath.Ext(name) != ".go" {
			return nil
		}
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		pkg, err := filepath.Rel(root, filepath.Dir(file))
		if err != nil {
			return err
		}
		s, err := parse(filepath.ToSlash(pkg), name, text)
		all = append(all, s)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestArchitecture(t *testing.T) {
	all := sources(t)
	for _, name := range slices.Sorted(maps.Keys(rules())) {
		t.Run(name, func(t *testing.T) {
			for _, s := range all {
				for _, problem := range rules()[name](s) {
					t.Error(problem)
				}
			}
		})
	}
	t.Run("every row is used", func(t *testing.T) {
		for _, row := range unused(all, ownedBy()) {
			t.Error(row)
		}
	})
}

// Each rule must fail on a violation, and only then.
func TestArchitectureRulesCanFail(t *testing.T) {
	const own = `"` + module + `/`
	for _, c := range []struct {
		name, rule, pkg, file, text string
		// want is a substring of the single expected problem, or empty if none
		// is expected.
		want string
	}{
		{
			"an import from above", "imports", "internal/state", "a.go",
			`import ` + own + `internal/decide/plan"`, "internal/state is below internal/decide",
		},
		{"an import from below", "imports", "internal/decide/plan", "a.go", `import ` + own + `internal/state/wording"`, ""},
		{"an import within a layer", "imports", "internal/decide/problems", "a.go", `import ` + own + `internal/decide/plan"`, ""},
		{"the client imports the server", "imports", "supervisor/api", "a.go", `import ` + own + `internal/server"`, "is below"},
		{"a library imports another", "imports", "backup", "a.go", `import ` + own + `autoscale"`, "libraries are independent"},
		{"a test imports from above", "imports", "internal/state", "a_test.go", `import ` + own + `internal/decide/plan"`, ""},
		{"code imports a test package", "imports", "supervisor", "a.go", `import ` + own + `raftstore/rafttest"`, "is for tests only"},
		{"a package outside the layers", "imports", "internal/utils", "a.go", ``, "is in no layer"},

		{
			"a stranger imports Docker's client", "dependencies", "internal/host/agent", "a.go",
			`import "github.com/docker/docker/client"`, "only internal/host/docker may import",
		},
		{"its owner", "dependencies", "internal/host/docker", "a.go", `import "github.com/docker/docker/client"`, ""},
		{"its owner's tests", "dependencies", "internal/host/docker/enginetest", "a.go", `import "github.com/docker/docker/client"`, ""},
		{
			"another package for tests", "dependencies", "internal/host/agent/agenttest", "a.go",
			`import "github.com/docker/docker/client"`, "only internal/host/docker may import",
		},
		{"a name that begins alike", "dependencies", "internal/project/compose", "a.go", `import "github.com/docker/go-units"`, ""},
		{"raft elsewhere", "dependencies", "supervisor", "a.go", `import "github.com/hashicorp/raft"`, "only raftstore may import"},
		{
			"gopsutil elsewhere", "dependencies", "supervisor", "a.go",
			`import "github.com/shirou/gopsutil/v3/cpu"`, "only internal/observe/sample may import",
		},
		{
			"certmagic elsewhere", "dependencies", "supervisor", "a.go",
			`import "github.com/caddyserver/certmagic"`, "only internal/ingress/certs may import",
		},
		{"YAML elsewhere", "dependencies", "cmd/supervisord", "a.go", `import "go.yaml.in/yaml/v4"`, "only internal/project/compose and "},
		{
			"Prometheus elsewhere", "dependencies", "supervisor", "a.go",
			`import "github.com/prometheus/client_golang/prometheus"`, "only internal/server may import",
		},

		{"a clock", "purity", "autoscale", "a.go", `import "time"; var x = time.Now()`, "uses time.Now"},
		{"a clock as a value", "purity", "autoscale", "a.go", `import "time"; var x = time.Now`, "uses time.Now"},
		{"a clock by another name", "purity", "autoscale", "a.go", `import t "time"; var x = t.Since(t.Time{})`, "uses time.Since"},
		{"a clock by a dot", "purity", "autoscale", "a.go", `import . "time"; var x = Now()`, "with a dot"},
		{"durations are fine", "purity", "autoscale", "a.go", `import "time"; const x = time.Second`, ""},
		{"a clock where it may be", "purity", "internal/host/agent", "a.go", `import "time"; var x = time.Now()`, ""},
		{"a clock in a test", "purity", "autoscale", "a_test.go", `import "time"; var x = time.Now()`, ""},
		{"a timer", "purity", "internal/decide/plan", "a.go", `import "time"; var x = time.NewTimer(1)`, "uses time.NewTimer"},
		{"a wait", "purity", "internal/state", "a.go", `import ` + own + `internal/base/ctxtime"; var x = ctxtime.Sleep`, "ctxtime.Sleep"},
		{"a backoff is a formula", "purity", "internal/state", "a.go", `import ` + own + `internal/base/ctxtime"; var x = ctxtime.Backoff`, ""},
		{"a file", "purity", "internal/state", "a.go", `import "os"`, `may not import "os"`},
		{"a process", "purity", "lbconfig", "a.go", `import "os/exec"`, `may not import "os/exec"`},
		{"a connection", "purity", "lbconfig", "a.go", `import "net/http"`, `may not import "net/http"`},
		{"an address is a value", "purity", "lbconfig", "a.go", `import "net/netip"`, ""},
		{"dice", "purity", "internal/decide/plan", "a.go", `import "math/rand/v2"`, `may not import "math/rand/v2"`},
		{"good dice", "purity", "internal/state", "a.go", `import "crypto/rand"`, `may not import "crypto/rand"`},
		{"a goroutine", "purity", "autoscale", "a.go", `func f() { go f() }`, "starts no goroutine"},
		{"a channel", "purity", "autoscale", "a.go", `func f(c chan int) { c <- 1 }`, "has no channels"},
		{"nginx's process may have all", "purity", "lbconfig/nginx", "a.go", `import "os/exec"; func f() { go f() }`, ""},

		{"init", "no init", "supervisor", "a.go", `func init() {}`, "init runs without being called"},
		{"init in a test", "no init", "supervisor", "a_test.go", `func init() {}`, "init runs without being called"},
		{"a method of that name", "no init", "supervisor", "a.go", `type t struct{}; func (t) init() {}`, ""},

		{"a sleep", "no sleep", "supervisor", "a.go", `import "time"; func f() { time.Sleep(1) }`, "uses time.Sleep"},
		{"a sleep in a test", "no sleep", "supervisor", "a_test.go", `import "time"; func f() { time.Sleep(1) }`, ""},
		{"a context from nowhere", "contexts", "supervisor", "a.go", `import "context"; var x = context.Background()`, "uses context.Background"},
		{"a context to be done", "contexts", "internal/host/docker", "a.go", `import "context"; var x = context.TODO()`, "uses context.TODO"},
		{"a context in a command", "contexts", "cmd/supervisord", "a.go", `import "context"; var x = context.Background()`, ""},

		{"a long file", "length", "supervisor", "a.go", strings.Repeat("var _ int;", maxWords/2), "2001 words, want at most 2000"},
		{"a long test", "length", "supervisor", "a_test.go", strings.Repeat("var _ int;", maxTestWords/2), "3201 words, want at most 3200"},
		{"a file as long as may be", "length", "supervisor", "a.go", strings.Repeat("var _ int\n\n", maxWords/2-1), ""},

		{"a bare mix", "parentheses", "supervisor", "a.go", "var x = a || b && c", "without parentheses"},
		{"a clear mix", "parentheses", "supervisor", "a.go", "var x = a || (b && c)", ""},
	} {
		t.Run(c.rule+": "+c.name, func(t *testing.T) {
			s, err := parse(c.pkg, c.file, []byte("package x\n"+c.text+"\n"))
			if err != nil {
				t.Fatal(err)
			}
			problems := rules()[c.rule](s)
			if (c.want == "" && len(problems) > 0) || (c.want != "" && (len(problems) != 1 || !strings.Contains(problems[0], c.want))) {
				t.Errorf("problems %q, want one about %q", problems, c.want)
			}
		})
	}
}
