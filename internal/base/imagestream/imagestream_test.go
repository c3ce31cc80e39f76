package imagestream

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
)

// saved returns an archive like those of docker save, whose layers have the given
// contents. A repeated layer is a link, and the manifest comes last.
func saved(t *testing.T, layers ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	out := tar.NewWriter(&b)
	m, c := manifest{Config: "abc.json"}, config{OS: "linux", Architecture: "arm64"}
	var errs []error
	for n, text := range layers {
		name := fmt.Sprintf("%d/layer.tar", n)
		m.Layers, c.RootFS.DiffIDs = append(m.Layers, name), append(c.RootFS.DiffIDs, "sha256:"+text)
		if first := slices.Index(layers, text); first < n {
			errs = append(errs, out.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: "../" + m.Layers[first]}))
		} else {
			errs = append(errs, writeFile(out, name, []byte(text)))
		}
	}
	configText, err1 := json.Marshal(c)
	manifestText, err2 := json.Marshal([]manifest{m})
	errs = append(errs, err1, err2, writeFile(out, m.Config, configText), writeFile(out, manifestName, manifestText), out.Close())
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

func section(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

func stream(t *testing.T, omit int, layers ...string) []byte {
	t.Helper()
	image, err := Open(section(saved(t, layers...)))
	if err != nil {
		t.Fatal(err)
	}
	var sent, progress bytes.Buffer
	if err := image.Send(&sent, omit, &progress); err != nil {
		t.Fatal(err)
	}
	if image.Platform != "linux/arm64" || int64(progress.Len()) != image.Size(omit) {
		t.Errorf("platform %s, progress %d of %d", image.Platform, progress.Len(), image.Size(omit))
	}
	return sent.Bytes()
}

// load returns the archive that Docker would receive.
func load(sent, base []byte) ([]byte, error) {
	u, err := Receive(bytes.NewReader(sent))
	if err != nil {
		return nil, err
	}
	var open func() (io.ReadCloser, error)
	if base != nil {
		open = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(base)), nil }
	}
	var archive bytes.Buffer
	err = u.Archive(&archive, "web:1-0123456789ab", open)
	return archive.Bytes(), err
}

// layersOf returns the contents of an archive's layers, with "" for those that it omits.
func layersOf(t *testing.T, archive []byte) (contents []string) {
	t.Helper()
	files, err := index(section(archive))
	if err != nil {
		t.Fatal(err)
	}
	var all []manifest
	if _, err := files.decode(manifestName, &all); err != nil || !slices.Equal(all[0].RepoTags, []string{"web:1-0123456789ab"}) {
		t.Fatalf("manifest %v: %v", all, err)
	}
	for _, name := range all[0].Layers {
		var text []byte
		if file := files[name]; file != nil {
			if text, err = io.ReadAll(io.NewSectionReader(file, 0, file.Size())); err != nil {
				t.Fatal(err)
			}
		}
		contents = append(contents, string(text))
	}
	return contents
}

func TestOmittedLayersAreLeftOutOrTakenFromTheBase(t *testing.T) {
	layers := []string{"os", "empty", "empty", "code"}
	for omit := range len(layers) + 1 {
		sent := stream(t, omit, layers...)
		thin, err := load(sent, nil)
		want := append(make([]string, omit), layers[omit:]...)
		if err != nil || !slices.Equal(layersOf(t, thin), want) {
			t.Errorf("without %d layers: %q, %v", omit, layersOf(t, thin), err)
		}
		full, err := load(sent, saved(t, append(slices.Clone(layers[:omit]), "old code")...))
		if err != nil || !slices.Equal(layersOf(t, full), layers) {
			t.Errorf("with %d layers from the base: %q, %v", omit, layersOf(t, full), err)
		}
	}
	if _, err := load(stream(t, 3, layers...), saved(t, "os")); err == nil {
		t.Error("a base with too few layers is accepted")
	}
}

func TestATruncatedStreamGetsNoManifest(t *testing.T) {
	sent := stream(t, 1, "os", "libraries", "code")
	for n := range len(sent) {
		archive, err := load(sent[:n], nil)
		if !errors.Is(err, ErrInvalid) || bytes.Contains(archive, []byte(manifestName)) {
			t.Fatalf("%d of %d bytes: %v", n, len(sent), err)
		}
	}
}

func TestAStreamCannotBringItsOwnFiles(t *testing.T) {
	for _, names := range [][]string{
		{"layer-0.tar"}, {configName, manifestName}, {configName, "layer-0.tar"}, {configName, "layer-1.tar", "layer-0.tar"},
		{configName, "layer-0.tar", "layer-1.tar", "oci-layout"},
	} {
		var b bytes.Buffer
		packed := gzip.NewWriter(&b)
		out := tar.NewWriter(packed)
		var err error
		for _, name := range names {
			err = errors.Join(err, writeFile(out, name, []byte(`{"rootfs": {"diff_ids": ["a", "b"]}}`)))
		}
		if err := errors.Join(err, out.Close(), packed.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := load(b.Bytes(), nil); !errors.Is(err, ErrInvalid) {
			t.Errorf("%q: %v", names, err)
		}
	}
}
