package main

import (
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// stiltedPhrases maps phrases that make text hard to read to their replacements.
func stiltedPhrases() map[string]string {
	return map[string]string{
		`says whether`:                                "reports whether",
		`at the (most|least)([.,;:)"]|$)`:             "at most, at least",
		`in force`:                                    "active",
		`(is|are) told`:                               "is notified, receives",
		`(nil|empty|zero|absent) where`:               "nil if",
		`somebody|nobody (has|can|knows|looks|waits)`: "the actor's name",
		`anew`:            "again",
		`for good`:        "permanently",
		`by itself`:       "automatically, alone",
		`goes on`:         "continues",
		`head room`:       "headroom",
		`control groups?`: "cgroup",
		`on its way`:      "in progress",
	}
}

// prose returns the text of a file that people read: all of a Markdown file, and the
// comments of a Go file. Outside tests, it includes strings of several words.
func prose(name string, text []byte) string {
	if strings.HasSuffix(name, ".md") {
		return string(text)
	}
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile(name, -1, len(text)), text, nil, scanner.ScanComments)
	var b strings.Builder
	for {
		switch _, tok, literal := s.Scan(); {
		case tok == token.EOF:
			return b.String()
		case tok == token.COMMENT:
			b.WriteString(strings.TrimPrefix(literal, "//"))
		case tok == token.STRING && strings.Contains(literal, " ") && !strings.HasSuffix(name, "_test.go"):
			b.WriteString(literal)
		}
	}
}

// stilted returns each stilted phrase in a file with its context and replacement.
func stilted(patterns map[*regexp.Regexp]string, name string, text []byte) (found []string) {
	words := strings.ToLower(strings.Join(strings.Fields(prose(name, text)), " "))
	for pattern, instead := range patterns {
		for _, at := range pattern.FindAllStringIndex(words, -1) {
			const context = 30
			found = append(found, "..."+words[max(0, at[0]-context):min(len(words), at[1]+context)]+"...; use "+instead)
		}
	}
	return found
}

func TestStyleRejectsStiltedPhrases(t *testing.T) {
	patterns := map[*regexp.Regexp]string{}
	for phrase, instead := range stiltedPhrases() {
		patterns[regexp.MustCompile(`\b(`+phrase+`)(\W|$)`)] = instead
	}
	if found := stilted(patterns, "a.go", []byte("package a\n// A says\n// whether.\nconst A = \"not in force\"")); len(found) != 2 {
		t.Errorf("found %q in the sample, want two phrases", found)
	}
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Name() == "testdata" || (d.Name() == ".git" && d.IsDir()) {
			return filepath.SkipDir
		}
		if ext := filepath.Ext(path); ext != ".go" && ext != ".md" {
			return nil
		}
		text, err := os.ReadFile(path)
		for _, phrase := range stilted(patterns, path, text) {
			t.Errorf("%s: %s", strings.TrimPrefix(path, "../../"), phrase)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
