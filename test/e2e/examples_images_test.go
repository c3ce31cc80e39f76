package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/test/internal/stacks"
)

// rewriteFile replaces a file's content with the result of change. A missing file is empty.
func rewriteFile(t testing.TB, name string, change func(string) string) {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil && !os.IsNotExist(err) {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(change(string(text))), 0o644); err != nil {
		t.Fatal(err)
	}
}

// sourceEdit replaces text in a file of an example. If old is empty, it creates the file.
type sourceEdit struct{ file, old, new string }

// versionImage builds an example's image after applying edits to a copy of its sources.
func versionImage(t testing.TB, e exampleStack, edits ...sourceEdit) string {
	t.Helper()
	dir := stacks.CopyDir(t, e.dir())
	for _, edit := range edits {
		rewriteFile(t, filepath.Join(dir, edit.file), func(text string) string {
			if strings.Count(text, edit.old) != 1 {
				t.Fatalf("%s must contain %q exactly once", edit.file, edit.old)
			}
			return strings.Replace(text, edit.old, edit.new, 1)
		})
	}
	return stacks.Build(t, e.name+"-example", dir, stacks.StandIn(t, e.base))
}
