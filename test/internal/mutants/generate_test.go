package main

import (
	"go/parser"
	"go/token"
	"slices"
	"strings"
	"testing"
)

func TestGenerate(t *testing.T) {
	for body, want := range map[string][]string{
		"if a { return }":                       {"a"},
		"if a { count++ }":                      nil,
		"if a { why = b }":                      {"a"},
		"if err != nil { return err }":          nil,
		"if err != nil || a { return err }":     {"a"},
		"if a && b { continue }":                {"a && b", "a", "b"},
		"return a || b || !(c && d)":            {"a", "b", "!(c && d)", "c", "d"},
		"switch { case a, b: case a: }":         {"a", "b", "a (2)"},
		"switch a { case b: return }":           nil,
		"each(func() bool { return a && (b) })": {"a", "b"},
	} {
		_, removals, err := generate("p.go", []byte("package p; func f() { "+body+" }"), 1)
		var got []string
		for _, r := range removals {
			got = append(got, strings.TrimPrefix(r.key, "f: "))
		}
		if !slices.Equal(got, want) || (err != nil) != (want == nil) {
			t.Errorf("%s: got %q and %v, want %q", body, got, err, want)
		}
	}
}

func TestRemovedTermIsNeutral(t *testing.T) {
	for condition, want := range map[string]string{
		"a && b":      "Guard(5, 6, true, func(mutant int) bool { return (mutant == 5 || a) && (mutant == 6 || b) })",
		"a || r.do()": "Guard(5, 6, false, func(mutant int) bool { return (mutant != 5 && a) || (mutant != 6 && r.do()) })",
	} {
		text, _, err := generate("p.go", []byte("package p; func f() bool { return "+condition+" }"), 5)
		if err != nil || !strings.Contains(string(text), want) {
			t.Errorf("got %s and %v, want %s", text, err, want)
		}
	}
}

func TestSubjectsAndListedSurvivorsExist(t *testing.T) {
	files, all, err := generateAll("../../..")
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if _, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution); err != nil {
			t.Error(err)
		}
	}
	listed, err := readSurvivors("survivors.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := listed.check(all, nil); err != nil {
		t.Error(err)
	}
}

func TestSurvivorNeedsAReason(t *testing.T) {
	all := []guard{{key: "f: a", subject: "reuse", file: "p.go"}}
	for name, c := range map[string]struct {
		reasons map[string]string
		passes  bool
		score   string
	}{
		"unlisted": {nil, false, "0 harmless, 1 untested"},
		"harmless": {map[string]string{"f: a": "A shortcut."}, true, "1 harmless, 0 untested"},
		"untested": {map[string]string{"f: a": untested}, true, "0 harmless, 1 untested"},
		"stale":    {map[string]string{"f: a": "A shortcut.", "f: b": "A shortcut."}, false, "caught 0 of 1"},
	} {
		listed := survivors{"p.go": c.reasons}
		if err := listed.check(all, all); (err == nil) != c.passes || !strings.Contains(listed.scores(all), c.score) {
			t.Errorf("%s: got %v and %q", name, err, listed.scores(all))
		}
	}
}

func TestOnlyNamedFunctionsAreMutated(t *testing.T) {
	source := []byte("package p; func f() { if a { return } }; func g() { if b { return } }")
	if _, removals, err := generate("p.go", source, 1, "g"); err != nil || len(removals) != 1 || removals[0].key != "g: b" {
		t.Errorf("got %v and %v, want only the guard of g", removals, err)
	}
	if _, _, err := generate("p.go", source, 1, "g", "renamed"); err == nil {
		t.Error("a missing function was accepted")
	}
}
