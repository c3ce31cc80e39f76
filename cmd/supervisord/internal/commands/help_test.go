package commands

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpOutput runs a command that must succeed and print only to standard output.
func helpOutput(t *testing.T, args string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	code := Program{Args: strings.Fields(args), Stdout: &stdout, Stderr: &stderr}.Run(t.Context())
	if code != 0 || stderr.Len() > 0 {
		t.Fatalf("supervisord %s: exit code %d: %s", args, code, &stderr)
	}
	return stdout.String()
}

// everyVisibleCommand calls f with each command that is neither hidden nor a help topic.
func everyVisibleCommand(f func(path string, c *cobra.Command)) {
	everyCommand(func(path string, c *cobra.Command) {
		if !c.Hidden && !c.IsAdditionalHelpTopicCommand() {
			f(path, c)
		}
	})
}

func TestHelpFitsOnOneScreen(t *testing.T) {
	const rows, columns = 24, 80
	text := helpOutput(t, "--help")
	if n := strings.Count(text, "\n"); n >= rows {
		t.Errorf("the help has %d lines, which leaves none of %d for the prompt:\n%s", n, rows, text)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > columns {
			t.Errorf("this line has %d columns, want at most %d: %s", len(line), columns, line)
		}
	}
	for _, args := range []string{"-h", "help"} {
		if other := helpOutput(t, args); other != text {
			t.Errorf("supervisord %s differs from --help:\n%s", args, other)
		}
	}
}

func TestHelpListsEveryCommandAndTopic(t *testing.T) {
	overview, all := helpOutput(t, "--help"), helpOutput(t, "help commands")
	var names []string
	for _, m := range regexp.MustCompile(`(?m)^[A-Z][a-z ]+: +(.+)$`).FindAllStringSubmatch(overview, -1) {
		names = append(names, strings.Split(m[1], ", ")...)
	}
	everyCommand(func(path string, c *cobra.Command) {
		summary := regexp.MustCompile(`(?m)^ +` + c.Name() + ` +` + regexp.QuoteMeta(c.Short) + `$`)
		if listed := summary.MatchString(all); listed == c.Hidden {
			t.Errorf("supervisord %s: hidden is %t, and listed in help commands is %t", path, c.Hidden, listed)
		}
		if listed := slices.Contains(names, path); c.Parent() == c.Root() && listed == c.Hidden {
			t.Errorf("supervisord %s: hidden is %t, and listed in --help is %t", path, c.Hidden, listed)
		}
		if !c.IsAdditionalHelpTopicCommand() {
			return
		}
		if !strings.Contains(overview, c.CommandPath()+" ") {
			t.Errorf("--help does not name supervisord %s", path)
		}
		if found, _, err := c.Root().Find([]string{c.Name()}); err != nil || found != c.Root() {
			t.Errorf("the topic %s hides the help of a command: %v", c.Name(), err)
		}
	})
}

func TestHelpStartsWithAnExample(t *testing.T) {
	everyVisibleCommand(func(path string, c *cobra.Command) {
		text := helpOutput(t, path+" --help")
		if !strings.HasPrefix(text, c.Short+"\n\nExamples:\n  supervisord "+path) {
			t.Errorf("supervisord %s: the help does not start with the summary and an example:\n%s", path, text)
		}
		if !strings.Contains(text, strings.TrimSpace(c.Long)) || !strings.Contains(text, "Usage:\n  supervisord "+path) {
			t.Errorf("supervisord %s: the help lacks the description or the syntax:\n%s", path, text)
		}
		if other := helpOutput(t, "help "+path); other != text {
			t.Errorf("supervisord help %s differs from --help:\n%s", path, other)
		}
	})
}

func TestHelpListsEachFlagOnceInAShortGroup(t *testing.T) {
	const most = 10
	flagLine := regexp.MustCompile(`(?m)^  (?:-\w,|   ) --([\w-]+)`)
	everyVisibleCommand(func(path string, c *cobra.Command) {
		_, usage, _ := strings.Cut(helpOutput(t, path+" --help"), "\nUsage:\n")
		listed := map[string]int{}
		for section := range strings.SplitSeq(usage, "\n\n") {
			flags := flagLine.FindAllStringSubmatch(section, -1)
			if len(flags) > most {
				t.Errorf("supervisord %s: %d flags in one list, want at most %d; use cli.GroupFlags:\n%s", path, len(flags), most, section)
			}
			for _, m := range flags {
				listed[m[1]]++
			}
		}
		// This also adds the global flags to c.Flags.
		c.InitDefaultHelpFlag()
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden && listed[f.Name] != 1 {
				t.Errorf("supervisord %s: --%s is listed %d times", path, f.Name, listed[f.Name])
			}
		})
	})
}
