package reference

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var (
	// mention matches the binary's name, but not as part of a path or as the name of a unit or rule group.
	mention = regexp.MustCompile(`(?:^|[\s"'(\x60])(systemctl [a-z -]+ |-u |name: )?supervisord\s+`)
	// mentionEnd matches the punctuation or the word at which a sentence resumes after a command.
	mentionEnd = regexp.MustCompile(`["\x60,;()|&#\n]|[.:](\s|"|$)|\s(and|for|if|lists|on|or|shows|there|to)\s`)
	// prose lists the words that follow the product's name in a sentence.
	prose = strings.Fields(`and binary checkout does health-checks image is key needs neither never object on
		reports response runs shows starts then to was writes`)
	commandStart = regexp.MustCompile(`^(--)?[a-z][a-z-]*$`)
)

// mentions returns the arguments of each command in a message.
func mentions(text string) (all [][]string) {
	for _, at := range mention.FindAllStringSubmatchIndex(text, -1) {
		args := strings.Fields(mentionEnd.Split(text[at[1]:], 2)[0])
		isName := at[2] >= 0
		// The demo's title and the name of its CA are not commands.
		isTitle := len(args) > 1 && args[0] == "demo" && !commandStart.MatchString(args[1])
		if !isName && !isTitle && len(args) > 0 && commandStart.MatchString(args[0]) && !slices.Contains(prose, args[0]) {
			all = append(all, args)
		}
	}
	return all
}

// textOf returns the text of a string literal or a concatenation. Other operands become %s.
func textOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(n.Value); err == nil {
			return text
		}
	case *ast.BinaryExpr:
		if n.Op == token.ADD {
			return textOf(n.X) + textOf(n.Y)
		}
	}
	return "%s"
}

// productMessages maps the position of each string that names the product to its text.
func productMessages(t *testing.T) map[string]string {
	all, positions := map[string]string{}, token.NewFileSet()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (strings.Contains(d.Name(), "test") || d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(path, "_test.go"), filepath.Ext(path) != ".go" && d.Name() != "rules.yml":
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil || filepath.Ext(path) != ".go" {
			all[path] = string(source)
			return err
		}
		file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if text := textOf(n); strings.Contains(text, "supervisord") {
				// A concatenation precedes its first operand, which has the same position.
				if at := positions.Position(n.Pos()).String(); all[at] == "" {
					all[at] = text
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// TestMessagesNameCommandsThatExist checks the commands and flags in hints, errors and help texts.
func TestMessagesNameCommandsThatExist(t *testing.T) {
	checked := 0
	for at, text := range productMessages(t) {
		for _, args := range mentions(text) {
			checked++
			if err := checkMention(args); err != nil {
				t.Errorf("%s: supervisord %s: %v", at, strings.Join(args, " "), err)
			}
		}
	}
	if checked < 200 {
		t.Errorf("found %d commands, want at least 200", checked)
	}
	for _, wrong := range []string{"run supervisord doctor there", `see "supervisord backup lst"`, "supervisord logs %s --al"} {
		if found := mentions(wrong); len(found) != 1 || checkMention(found[0]) == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}
