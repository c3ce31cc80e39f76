package docker_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestLaunchDoesNotCreateRecordedDirectory(t *testing.T) {
	e := kit.New(t)
	// A missing directory under /tmp may be created again, unless it is Filled.
	dir := filepath.Join(t.TempDir(), "files")
	for name, m := range map[string]state.Mount{
		"plain":     {Source: dir},
		"relabeled": {Source: dir, SELinux: "z"},
		"inner":     {Source: filepath.Join(dir, "thumbs")},
		"outer":     {Source: filepath.Dir(dir)},
	} {
		m.Type, m.Target = "bind", "/files"
		l := e.Launch(e.Container())
		l.Spec.Mounts = []state.Mount{m}
		l.Storage = []state.Storage{{Service: "other", Type: "bind", Source: dir, Target: "/files", Filled: true}}
		_, err := e.Engine.Launch(t.Context(), l)
		if _, missing := errors.AsType[*agent.MissingStorageError](err); !missing {
			t.Errorf("%s: the launch returned %v", name, err)
		}
		if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the directory was created", name)
		}
	}
}

// recorded is the storage that a cluster has recorded on a host.
type recorded []state.Storage

func (r recorded) Expected() []state.Storage            { return r }
func (recorded) Keeps(string, string, state.Mount) bool { return true }

func (recorded) KeepsWrites(string, string, state.Mount) bool { return true }

func TestMissingStorageIsNotSent(t *testing.T) {
	e := kit.New(t)
	for _, s := range []state.Storage{
		{Type: "volume", Source: enginetest.Name("gone"), Target: "/data"},
		{Type: "bind", Source: filepath.Join(t.TempDir(), "gone"), Target: "/data", Filled: true},
	} {
		source, err := docker.Dial(t.Context(), docker.Options{Cluster: e.Cluster, Records: recorded{s}, Log: slog.New(slog.DiscardHandler)})
		must(t, err)
		wiki := state.Service{Name: "wiki", Container: e.Container()}
		wiki.Container.Mounts = []state.Mount{s.Mount()}
		data := docker.NewData(source, func(context.Context) (string, error) { return e.Image, nil })
		err = data.Save(t.Context(), "wiki.1", state.Spec{Services: map[string]state.Service{"wiki": wiki}}, "wiki", nil, io.Discard)
		if _, missing := errors.AsType[*agent.MissingStorageError](err); !missing {
			t.Errorf("sending %s returned %v", s.Mount().Place(), err)
		}
		must(t, source.Close())
	}
}

func TestVolumesOfAnImage(t *testing.T) {
	e := kit.New(t)
	config := &container.Config{Volumes: map[string]struct{}{"/files": {}}}
	made, err := e.Docker.ContainerCommit(t.Context(), e.Run(e.Launch(e.Container())).ID, container.CommitOptions{Config: config})
	must(t, err)
	got, err := docker.Names{Engine: e.Engine}.Volumes(t.Context(), made.ID)
	if err != nil || !slices.Contains(got, "/files") {
		t.Errorf("the volumes are %q, %v", got, err)
	}
	must(t, e.Engine.RemoveImage(t.Context(), made.ID))
}
