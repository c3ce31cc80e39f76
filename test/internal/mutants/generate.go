package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strings"
)

// A removal is a generated mutant. It removes a guard, or one operand of && or ||.
type removal struct {
	// number selects the mutant at run time.
	number int
	// key has the function and the removed text. Unlike line, it is not changed by edits elsewhere.
	key  string
	line int
}

var (
	// errorCheck matches the conditions that only pass on an error or a cancellation.
	errorCheck = regexp.MustCompile(`^(err|ctx\.Err\(\)) [!=]= nil$`)
	// sideEffect matches the calls in the subjects' conditions that must not be repeated. If a call is
	// missing here, its tests fail in the first pass, or mutants survive that they would catch.
	sideEffect = regexp.MustCompile(`\.(do|elapsed|reclaimInstance|heldFor|listedSince|awaitsListing|vanished|` +
		`report|replicate|changePrimary|followHome|fail|spendSpare|removeScratches)\(`)
	// reasonName matches the variables and fields that hold the reason for a wait or a rejection.
	reasonName = regexp.MustCompile(`^(why|reason|err)$|\.(Error|Hold|problem)$`)
)

// A generator derives the mutants of one file.
type generator struct {
	text      []byte
	positions *token.File
	function  string
	// next is the number of the next mutant, and uses counts the occurrences of each key.
	next int
	uses map[string]int
	// covered is the set of expressions that are part of a condition with a switch.
	covered  map[ast.Expr]bool
	edits    []edit
	removals []removal
}

// generate returns a file's text with each mutant behind its switch, and the mutants, numbered from first.
// If functions are named, only they are mutated.
func generate(name string, text []byte, first int, functions ...string) ([]byte, []removal, error) {
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, name, text, parser.SkipObjectResolution)
	if err != nil {
		return nil, nil, err
	}
	g := generator{text: text, positions: set.File(file.Pos()), next: first, uses: map[string]int{}, covered: map[ast.Expr]bool{}}
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok && (len(functions) == 0 || slices.Contains(functions, qualifiedName(f))) {
			g.function = qualifiedName(f)
			for n := range ast.Preorder(f) {
				g.visit(n)
			}
		}
	}
	for _, function := range functions {
		if !slices.ContainsFunc(g.removals, func(r removal) bool { return strings.HasPrefix(r.key, function+": ") }) {
			return nil, nil, fmt.Errorf("%s has no guards in %s", name, function)
		}
	}
	if len(g.removals) == 0 {
		return nil, nil, fmt.Errorf("%s has no guards", name)
	}
	g.insert(file.Name.End(), fmt.Sprintf("; import %q", module+"/"+switchPackage))
	slices.SortStableFunc(g.edits, func(a, b edit) int { return cmp.Compare(a.start, b.start) })
	mutated := slices.Clone(text)
	for _, e := range slices.Backward(g.edits) {
		mutated = slices.Insert(mutated, e.start, []byte(e.text)...)
	}
	return mutated, g.removals, nil
}

func (g *generator) visit(n ast.Node) {
	switch n := n.(type) {
	case *ast.IfStmt:
		g.condition(n.Cond, g.stops(n.Body.List))
	case *ast.SwitchStmt:
		if n.Tag != nil {
			return
		}
		for _, s := range n.Body.List {
			clause := s.(*ast.CaseClause)
			for _, e := range clause.List {
				// Every case guards the cases after it.
				g.condition(e, true)
			}
		}
	case *ast.BinaryExpr:
		g.condition(n, false)
	}
}

// stops reports whether a block leaves its function or loop early, or records a reason.
func (g *generator) stops(block []ast.Stmt) bool {
	return slices.ContainsFunc(block, func(s ast.Stmt) bool {
		switch s := s.(type) {
		case *ast.ReturnStmt, *ast.BranchStmt:
			return true
		case *ast.AssignStmt:
			return s.Tok == token.ASSIGN && reasonName.MatchString(g.source(s.Lhs[0]))
		}
		return false
	})
}

// condition adds a mutant for each term of e. If e is a guard, another mutant makes it false.
func (g *generator) condition(e ast.Expr, guard bool) {
	if g.covered[e] {
		return
	}
	first, opening := g.next, len(g.edits)
	g.insert(e.Pos(), "")
	// Each operand of || is a guard in itself, so removing all of them would add nothing.
	if guard && len(operands(e, token.LOR)) == 1 {
		g.remove(e, token.LOR)
	} else {
		g.removeTerms(e)
	}
	if g.next > first {
		pure := !sideEffect.MatchString(g.source(e))
		g.edits[opening].text = fmt.Sprintf("mutantswitch.Guard(%d, %d, %t, func(mutant int) bool { return ", first, g.next-1, pure)
		g.insert(e.End(), " })")
	}
}

// removeTerms adds a mutant for each operand of && and || in e.
func (g *generator) removeTerms(e ast.Expr) {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		g.removeTerms(e.X)
	case *ast.BinaryExpr:
		if e.Op != token.LAND && e.Op != token.LOR {
			return
		}
		// A chain such as a && b && c nests to the left.
		for link, ok := e, true; ok && link.Op == e.Op; link, ok = link.X.(*ast.BinaryExpr) {
			g.covered[link] = true
		}
		for _, term := range operands(e, e.Op) {
			g.remove(term, e.Op)
		}
	}
}

// remove adds a mutant that replaces an operand with the neutral value of its operator.
func (g *generator) remove(e ast.Expr, operator token.Token) {
	source := g.source(ast.Unparen(e))
	if errorCheck.MatchString(source) {
		return
	}
	key := g.function + ": " + source
	g.uses[key]++
	if n := g.uses[key]; n > 1 {
		key = fmt.Sprintf("%s (%d)", key, n)
	}
	g.removals = append(g.removals, removal{number: g.next, key: key, line: g.positions.Line(e.Pos())})
	if operator == token.LAND {
		g.insert(e.Pos(), fmt.Sprintf("(mutant == %d || ", g.next))
	} else {
		g.insert(e.Pos(), fmt.Sprintf("(mutant != %d && ", g.next))
	}
	g.next++
	g.removeTerms(e)
	g.insert(e.End(), ")")
}

// operands splits a chain of one operator.
func operands(e ast.Expr, operator token.Token) []ast.Expr {
	if chain, ok := e.(*ast.BinaryExpr); ok && chain.Op == operator {
		return append(operands(chain.X, operator), chain.Y)
	}
	return []ast.Expr{e}
}

func (g *generator) insert(at token.Pos, text string) {
	offset := g.positions.Offset(at)
	g.edits = append(g.edits, edit{offset, offset, text})
}

// source returns the text of an expression on one line.
func (g *generator) source(e ast.Expr) string {
	text := g.text[g.positions.Offset(e.Pos()):g.positions.Offset(e.End())]
	return strings.Join(strings.Fields(string(text)), " ")
}
