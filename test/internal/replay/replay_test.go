package replay

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlagsReportsAGoThatDoesNotFit(t *testing.T) {
	for name, c := range map[string]struct {
		anchors     int
		root        string
		buildStatus int
		want        string
	}{
		"fits":                 {anchors: 1, root: "root"},
		"missing anchor":       {anchors: 0, root: "root", want: "0 times"},
		"ambiguous anchor":     {anchors: 2, root: "root", want: "2 times"},
		"downloaded toolchain": {anchors: 1, root: "mod/toolchain", want: "module cache"},
		"compile error":        {anchors: 1, root: "root", buildStatus: 1, want: "compile the standard library"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			env := fmt.Sprintf(`{"GOROOT": "%s/%s", "GOMODCACHE": "%[1]s/mod", "GOVERSION": "go9"}`, dir, c.root)
			files := map[string]string{"go": fmt.Sprintf("#!/bin/sh\n[ $1 = env ] || exit %d\necho '%s'\n", c.buildStatus, env)}
			for _, p := range patches() {
				files[filepath.Join(c.root, "src", p.file)] += strings.Repeat(p.anchor, c.anchors) + "\n"
			}
			for name, text := range files {
				path := filepath.Join(dir, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			t.Setenv("GO", filepath.Join(dir, "go"))

			flags, err := Flags(t.Context(), filepath.Join(dir, "overlay"))
			if c.want == "" {
				if err != nil || len(flags) != 1 {
					t.Errorf("got %q and %v, want one flag", flags, err)
				}
			} else if err == nil || !strings.Contains(err.Error(), "does not fit go9") || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error about %q", err, c.want)
			}
		})
	}
}
