package reference

import (
	"errors"
	"fmt"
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

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/internal/base/suggest"
)

var (
	// mention matches the binary's name, but not as part of a path or as the name of a unit or rule group, or in a comparison.
	mention = regexp.MustCompile(`(?:^|[\s"'(>\x60])(systemctl [a-z -]+ |-u |name: |like\s")?supervisord\s+`)
	// mentionEnd matches the punctuation or the word at which a sentence resumes after a command.
	mentionEnd = regexp.MustCompile(`["\x60,;()|&#<>\n]|\$\{|[.:](\s|"|$)|` +
		`\s(and|before|cancels|ends|explains|first|for|if|instead|keeps|lists|migrates|on|or|releases|restores|shows|there|to)\b`)
	// prose lists the words that follow the product's name in a sentence.
	prose = strings.Fields(`and binary checkout does has health-checks image is key needs neither never object on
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
	case *ast.CompositeLit:
		if fmt.Sprint(n.Type) == "&{suggest Command}" && len(n.Elts) == 2 {
			return "supervisord " + textOf(n.Elts[1].(*ast.KeyValueExpr).Value)
		}
	case *ast.CallExpr:
		return textOfCall(n)
	}
	return "%s"
}

func textOfCall(call *ast.CallExpr) string {
	f, _ := call.Fun.(*ast.SelectorExpr)
	switch {
	case f == nil:
	case f.Sel.Name == "commandFor":
		return "supervisord " + textOf(call.Args[1])
	case f.Sel.Name == "Sprintf":
		return textOf(call.Args[0])
	case f.Sel.Name == "Sprint":
		text := ""
		for _, arg := range call.Args {
			text += textOf(arg)
		}
		return text
	}
	return "%s"
}

// hasMessages matches the names of the files other than Go code that have texts for users.
var hasMessages = regexp.MustCompile(`^rules\.yml$|^postinst$|\.(js|html|sh)$`)

var (
	commentLine  = regexp.MustCompile(`(?m)^\s*(//|#|/?\*).*`)
	shellMessage = regexp.MustCompile(`(?m)\b(echo|log|fail|printf) .*`)
	templateTag  = regexp.MustCompile(`\{\{.*?\}\}`)
)

// messagesIn returns the texts for users in such a file.
func messagesIn(path, source string) string {
	source = templateTag.ReplaceAllString(commentLine.ReplaceAllString(source, ""), "%s")
	if filepath.Ext(path) == ".sh" {
		return strings.Join(shellMessage.FindAllString(source, -1), "\n")
	}
	return source
}

// productMessages maps the position of each string that names the product or a flag to its text.
func productMessages(t *testing.T) map[string]string {
	all, positions := map[string]string{}, token.NewFileSet()
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && path != root && (strings.Contains(d.Name(), "test") || d.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(path, "_test.go"), filepath.Ext(path) != ".go" && !hasMessages.MatchString(d.Name()):
			return nil
		}
		source, err := os.ReadFile(path)
		if err != nil || filepath.Ext(path) != ".go" {
			all[path] = messagesIn(path, string(source))
			return err
		}
		file, err := parser.ParseFile(positions, path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			text := textOf(n)
			if field, ok := n.(*ast.KeyValueExpr); ok && fmt.Sprint(field.Key) == "Example" {
				// TestHelpExamplesAreValid parses those.
				return false
			}
			found := strings.Contains(text, "supervisord") || strings.Contains(text, " --")
			if found {
				all[positions.Position(n.Pos()).String()] = text
			}
			// The operands of a concatenation are incomplete texts, but a call's arguments may be messages.
			_, isCall := n.(*ast.CallExpr)
			return !found || (isCall && !strings.HasPrefix(text, "supervisord "))
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// placeholder matches a word that the program or the reader fills in.
var placeholder = regexp.MustCompile(`%[\[a-z.]|\$|…|^[A-Z][A-Z_]*$`)

// checkHint parses a suggested command with the command tree.
func checkHint(args []string) error {
	c, rest, err := tree().Find(args)
	if err != nil {
		return err
	}
	c.InitDefaultHelpFlag()
	c.InitDefaultVersionFlag()
	// LocalFlags adds the inherited flags to Flags.
	c.LocalFlags()
	err = c.Flags().ParseAll(rest, func(f *pflag.Flag, value string) error {
		if f.Changed = true; placeholder.MatchString(value) {
			return nil
		}
		return f.Value.Set(value)
	})
	path := strings.TrimPrefix(c.CommandPath(), "supervisord ")
	switch {
	case err != nil, c.Flag("help").Changed:
		return err
	case !c.HasParent() && c.Flag("version").Changed:
		return nil
	case c.HasSubCommands() && c.Flags().NArg() > 0 && placeholder.MatchString(c.Flags().Arg(0)):
		// The subcommand is filled in.
		return nil
	case slices.Equal(c.Flags().Args(), []string{"%s"}) && c.ValidateArgs(nil) == nil:
		// Flags may be filled in too.
		return nil
	case c.Flag("project").Changed && !suggest.TakesProject(path):
		return fmt.Errorf("%s has no flag --project", path)
	}
	return errors.Join(c.ValidateArgs(c.Flags().Args()), c.ValidateRequiredFlags(), c.ValidateFlagGroups())
}

// TestMessagesNameCommandsThatExist parses the commands in hints, errors and help texts.
func TestMessagesNameCommandsThatExist(t *testing.T) {
	checked := 0
	for at, text := range productMessages(t) {
		for _, args := range mentions(text) {
			checked++
			if err := checkHint(args); err != nil {
				t.Errorf("%s: supervisord %s: %v", at, strings.Join(args, " "), err)
			}
		}
	}
	if checked < 200 {
		t.Errorf("found %d commands, want at least 200", checked)
	}
	for _, wrong := range []string{
		"run supervisord doctor there", `see "supervisord backup lst"`, "supervisord logs %s --al", "run supervisord stop",
		"supervisord scale %s 1 2", "supervisord logs %s --tail many", "supervisord hosts --project %s", "supervisord up --dry-run --restore-from %s",
	} {
		if found := mentions(wrong); len(found) != 1 || checkHint(found[0]) == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}

// advisedFlag matches advice to repeat a command with a flag.
var advisedFlag = regexp.MustCompile(`\b(?:add|pass|use|with|specify|omit|remove) --([a-z][a-z-]*)`)

func TestMessagesAdviseFlagsThatExist(t *testing.T) {
	exists := map[string]bool{}
	each(tree(), func(c *cobra.Command) { c.LocalFlags().VisitAll(func(f *pflag.Flag) { exists[f.Name] = true }) })
	for at, text := range productMessages(t) {
		for _, m := range advisedFlag.FindAllStringSubmatch(text, -1) {
			if !exists[m[1]] {
				t.Errorf("%s: %q, but no command has that flag", at, m[0])
			}
		}
	}
}
