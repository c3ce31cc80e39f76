package docker_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/helper/mirror"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

// TestDataIsCopiedWithItsOwners copies a volume and a directory from another
// host and back.
func TestDataIsCopiedWithItsOwners(t *testing.T) {
	e := kit.New(t)
	name, dir := enginetest.Name("data"), filepath.Join(t.TempDir(), "files")
	s := state.Service{Name: "db", Container: e.Container()}
	s.Container.Mounts = []state.Mount{
		{Type: "volume", Source: name, Target: "/data"}, {Type: "bind", Source: dir, Target: "/files"},
		{Type: "tmpfs", Target: "/run"}, {Type: "bind", Source: "/etc", Target: "/host", ReadOnly: true},
	}
	spec := state.Spec{Services: map[string]state.Service{"db": s}, Volumes: map[string]state.Volume{"data": {Name: name, Labels: map[string]string{"team": "a"}}}}
	data := docker.NewData(e.Engine, func(context.Context) (string, error) { return e.Image, nil })
	used := func(want string) {
		t.Helper()
		if got, err := data.Prepare(t.Context(), "db.1", spec, "db"); err != nil || got != want {
			t.Fatalf("used: %q, %v; want %q", got, err, want)
		}
	}
	used("")
	must(t, os.WriteFile(filepath.Join(dir, "own"), []byte("file"), 0o640))
	used("directory " + dir)

	// The other host's data.
	there := t.TempDir()
	volume, files := filepath.Join(there, name), filepath.Join(there, url.PathEscape(dir))
	must(t, os.Mkdir(volume, 0o700), os.Mkdir(files, 0o755), os.Chown(volume, 70, 71),
		os.WriteFile(filepath.Join(volume, "rows"), []byte("rows"), 0o600), os.Chown(filepath.Join(volume, "rows"), 70, 71),
		os.WriteFile(filepath.Join(files, "theirs"), []byte("file"), 0o640))
	load := func() (sent int) {
		t.Helper()
		have, err := data.Sum(t.Context(), "db.1", spec, "db")
		must(t, err)
		var all bytes.Buffer
		must(t, mirror.Run(mirror.WorkSend, there, bytes.NewReader(have), &all))
		sent = all.Len()
		must(t, data.Load(t.Context(), "db.1", spec, "db", &all))
		return sent
	}
	first := load()
	if again := load(); again >= first {
		t.Errorf("the second time sends %d bytes, the first one %d", again, first)
	}
	used("volume " + name)
	var have, all bytes.Buffer
	back := t.TempDir()
	must(t, os.Mkdir(filepath.Join(back, name), 0o755), os.Mkdir(filepath.Join(back, url.PathEscape(dir)), 0o755),
		mirror.Run(mirror.WorkSum, back, nil, &have), data.Save(t.Context(), "db.1", spec, "db", have.Bytes(), &all), mirror.Receive(back, &all))
	if diff := cmp.Diff(list(t, there), list(t, back)); diff != "" {
		t.Errorf("it saves (-want +got):\n%s", diff)
	}
	oneOff, err := e.Docker.ContainerCreate(t.Context(), &container.Config{Image: e.Image, Labels: map[string]string{"io.supervisord.one-off": e.Cluster}},
		&container.HostConfig{Binds: []string{name + ":/data"}}, nil, nil, "")
	must(t, err)
	err = data.Save(t.Context(), "db.1", spec, "db", have.Bytes(), &all)
	must(t, e.Docker.ContainerRemove(t.Context(), oneOff.ID, container.RemoveOptions{}))
	if !errors.Is(err, agent.ErrHeld) {
		t.Errorf("a copy during a one-off container's writes: %v", err)
	}
	if err := data.Load(t.Context(), "db.1", spec, "db", strings.NewReader("half")); err == nil {
		t.Error("it takes half of the data")
	}

	left, err := data.Clear(t.Context(), spec, "db")
	if diff := cmp.Diff([]string{"directory " + dir}, left); err != nil || diff != "" {
		t.Fatalf("left behind: %v %s", err, diff)
	}
	must(t, os.Remove(filepath.Join(dir, "theirs")))
	used("")
	v, err := e.Docker.VolumeInspect(t.Context(), name)
	if err != nil || v.Labels["team"] != "a" {
		t.Errorf("the volume has lost its labels: %+v, %v", v, err)
	}
	if left, err := e.Scratches(t.Context()); err != nil || len(left) > 0 {
		t.Errorf("left behind: %v, %v", left, err)
	}
}

// list returns the files in a directory with their owners and modes.
func list(t *testing.T, root string) (all []string) {
	t.Helper()
	must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		s := info.Sys().(*syscall.Stat_t)
		all = append(all, fmt.Sprintf("%s %s %d:%d", strings.TrimPrefix(path, root), info.Mode(), s.Uid, s.Gid))
		return nil
	}))
	return all
}

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}
