package composebuild

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/host/docker/build"
)

func TestBasesReplaceOnlyReferencesToImages(t *testing.T) {
	bases := Bases{}
	bases.Add("NEW", []string{"base", "shop:1"})
	// An empty result means that the Dockerfile is used as it is.
	for _, test := range []struct{ text, want string }{
		{"from --platform=x \\\n docker.io/library/base:latest as a\r\n", "from --platform=x \\\n NEW as a\r\n"},
		{"FROM base AS base\nFROM base\nCOPY --from=base a b", "FROM NEW AS base\nFROM base\nCOPY --from=base a b"},
		{"ARG B=\"base\"\nARG V=2\nFROM $B\nFROM shop:${V}", "ARG B=\"base\"\nARG V=2\nFROM NEW\nFROM NEW"},
		{"FROM ${B:-base}\nRUN --mount=from=shop:1,target=/a x --from=base", "FROM NEW\nRUN --mount=from=NEW,target=/a x --from=base"},
		{"FROM shop:2\n# FROM base\nRUN sql \\\n FROM base\nRUN <<E\nfrom base import x\nE", ""},
	} {
		o := build.Options{Context: t.TempDir(), Dockerfile: "Dockerfile", Args: map[string]string{"V": "1"}}
		if err := os.WriteFile(filepath.Join(o.Context, "dockerfile"), []byte(test.text), 0o644); err != nil {
			t.Fatal(err)
		}
		if err := bases.Apply(&o); err != nil || o.Inline != test.want {
			t.Errorf("%q: got %q, %v; want %q", test.text, o.Inline, err, test.want)
		}
	}
}
