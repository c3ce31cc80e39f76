package resolve_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/project/resolve"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/project/watch"
	"github.com/supervisord/supervisord/internal/state"
)

const composeFile = "docker-compose.prod.yml"

// directory is a project directory on a host or a client.
type directory struct {
	t   *testing.T
	dir string
}

func newDirectory(t *testing.T, files map[string]string) directory {
	d := directory{t, filepath.Join(t.TempDir(), "a", "b")}
	must(t, os.MkdirAll(d.dir, 0o755))
	for name, text := range files {
		d.write(name, text)
	}
	return d
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (d directory) path(name string) string { return filepath.Join(d.dir, name) }

// write replaces a file atomically and keeps its mode, as sed -i does.
func (d directory) write(name, text string) {
	d.t.Helper()
	mode := os.FileMode(0o644)
	if info, err := os.Stat(d.path(name)); err == nil {
		mode = info.Mode()
	}
	must(d.t, os.MkdirAll(filepath.Dir(d.path(name)), 0o755))
	must(d.t, os.WriteFile(d.path(name)+"~", []byte(text), mode))
	must(d.t, os.Chmod(d.path(name)+"~", mode))
	must(d.t, os.Rename(d.path(name)+"~", d.path(name)))
}

func (d directory) read(name string) string {
	data, err := os.ReadFile(d.path(name))
	if err != nil {
		return "missing"
	}
	return string(data)
}

// saved returns the contents of the files that were moved aside.
func (d directory) saved(pattern string) (texts []string) {
	names, err := filepath.Glob(d.path(pattern))
	must(d.t, err)
	for _, name := range names {
		texts = append(texts, d.read(strings.TrimPrefix(name, d.dir)))
	}
	return texts
}

// await waits until a file has a text.
func (d directory) await(name, text string) {
	d.t.Helper()
	eventually(d.t, func() bool { return d.read(name) == text }, func() string { return name + " has " + d.read(name) + ", want " + text })
}

func eventually(t *testing.T, done func() bool, problem func() string) {
	t.Helper()
	wait.Until(t, "the project", func(context.Context) error {
		if done() {
			return nil
		}
		return errors.New(problem())
	})
}

// host has the parts of a daemon that handle projects.
type host struct {
	directory
	name, stateDir string
	environ        []string
	cluster        *replicatest.Cluster
	project        *resolve.Host
	releases       *deploy.Releases
	copies         *resolve.Copies
	stop           func()
	// storesOnlyTheFile makes revisions as the versions before stateformat.Sealed did, without inputs.
	storesOnlyTheFile bool
	// peers maps host names to their directories. Any other host has the same files as this one.
	peers map[string]directory
}

type images struct{}

func (images) Fetch(context.Context, string) error { return nil }

// pin pins every image to its name with a suffix.
func pin(_ context.Context, _ state.Cluster, spec state.Spec, _ func(string) bool) state.Spec {
	pins := map[string]state.Pin{}
	for name, s := range spec.Services {
		pins[name] = state.Pin{Image: s.Container.Image + "-0123456789ab"}
	}
	return spec.Pinned(pins)
}

func newHost(t *testing.T, k *replicatest.Cluster, name string, files map[string]string) *host {
	h := &host{directory: newDirectory(t, map[string]string{composeFile: specsync.Placeholder}), name: name, stateDir: t.TempDir(), cluster: k}
	for name, text := range files {
		h.write(name, text)
	}
	h.copies = &resolve.Copies{Host: name, Cluster: k, Dir: filepath.Join(t.TempDir(), "files"), ProgramDir: filepath.Join(h.stateDir, "programs"), Log: slog.New(slog.DiscardHandler)}
	h.copies.EditDir = filepath.Join(h.stateDir, "edits")
	return h
}

// start starts the host's daemon, which runs until h.stop is called or the test ends.
func (h *host) start() *host {
	file, log := compose.File{Path: h.path(composeFile), Environ: h.environ}, slog.New(slog.DiscardHandler)
	h.project = resolve.NewHost(file, h.stateDir, func(context.Context) ([]byte, error) { return []byte("key"), nil })
	h.releases = &deploy.Releases{
		Host: h.name, Cluster: h.cluster, File: file, Projects: h.project, Images: images{}, Pin: pin,
		BackUp: func(context.Context, state.Cluster, string) error { return nil },
	}
	h.project.Survey, h.releases.Survey = h.survey, h.survey
	disk := specsync.NewDiskFile(file.Path, h.stateDir)
	s := specsync.New(h.name, h.cluster, disk, log)
	if !h.storesOnlyTheFile {
		s.Project = h.project
	}
	s.Pin = func(ctx context.Context, c state.Cluster, spec state.Spec) state.Spec { return pin(ctx, c, spec, nil) }
	ctx, cancel := context.WithCancel(h.t.Context())
	edits, specs := make(chan specsync.Edit), watch.SpecsWithMore(file, h.project.Paths)
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Run(ctx, edits) })
	wg.Go(func() { _ = specsync.WatchInputs(ctx, specs, disk, edits, log) })
	h.stop = func() { cancel(); wg.Wait() }
	h.t.Cleanup(h.stop)
	return h
}

func (h *host) survey(_ context.Context, on state.Host, names []string) (map[string]state.Fingerprint, error) {
	if d, ok := h.peers[on.Name]; ok {
		return resolve.NewHost(compose.File{Path: d.path(composeFile)}, "", nil).Fingerprints(names), nil
	}
	return h.project.Fingerprints(names), nil
}

func (h *host) spec() state.Spec {
	c, _ := h.cluster.Current()
	return c.Spec
}

// synced waits until the host has followed the active revision.
func (h *host) synced() {
	h.t.Helper()
	eventually(h.t, func() bool {
		s, err := specsync.NewDiskFile(h.path(composeFile), h.stateDir).Synced()
		data, _ := os.ReadFile(filepath.Join(h.stateDir, "project.json"))
		revision := h.spec().Revision
		return err == nil && s.Revision == revision && strings.Contains(string(data), fmt.Sprintf(`"revision":%d,`, revision))
	}, func() string { return h.name + " has not followed: " + h.problem() })
}

func (h *host) problem() string {
	c, _ := h.cluster.Current()
	self, _ := c.Hosts.Get(h.name)
	return self.SpecError
}

// revision waits for a revision and returns its spec.
func (h *host) revision(n uint64) state.Spec {
	h.t.Helper()
	eventually(h.t, func() bool { return h.spec().Revision >= n }, func() string { return fmt.Sprintf("no revision %d: %s", n, h.problem()) })
	h.synced()
	spec := h.spec()
	if spec.Revision != n {
		c, _ := h.cluster.Current()
		active, _ := c.Releases.Get(state.ReleaseKey(spec.Revision))
		h.t.Fatalf("revision %d by %s is active, want %d: %v", spec.Revision, active.By, n, spec.Services["web"].Container.Environment)
	}
	return spec
}

func (d directory) request(environ ...string) exchange.Deploy {
	d.t.Helper()
	text := d.read(composeFile)
	// Each directory belongs to another user, unless environ has a HOME.
	environ = append([]string{"HOME=" + d.dir}, environ...)
	c, err := compose.Collect(d.t.Context(), composeFile, []byte(text), compose.Options{Dir: d.dir, Environ: environ})
	must(d.t, err)
	return exchange.Deploy{Text: text, Project: &c.Bundle}
}

// deploy returns the new spec and the warnings.
func (h *host) deploy(d exchange.Deploy) (state.Spec, string) {
	h.t.Helper()
	done, err := h.releases.Deploy(h.t.Context(), d)
	must(h.t, err)
	return h.revision(done.Revision), strings.Join(done.Warnings, "\n")
}

func (h *host) rollBack(to uint64) state.Spec {
	h.t.Helper()
	from := h.spec().Revision
	h.cluster.Must(h.t, state.RollBack{Revision: from, To: to, By: "a test"})
	return h.revision(from + 1)
}

// mounted returns the path that a new container of a service would get at a target.
func (h *host) mounted(service, target string) string {
	h.t.Helper()
	for _, m := range h.spec().Services[service].Container.Mounts {
		if m.Target == target {
			path, err := h.copies.Source(m)
			must(h.t, err)
			return path
		}
	}
	h.t.Fatalf("%s mounts nothing at %s", service, target)
	return ""
}

func (h *host) wantMounted(service, target, text string, mode os.FileMode) {
	h.t.Helper()
	path := h.mounted(service, target)
	data, err := os.ReadFile(path)
	must(h.t, err)
	info, err := os.Stat(path)
	must(h.t, err)
	if string(data) != text || info.Mode() != mode {
		h.t.Errorf("%s on %s has %q with mode %v at %s, want %q with %v", service, h.name, data, info.Mode(), target, text, mode)
	}
}

func wantRolled(t *testing.T, old, now state.Spec, want ...string) {
	t.Helper()
	var got []string
	for name, s := range now.Services {
		if s.Hash != old.Services[name].Hash {
			got = append(got, name)
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("revision %d replaces %v, want %v", now.Revision, got, want)
	}
}

func wantVariable(t *testing.T, spec state.Spec, service, pair string) {
	t.Helper()
	if got := spec.Services[service].Container.Environment; !slices.Contains(got, pair) {
		t.Errorf("%s has %v in revision %d, want %s", service, got, spec.Revision, pair)
	}
}
