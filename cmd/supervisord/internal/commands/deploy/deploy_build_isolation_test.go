package deploy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestOtherBuildsLeaveProductionsTagAndCacheAlone(t *testing.T) {
	var kit enginetest.Kit
	t.Cleanup(func() {
		if err := kit.Close(); err != nil {
			t.Error(err)
		}
	})
	e := kit.New(t)
	for name, other := range map[string]buildOptions{
		"rehearsal": {Rehearsal: true}, "latest": {Options: compose.Options{Side: compose.Side{Name: "test-side"}}},
	} {
		repository := enginetest.Name("build")
		build := func(o buildOptions, from, to string) (string, error) {
			recipe := fmt.Sprintf("FROM %s\nRUN --mount=type=cache,target=/%s [%q, %q, %q, %q]", e.Image, repository, "/server", "copy", from, to)
			o.File = filepath.Join(t.TempDir(), "compose.yml")
			o.Tell = func(string, string) {}
			text := fmt.Sprintf("services: {web: {image: %s, build: {network: none, dockerfile_inline: %q}}}", repository, recipe)
			if err := os.WriteFile(o.File, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
			images, err := buildAll(t.Context(), o)
			if err == nil {
				t.Cleanup(func() {
					for _, image := range []string{images["web"], repository} {
						if err := e.RemoveImage(context.WithoutCancel(t.Context()), image); err != nil {
							t.Error(err)
						}
					}
				})
			}
			return images["web"], err
		}
		cached := "/" + repository + "/file"
		if image, err := build(other, "/etc/hosts", cached); err != nil || !strings.Contains(image, ":"+name+"-") {
			t.Fatalf("got %s, %v; want the tag %s", image, err, name)
		}
		if has, err := e.Has(t.Context(), repository); has || err != nil {
			t.Errorf("%s: the build has set production's tag: %v", name, err)
		}
		if _, err := build(other, cached, "/file"); err != nil {
			t.Errorf("%s: the next build lacks its own cache: %v", name, err)
		}
		if _, err := build(buildOptions{}, cached, "/file"); err == nil {
			t.Errorf("%s: production's build has read the other build's cache", name)
		}
	}
}

func TestIsolatedBuildStartsFromItsSiblingsBuild(t *testing.T) {
	var kit enginetest.Kit
	t.Cleanup(func() {
		if err := kit.Close(); err != nil {
			t.Error(err)
		}
	})
	e := kit.New(t)
	for _, o := range []buildOptions{{Rehearsal: true}, {Side: compose.Side{Name: "test-side"}}} {
		base := "127.0.0.1:1/" + enginetest.Name("base")
		o.File = filepath.Join(t.TempDir(), "compose.yml")
		o.Tell = func(string, string) {}
		text := fmt.Sprintf(`services:
  base: {image: %[1]s, build: {dockerfile_inline: "FROM %[2]s\nCOPY compose.yml /new"}}
  web: {image: %[1]s-web, build: {dockerfile_inline: "FROM %[1]s\nCOPY --from=%[1]s /new /copy"}}`, base, e.Image)
		if err := os.WriteFile(o.File, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		images, err := buildAll(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		for _, image := range images {
			if err := e.RemoveImage(t.Context(), image); err != nil {
				t.Error(err)
			}
		}
	}
}
