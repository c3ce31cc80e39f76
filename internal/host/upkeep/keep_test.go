package upkeep

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

const first, second = "web:1-0123456789ab", "web:2-ba9876543210"

// host is a fake cluster and engine.
type host struct {
	c       state.Cluster
	offline bool
	broken  error
	held    [][]string
}

func newHost() *host {
	h := &host{c: state.New()}
	for _, name := range []string{"a", "b"} {
		h.c.Hosts = h.c.Hosts.Put(name, state.Host{Name: name})
	}
	mounts := func(volume string) []state.Mount {
		return []state.Mount{{Type: "volume", Source: volume}, {Type: "bind", Source: "/srv"}}
	}
	h.c.Spec.Services = map[string]state.Service{
		"web":      {Name: "web", Idle: time.Minute, Container: state.Container{Image: first, Mounts: mounts("uploads")}},
		"wiki":     {Name: "wiki", Idle: time.Minute, Stateful: true, Container: state.Container{Image: second}},
		"unpinned": {Name: "unpinned", Idle: time.Minute, Container: state.Container{Image: "web:latest"}},
		"always":   {Name: "always", Container: state.Container{Image: "db:1-0123456789ab", Mounts: mounts("db")}},
	}
	h.c.Homes = h.c.Homes.Put("wiki", state.Home{Service: "wiki", Host: "b"})
	pages := state.Storage{Service: "wiki", Host: "b", Type: "volume", Source: "f00d", Anonymous: true, Since: time.Unix(1, 0)}
	h.c.Storage = h.c.Storage.Put(pages.Key(), pages)
	return h
}

func (h *host) Current() (state.Cluster, <-chan struct{}) { return h.c, nil }
func (h *host) Connected() bool                           { return !h.offline }
func (h *host) Fetch(context.Context, string) error       { return nil }

// Save writes an archive with a layer that all images share. If the host is broken, the archive lacks its end.
func (h *host) Save(_ context.Context, image string, to io.Writer) error {
	w := tar.NewWriter(to)
	err := w.WriteHeader(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "base", Mode: 0o755})
	for _, file := range [][2]string{{"base", "shared"}, {"top", image}} {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: file[0], Size: int64(len(file[1])), Mode: 0o755}))
		_, failed := io.WriteString(w, file[1])
		err = errors.Join(err, failed, w.Flush())
	}
	if h.broken != nil {
		return h.broken
	}
	return errors.Join(err, w.Close())
}

// runFor runs a loop for some time.
func (h *host) runFor(t *testing.T, limit time.Duration, step follow.Step) {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := follow.WatchCurrent(ctx, h, step); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatal(err)
	}
}

func TestOneHostCopiesEachImage(t *testing.T) {
	c := newHost().c
	for name, want := range map[string]string{"a": first, "b": second} {
		used, own := imagesOf(c, name)
		if !slices.Equal(used, []string{first, second}) || !maps.Equal(own, map[string]string{want: want}) {
			t.Errorf("%s retains %v and copies %v", name, used, own)
		}
	}
}

func TestCopiesShareLayersAndLastWhileTheyAreNeeded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		h.c.Homes = h.c.Homes.Put("wiki", state.Home{Service: "wiki", Host: "a"})
		m := KeptImages{Host: "a", Engine: h, Store: ImageStore{t.TempDir()}, Log: slog.New(slog.DiscardHandler)}
		check := func(when string, files int, images ...string) {
			t.Helper()
			h.runFor(t, time.Second, m.NewStep())
			if found, err := os.ReadDir(m.Store.Dir); err != nil || len(found) != files {
				t.Errorf("%s: the store has %v, want %d files: %v", when, found, files, err)
			}
			for _, image := range images {
				var got, want bytes.Buffer
				err := errors.Join(m.Store.Save(t.Context(), image+"@sha256:1", &got), h.Save(t.Context(), image, &want))
				if err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
					t.Errorf("%s: the copy of %s differs: %v", when, image, err)
				}
			}
		}
		h.broken = errors.New("docker has exited")
		check("after a truncated archive", 0)
		h.broken = nil
		check("with two images", 5, first, second)
		delete(h.c.Spec.Services, "wiki")
		h.offline = true
		check("with an outdated state", 5, first, second)
		h.offline = false
		check("with one image", 3, first)
	})
}

func TestVolumesAreHeldUntilTheirServicesAreGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		v := KeptVolumes{Host: "b", Log: slog.New(slog.DiscardHandler), Hold: func(_ context.Context, names []string) error {
			if h.held = append(h.held, names); len(h.held) == 2 {
				clear(h.c.Spec.Services)
			}
			return nil
		}}
		h.runFor(t, time.Hour, v.NewStep())
		both := []string{"f00d", "uploads"}
		if want := [][]string{both, both, nil}; !slices.EqualFunc(h.held, want, slices.Equal) {
			t.Errorf("held %v, want %v", h.held, want)
		}
	})
}
