package reference

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/docs"
	"github.com/supervisord/supervisord/internal/server/ui"
)

func TestRunbooksIndexIsComplete(t *testing.T) {
	index, _, _ := strings.Cut(docs.Runbooks, "\n## ")
	for _, name := range ui.RunbookNames() {
		if !strings.Contains(index, "](#"+name+")") {
			t.Errorf("the index of docs/runbooks.md has no link to %s", name)
		}
	}
}

// The commands in the runbooks must exist and support the flags used.
func TestRunbooksNameCommandsThatExist(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(root, "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	about := map[string]string{}
	for _, section := range strings.Split(read("reference/commands.md"), "\n## ")[1:] {
		name, text, _ := strings.Cut(section, "\n")
		about[name] = text
	}
	called := regexp.MustCompile("(?m)[`^](supervisord [^`\n]+)|^(supervisord [^`\n]+)").FindAllStringSubmatch(read("runbooks.md"), -1)
	if len(called) < 50 {
		t.Fatalf("found %d calls", len(called))
	}
	for _, found := range called {
		call := found[1] + found[2]
		words := strings.Fields(call)
		name := strings.Join(words[:2], " ")
		if len(words) > 2 && about[name+" "+words[2]] != "" {
			name += " " + words[2]
		}
		if about[name] == "" {
			t.Errorf("%q: there is no such command", call)
		}
		for _, word := range words[2:] {
			if strings.HasPrefix(word, "--") && !strings.Contains(about[name], " "+word+" ") {
				t.Errorf("%q: the command has no %s", call, word)
			}
		}
	}
}
