package main

import (
	"go/parser"
	"go/token"
	"slices"
	"testing"
)

func TestEveryMutantApplies(t *testing.T) {
	all, err := readList("mutants.yaml")
	if err != nil || len(all) < 40 {
		t.Fatalf("got %d mutants, want at least 40: %v", len(all), err)
	}
	files, stale := mutate("../../..", all)
	for name, err := range stale {
		t.Errorf("move %s in mutants.yaml to the condition that now prevents its harm: %v", name, err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
}

func TestLocate(t *testing.T) {
	const source = "package p\nfunc (t *T) f() bool {\n ok := a > 1 &&\n b\n return ok || b\n}\nfunc f() bool { return c }"
	for find, want := range map[string]string{"a>1 && b": "a > 1 &&\n b", "ok": "ok", "b": "", "c": ""} {
		site, _, err := mutant{Func: "T.f", Find: find, With: "true"}.locate([]byte(source))
		if got := source[site.start:site.end]; got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q and %v, want %q", find, got, err, want)
		}
	}
}

func TestScore(t *testing.T) {
	nine, excused := slices.Repeat([]result{{caught: "seed 1"}}, 9), result{Survives: "a reason"}
	for name, c := range map[string]struct {
		survivors []result
		passes    bool
	}{
		"nine in ten":      {[]result{excused}, true},
		"nine in eleven":   {[]result{excused, excused}, false},
		"no stated reason": {[]result{{}}, false},
	} {
		if caught, err := score(slices.Concat(nine, c.survivors)); caught != 9 || (err == nil) != c.passes {
			t.Errorf("%s: got %d and %v", name, caught, err)
		}
	}
}
