package upkeep

import (
	"archive/tar"
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
)

// The fixtures of test/compat have a copy of the image of a preview that can sleep.
func TestStoredImageCopiesOpen(t *testing.T) {
	for _, fixture := range []string{"v14", "v15", "v16", "v17", "v17-previews"} {
		t.Run(fixture, func(t *testing.T) {
			store, image := releasedStore(t, fixture)
			var archive bytes.Buffer
			if err := errors.Join(store.retain([]string{image}), store.Save(t.Context(), image, &archive)); err != nil {
				t.Fatal(err)
			}
			files := archiveMembers(t, &archive)
			var manifests []struct {
				Config string
				Layers []string
			}
			if err := json.Unmarshal(files["manifest.json"], &manifests); err != nil || len(manifests) != 1 {
				t.Fatalf("manifests %v: %v", manifests, err)
			}
			var config struct {
				RootFS struct {
					Layers []string `json:"diff_ids"`
				}
			}
			if err := json.Unmarshal(files[manifests[0].Config], &config); err != nil {
				t.Fatal(err)
			}
			var layers []string
			for _, name := range manifests[0].Layers {
				layers = append(layers, fmt.Sprintf("sha256:%x", sha256.Sum256(files[name])))
			}
			if len(layers) == 0 || !slices.Equal(layers, config.RootFS.Layers) {
				t.Errorf("got the layers %v, want %v", layers, config.RootFS.Layers)
			}
		})
	}
}

// releasedStore extracts a fixture, and returns its store and the name of its image.
func releasedStore(t *testing.T, fixture string) (ImageStore, string) {
	t.Helper()
	dir := t.TempDir()
	archive := "../../../test/compat/testdata/" + fixture + ".tar.gz"
	extract := exec.CommandContext(t.Context(), "tar", "--no-same-owner", "-xzf", archive, "-C", dir, "state/images", "reported.json")
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var reported struct {
		Revisions struct {
			Releases []struct{ Images map[string]string }
		}
	}
	text, err := os.ReadFile(filepath.Join(dir, "reported.json"))
	if err = errors.Join(err, json.Unmarshal(text, &reported)); err != nil {
		t.Fatal(err)
	}
	return ImageStore{Dir: filepath.Join(dir, "state/images")}, reported.Revisions.Releases[0].Images["web"]
}

func archiveMembers(t *testing.T, from io.Reader) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	for archive := tar.NewReader(from); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err == nil {
			files[h.Name], err = io.ReadAll(archive)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
