package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const twoTests = `package p

const page = "../docs/guide.md"

func TestMain(m *testing.M) { println("main") }
func TestA(t *testing.T)    { rig{}.read(page); shared() }
func TestB(t *testing.T)    { println("b"); releases.Latest(t); shared() }
func shared()               { println("both") }
func (rig) read(string)     { println("helper") }
func (rig) ServeHTTP()      { println("handler") }
`

func twoStages() (fstest.MapFS, []stage) {
	return fstest.MapFS{"p/p_test.go": {Data: []byte(twoTests)}}, []stage{
		{name: "a", tests: catalog{{pkg: "p", name: "TestA"}}},
		{name: "b", tests: catalog{{pkg: "p", name: "TestB"}}, reads: `data/.*`},
	}
}

func mustOpen(t *testing.T, module fstest.MapFS, cache string) ledger {
	t.Helper()
	l, err := openLedger(module, cache)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func mustRecord(t *testing.T, l ledger, passed bool, stages ...stage) {
	t.Helper()
	for _, s := range stages {
		if err := l.record(s, passed); err != nil {
			t.Fatal(err)
		}
	}
}

func TestPassLastsWhileTheProductAndItsTestsAreUnchanged(t *testing.T) {
	edit := func(word string) string { return strings.Replace(twoTests, `"`+word+`"`, `"edited"`, 1) }
	for _, tc := range []struct{ file, text, left string }{
		{file: "README.md"},
		{file: "bin/supervisord"},
		{file: "other/other_test.go"},
		{file: "test/internal/runner/tiers.go"},
		{file: "p/new_test.go", text: "package p\nfunc TestC(t *testing.T) {}"},
		{file: "docs/guide.md", left: "a"},
		{file: "data/data_test.go", left: "b"},
		{file: versionsPage, left: "b"},
		{file: "p/p_test.go", text: edit("helper"), left: "a"},
		{file: "p/p_test.go", text: edit("b"), left: "b"},
		{file: "p/p_test.go", text: edit("both"), left: "ab"},
		{file: "p/p_test.go", text: edit("main"), left: "ab"},
		{file: "p/p_test.go", text: edit("handler"), left: "ab"},
		{file: "p/broken_test.go", text: "func", left: "ab"},
		{file: "p/testdata/input", left: "ab"},
		{file: "other/product.go", left: "ab"},
		{file: ".git/HEAD", left: "ab"},
		{file: "go.mod", left: "ab"},
		{file: embeddedPage, left: "ab"},
	} {
		module, stages := twoStages()
		cache := t.TempDir()
		mustRecord(t, mustOpen(t, module, cache), true, stages...)
		module[tc.file] = &fstest.MapFile{Data: []byte(tc.text)}
		var left string
		for _, s := range mustOpen(t, module, cache).left(stages) {
			left += s.name
		}
		if left != tc.left {
			t.Errorf("after a change of %s, the stages %q are left, want %q\n%s", tc.file, left, tc.left, tc.text)
		}
	}
}

func TestPassOutlastsTheVersionNumber(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, versionFile))
	if err != nil {
		t.Fatal(err)
	}
	module, stages := twoStages()
	cache := t.TempDir()
	module[versionFile] = &fstest.MapFile{Data: text}
	mustRecord(t, mustOpen(t, module, cache), true, stages...)
	for before, left := range map[string]int{`versionNumber = "`: 0, `json:"`: len(stages)} {
		edited := strings.Replace(string(text), before, before+"9", 1)
		module[versionFile] = &fstest.MapFile{Data: []byte(edited)}
		if got := len(mustOpen(t, module, cache).left(stages)); got != left || edited == string(text) {
			t.Errorf("after an edit at %s, %d stages are left, want %d", before, got, left)
		}
	}
}

func TestPassBelongsToWhatRan(t *testing.T) {
	module, stages := twoStages()
	cache := t.TempDir()
	l := mustOpen(t, module, cache)
	s := stages[0]
	mustRecord(t, l, true, s)
	otherSeed := s
	otherSeed.flags = []string{"-seed=2"}
	if !l.hasPassed(s) || l.hasPassed(otherSeed) {
		t.Error("a pass must count for the flags with which the stage ran, and for no others")
	}
	t.Setenv("SIM_SEED", "another")
	if l.hasPassed(s) {
		t.Error("a pass counts for another SIM_SEED")
	}
	mustRecord(t, l, true, s)
	mustRecord(t, l, false, s)
	if l.hasPassed(s) {
		t.Error("a pass outlasts a later failure")
	}
	module["product.go"] = &fstest.MapFile{}
	if err := l.record(s, true); !errors.Is(err, errSourceChanged) {
		t.Errorf("got %v, want %v", err, errSourceChanged)
	}
	if l.hasPassed(s) || mustOpen(t, module, cache).hasPassed(s) {
		t.Error("a pass counts although the product changed during the run")
	}
}
