package docker_test

import (
	"archive/tar"
	"io"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

func TestFilesAreWrittenBeforeTheStart(t *testing.T) {
	e := kit.New(t)
	spec := e.Container("serve", "80")
	spec.User = "1000"
	spec.Files = []state.File{
		{Path: "/run/secrets/key", Text: "geheim", Mode: 0o444},
		{Path: "/etc/app/flags.json", Text: "{}", Mode: 0o400, UID: 1000, GID: 1001},
	}
	c := e.Run(e.Launch(spec))
	if err := e.Docker.ContainerRestart(t.Context(), c.ID, container.StopOptions{}); err != nil {
		t.Fatal(err)
	}
	for _, want := range spec.Files {
		archive, _, err := e.Docker.CopyFromContainer(t.Context(), c.ID, want.Path)
		if err != nil {
			t.Fatal(err)
		}
		defer archive.Close()
		in := tar.NewReader(archive)
		h, err := in.Next()
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(in)
		if err != nil {
			t.Fatal(err)
		}
		got := state.File{Path: want.Path, Text: string(text), Mode: h.Mode & 0o7777, UID: h.Uid, GID: h.Gid}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
	spec.ReadOnly = true
	l := e.Launch(spec)
	if _, err := e.Engine.Launch(t.Context(), l); err == nil || strings.Contains(err.Error(), "geheim") {
		t.Errorf("read-only: got %v", err)
	}
	if left := named(t, e, l.Name); len(left) > 0 {
		t.Errorf("%v stays behind", left)
	}
}
