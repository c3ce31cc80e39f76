package build

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	buildtypes "github.com/docker/docker/api/types/build"
)

func TestOmittedFilesAreNotInTheContext(t *testing.T) {
	dir, omitted := t.TempDir(), []string{"pool.token", "keys/a[1]*.key", "!a b+(c).key"}
	for _, name := range append([]string{".dockerignore", "Dockerfile", "keys/a1.key", "keys/pool.token"}, omitted...) {
		file := filepath.Join(dir, name)
		// As a .dockerignore, the text includes the directory again.
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte("keys\n!keys\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	source, err := Options{Context: dir, Dockerfile: "Dockerfile", Omit: omitted}.source(&buildtypes.ImageBuildOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var got []string
	for files := tar.NewReader(source); ; {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		got = append(got, h.Name)
	}
	if want := []string{".dockerignore", "Dockerfile", "keys/", "keys/a1.key", "keys/pool.token"}; !slices.Equal(got, want) {
		t.Errorf("the context has %q, want %q", got, want)
	}
}
