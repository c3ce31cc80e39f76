package docker_test

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/base/imagestream"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
)

// The tests in this file start no container, so DOCKER_HOST can select any engine.

// layout is an image archive in the OCI layout. It maps paths to contents.
type layout map[string]string

// add stores a blob and returns the fields of its descriptor.
func (l layout) add(kind, text string) string {
	sum := sha256.Sum256([]byte(text))
	l[fmt.Sprintf("blobs/sha256/%x", sum)] = text
	return fmt.Sprintf(`"mediaType": "application/vnd.oci.image.%s", "digest": "sha256:%x", "size": %d`, kind, sum, len(text))
}

// addImage stores an image of one layer, and returns its descriptor's fields. The
// configuration and the layer go to the given layouts.
func (l layout) addImage(t *testing.T, architecture string, configs, layers layout) string {
	layer := layout{"file": enginetest.Name("content")}.archive(t).String()
	platform := fmt.Sprintf(`"os": "linux", "architecture": %q`, architecture)
	config := fmt.Sprintf(`{%s, "config": {}, "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]}}`, platform, sha256.Sum256([]byte(layer)))
	const manifest = `{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json", "config": {%s}, "layers": [{%s}]}`
	text := fmt.Sprintf(manifest, configs.add("config.v1+json", config), layers.add("layer.v1.tar", layer))
	return l.add("manifest.v1+json", text) + `, "platform": {` + platform + "}"
}

// named makes a descriptor the archive's image.
func (l layout) named(name, descriptor string) layout {
	l["oci-layout"] = `{"imageLayoutVersion": "1.0.0"}`
	l["index.json"] = fmt.Sprintf(`{"schemaVersion": 2, "manifests": [{%s, "annotations": {"io.containerd.image.name": %q}}]}`, descriptor, name)
	return l
}

func (l layout) archive(t *testing.T) *bytes.Buffer {
	var b bytes.Buffer
	out := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(l)) {
		must(t, out.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(l[name]))}))
		_, err := io.WriteString(out, l[name])
		must(t, err)
	}
	must(t, out.Close())
	return &b
}

// imageName returns a name that is removed when the test ends.
func imageName(t *testing.T, e *enginetest.Env) string {
	name := "127.0.0.1:1/" + enginetest.Name("image") + ":1"
	t.Cleanup(func() { must(t, e.RemoveImage(context.WithoutCancel(t.Context()), name)) })
	return name
}

// savedFor returns an image as a client reads it before an upload.
func savedFor(t *testing.T, name, platform string) *imagestream.Image {
	var b bytes.Buffer
	must(t, build.SaveFor(t.Context(), "", name, platform, &b))
	image, err := imagestream.Open(io.NewSectionReader(bytes.NewReader(b.Bytes()), 0, int64(b.Len())))
	must(t, err)
	return image
}

// The containerd store saves and loads such archives without an error.
func TestLoadRejectsAnImageWithoutItsContent(t *testing.T) {
	e := kit.New(t)
	bare, configured := layout{}, layout{}
	for what, c := range map[string]struct{ archive, configs layout }{"only a manifest": {bare, layout{}}, "no layer": {configured, configured}} {
		name := imageName(t, e)
		archive := c.archive.named(name, c.archive.addImage(t, runtime.GOARCH, c.configs, layout{})).archive(t)
		loadErr := e.Load(t.Context(), archive, nil)
		if has, err := e.Has(t.Context(), name); loadErr == nil || has || err != nil {
			t.Errorf("%s: the load returns %v, and the image is present: %t, %v", what, loadErr, has, err)
		}
	}
}

func TestSaveForSelectsThePlatform(t *testing.T) {
	e := kit.New(t)
	const foreign = "s390x"
	if got := savedFor(t, e.Image, "linux/"+foreign).Platform; got != "linux/"+runtime.GOARCH {
		t.Errorf("an image without that platform is saved for %s", got)
	}
	info, err := e.Docker.Info(t.Context())
	must(t, err)
	if !strings.Contains(fmt.Sprint(info.DriverStatus), "containerd") {
		return // The classic store has one platform per image.
	}
	l, name := layout{}, imageName(t, e)
	const index = `{"schemaVersion": 2, "mediaType": "application/vnd.oci.image.index.v1+json", "manifests": [{%s}, {%s}]}`
	both := l.add("index.v1+json", fmt.Sprintf(index, l.addImage(t, runtime.GOARCH, l, l), l.addImage(t, foreign, l, l)))
	must(t, e.Load(t.Context(), l.named(name, both).archive(t), nil))
	for _, want := range []string{"linux/" + foreign, "linux/" + runtime.GOARCH} {
		if got := savedFor(t, name, want).Platform; got != want {
			t.Errorf("saved for %s, want %s", got, want)
		}
	}
}

// The context is a link to a directory whose file belongs to a developer.
func TestABuildIsUploadedWithFilesOfRoot(t *testing.T) {
	e := kit.New(t)
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "current")
	code := filepath.Join(dir, "code")
	must(t, errors.Join(os.WriteFile(code, []byte(dir), 0o644), os.WriteFile(filepath.Join(dir, "base"), []byte(link), 0o644), os.Symlink(dir, link)))
	if os.Geteuid() == 0 {
		must(t, os.Chown(code, 501, 20))
	}
	base, built, received := imageName(t, e), imageName(t, e), imageName(t, e)
	const recipe = "FROM scratch\nCOPY base /base\n"
	for name, text := range map[string]string{base: recipe, built: recipe + "COPY code /code\n"} {
		_, err := build.Image(t.Context(), "", build.Options{Context: link, Inline: text, Tags: []string{name}})
		must(t, err)
	}
	image := savedFor(t, built, "linux/"+runtime.GOARCH)
	must(t, e.RemoveImage(t.Context(), built))
	_, known, err := e.KnownLayers(t.Context(), received, image.Layers)
	if err != nil || known != len(image.Layers)-1 {
		t.Fatalf("%d of %d layers are known: %v", known, len(image.Layers), err)
	}
	var stream bytes.Buffer
	must(t, image.Send(&stream, known, io.Discard))
	must(t, e.ReceiveImage(t.Context(), received, &stream))

	created, err := e.Docker.ContainerCreate(t.Context(), &container.Config{Image: received, Cmd: []string{"/none"}}, nil, nil, nil, "")
	must(t, err)
	defer func() { must(t, e.Docker.ContainerRemove(t.Context(), created.ID, container.RemoveOptions{})) }()
	copied, _, err := e.Docker.CopyFromContainer(t.Context(), created.ID, "/code")
	must(t, err)
	defer copied.Close()
	h, err := tar.NewReader(copied).Next()
	if must(t, err); h.Uid != 0 || h.Gid != 0 {
		t.Errorf("the file belongs to %d:%d", h.Uid, h.Gid)
	}
}
