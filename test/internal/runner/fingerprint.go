package main

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

// The kinds of files. Any other file is a part of the product or of the rigs, on which every stage depends.
const (
	// outputs are no part of the source.
	outputs = `\.git|bin|dist|\.ci/ui/api\.d\.ts|.*/testdata/rapid`
	// pages count for the stages whose tests name them.
	pages = `[^/]*\.md|(docs|examples)/.*\.md|docs/(images|man)/.*`
	// embeddedPage is a part of the product.
	embeddedPage = "docs/runbooks.md"
	// versionsPage has the table from which package releases takes the earlier versions.
	versionsPage = "docs/reference/compatibility.md"
	// versionFile declares the version number, which no pass depends on.
	versionFile = "cmd/supervisord/internal/cli/version.go"
	// tooling runs the tests, and does not decide what they check.
	tooling = `(\.github|test/internal/(runner|mutants))/.*`
)

// caseVariables lists the environment variables that change which cases the tests run.
const caseVariables = "SIM_SEED SIM_RUNS RAPID_SEED RAPID_CHECKS RUN MUTANTS FUZZ_SECONDS TEST_POSTGRES_IMAGE TEST_DATABASES_IMAGE"

// A source is the content of a checkout.
type source struct {
	// sums holds the checksum of each file.
	sums map[string][sha256.Size]byte
	// testFiles holds the texts of the _test.go files in each directory.
	testFiles  map[string][]string
	hasHistory bool
}

func readSource(module fs.FS) (*source, error) {
	src := &source{sums: map[string][sha256.Size]byte{}, testFiles: map[string][]string{}}
	isOutput := matcher(outputs)
	err := fs.WalkDir(module, ".", func(name string, d fs.DirEntry, err error) error {
		if name == ".git" {
			src.hasHistory = true
		}
		switch {
		case err != nil:
			return err
		case isOutput(name) && d.IsDir():
			return fs.SkipDir
		case isOutput(name) || !d.Type().IsRegular():
			return nil
		}
		data, err := fs.ReadFile(module, name)
		if name == versionFile {
			data = regexp.MustCompile(`(?m)^const versionNumber = .*`).ReplaceAll(data, nil)
		}
		src.sums[name] = sha256.Sum256(data)
		if dir := path.Dir(name); strings.HasSuffix(name, "_test.go") {
			src.testFiles[dir] = append(src.testFiles[dir], string(data))
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}
	return src, nil
}

// matcher returns a function that reports whether a regular expression matches all of a text.
func matcher(pattern string) func(string) bool {
	return regexp.MustCompile("^(" + pattern + ")$").MatchString
}

// fingerprint identifies what a stage's result depends on: the stage's settings, the version of Go, the
// product, the rigs, and the test code and pages that the stage's tests use.
func (src *source) fingerprint(s stage) string {
	sum := sha256.New()
	fmt.Fprintln(sum, runtime.Version(), s.tier, s.setup, s.tests, s.flags, s.env, s.race, s.replay, s.seed)
	for name := range strings.FieldsSeq(caseVariables) {
		fmt.Fprintln(sum, name, os.Getenv(name))
	}
	// Without the history, the tests of earlier versions are skipped.
	fmt.Fprintln(sum, src.hasHistory)
	var code strings.Builder
	for _, tests := range s.tests.byPackage() {
		code.WriteString(usedCode(src.testFiles[tests[0].pkg], tests.names()))
	}
	fmt.Fprintln(sum, code.String())

	isRead, isPage, isTooling := matcher(s.reads), matcher(pages), matcher(tooling)
	counts := func(name string) bool {
		switch {
		case isRead(name) || name == embeddedPage:
			return true
		case name == versionsPage && strings.Contains(code.String(), "releases."):
			return true
		case isPage(name):
			return strings.Contains(code.String(), path.Base(name))
		}
		return !isTooling(name) && !strings.HasSuffix(name, "_test.go")
	}
	for _, name := range slices.Sorted(maps.Keys(src.sums)) {
		if counts(name) {
			fmt.Fprintf(sum, "%s %x\n", name, src.sums[name])
		}
	}
	return fmt.Sprintf("%.12x", sum.Sum(nil))
}
