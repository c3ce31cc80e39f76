package docker_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/host/docker/registrytest"
)

// TestImageSaveAndLoad uses the same engine as source and
// destination.
func TestImageSaveAndLoad(t *testing.T) {
	e := kit.New(t)
	ref := enginetest.Name("image") + ":1"
	if err := e.Docker.ImageTag(t.Context(), e.Image, ref); err != nil {
		t.Fatal(err)
	}
	remove := func(ctx context.Context) {
		if _, err := e.Docker.ImageRemove(ctx, ref, image.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(func() { remove(context.WithoutCancel(t.Context())) })
	var archive bytes.Buffer
	if err := e.Save(t.Context(), ref, &archive); err != nil {
		t.Fatal(err)
	}
	remove(t.Context())
	if has, err := e.Has(t.Context(), ref); has || err != nil {
		t.Fatalf("it is still there: %v, %v", has, err)
	}
	if err := e.Save(t.Context(), ref, &archive); !errors.Is(err, agent.ErrNoImage) {
		t.Errorf("saved though it is not there: %v", err)
	}
	// A truncated archive is rejected.
	half := bytes.NewReader(archive.Bytes()[:archive.Len()/2])
	if err := e.Load(t.Context(), half, nil); err == nil {
		t.Error("half an archive was loaded")
	}
	if err := e.Load(t.Context(), &archive, func(exchange.ImageLayer) {}); err != nil {
		t.Fatal(err)
	}
	if has, err := e.Has(t.Context(), ref); !has || err != nil {
		t.Errorf("it is not there: %v, %v", has, err)
	}
	// Fetch does nothing for a present image and reports why a missing one is
	// unavailable.
	if err := e.Fetch(t.Context(), ref); err != nil {
		t.Error(err)
	}
	err := e.Fetch(t.Context(), "127.0.0.1:1/nobody/nothing:1")
	if !errors.Is(err, agent.ErrNoImage) || !strings.Contains(err.Error(), "connection refused") {
		t.Errorf("got %v, want ErrNoImage with the registry's words", err)
	}
}

// An image is not removed while it is in use, but is removed afterward.
func TestRemoveImageKeepsImageInUse(t *testing.T) {
	e := kit.New(t)
	dir, ref := t.TempDir(), enginetest.Name("image")+":1"
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM scratch\nLABEL name="+ref+"\nENTRYPOINT [\"/none\"]\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := build.Image(t.Context(), "", build.Options{Context: dir, Dockerfile: "Dockerfile", Tags: []string{ref}}); err != nil {
		t.Fatal(err)
	}
	made, err := e.Docker.ContainerCreate(t.Context(), &container.Config{Image: ref}, nil, nil, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	if err := e.RemoveImage(t.Context(), ref); !errors.Is(err, docker.ErrImageUsed) {
		t.Errorf("got %v, want ErrImageUsed", err)
	}
	if err := e.Docker.ContainerRemove(t.Context(), made.ID, container.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	// The second removal finds no image.
	for range 2 {
		if err := e.RemoveImage(t.Context(), ref); err != nil {
			t.Error(err)
		}
	}
	if has, err := e.Has(t.Context(), ref); has || err != nil {
		t.Errorf("it is still there: %v, %v", has, err)
	}
}

func TestPinnedImageIsFoundByID(t *testing.T) {
	e := kit.New(t)
	found, err := e.Docker.ImageInspect(t.Context(), e.Image)
	if err != nil {
		t.Fatal(err)
	}
	// Nothing listens at this registry, so a pull would fail.
	ref := docker.Unique("127.0.0.1:1/"+enginetest.Name("image")+":1", found.ID)
	for name, use := range map[string]func() error{
		"Fetch": func() error { return e.Fetch(t.Context(), ref) },
		"Save":  func() error { return e.Save(t.Context(), ref, &bytes.Buffer{}) },
	} {
		if err := use(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if _, err := e.Docker.ImageRemove(t.Context(), ref, image.RemoveOptions{}); err != nil {
			t.Fatalf("%s did not restore the tag: %v", name, err)
		}
	}
	if err := e.Fetch(t.Context(), "127.0.0.1:1/nothing:1-000000000000"); !errors.Is(err, agent.ErrNoImage) {
		t.Errorf("an unknown ID gives %v, want ErrNoImage", err)
	}
}

// A prune removes all tags but one from an image that a container uses.
func TestLookingForAPinnedImageRestoresItsTag(t *testing.T) {
	e := kit.New(t)
	i, err := e.Docker.ImageInspect(t.Context(), e.Image)
	if err != nil {
		t.Fatal(err)
	}
	ref := docker.Unique("127.0.0.1:1/"+enginetest.Name("image"), i.ID)
	if has, err := docker.HasPinned(e.Engine)(t.Context(), ref); !has || err != nil {
		t.Fatalf("the image was not found by its ID: %v", err)
	}
	if _, err := e.Docker.ImageRemove(t.Context(), ref, image.RemoveOptions{}); err != nil {
		t.Errorf("the tag was not restored: %v", err)
	}
}

func TestFetchMovesNoOtherTag(t *testing.T) {
	e := kit.New(t)
	tag := registrytest.New(t).Address + "/shop:main"
	branch := tag + "-3f2a9c1b7d4e"
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		if err := errors.Join(e.RemoveImage(ctx, tag), e.RemoveImage(ctx, branch)); err != nil {
			t.Error(err)
		}
	})
	id := func(name string) string {
		i, err := e.Docker.ImageInspect(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		return i.ID
	}
	if err := errors.Join(e.Docker.ImageTag(t.Context(), e.Image, tag), e.Fetch(t.Context(), branch)); err != nil {
		t.Fatal(err)
	}
	if id(tag) != id(e.Image) {
		t.Errorf("fetching %s has moved %s", branch, tag)
	}
}

// An archive has no digests, so a copy from another host is not enough.
func TestFetchByDigestPullsAfterACopy(t *testing.T) {
	e := kit.New(t)
	repository := registrytest.New(t).Address + "/shop"
	digest, err := docker.Names{Engine: e.Engine}.Digest(t.Context(), repository)
	if err != nil {
		t.Fatal(err)
	}
	ref := repository + "@" + digest
	var archive bytes.Buffer
	if err := errors.Join(e.Fetch(t.Context(), ref), e.Save(t.Context(), ref, &archive), e.RemoveImage(t.Context(), ref)); err != nil {
		t.Fatal(err)
	}
	other, err := docker.Dial(t.Context(), docker.Options{
		Cluster: e.Cluster, Log: slog.New(slog.DiscardHandler),
		Obtain: func(ctx context.Context, _ string) error { return e.Load(ctx, &archive, nil) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(other.Fetch(t.Context(), ref), other.Close()); err != nil {
		t.Fatal(err)
	}
	has, err := e.Has(t.Context(), ref)
	if err := errors.Join(err, e.RemoveImage(t.Context(), ref)); !has || err != nil {
		t.Errorf("the host has the digest: %v, %v", has, err)
	}
}
