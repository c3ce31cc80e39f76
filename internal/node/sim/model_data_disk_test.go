package sim

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"math/bits"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// This file models the volumes and directories of a host, and the checks that package engine
// makes before it starts a container on them.

// writeSet is an immutable set of indexes into dataModel.writes.
type writeSet struct{ bits big.Int }

func (s writeSet) with(write int) (sum writeSet) {
	sum.bits.SetBit(&s.bits, write, 1)
	return sum
}

func (s writeSet) union(other writeSet) (sum writeSet) {
	sum.bits.Or(&s.bits, &other.bits)
	return sum
}

func (s writeSet) intersect(other writeSet) (both writeSet) {
	both.bits.And(&s.bits, &other.bits)
	return both
}

func (s writeSet) without(other writeSet) (rest writeSet) {
	rest.bits.AndNot(&s.bits, &other.bits)
	return rest
}

func (s writeSet) has(write int) bool { return s.bits.Bit(write) == 1 }

func (s writeSet) count() (n int) {
	for _, word := range s.bits.Bits() {
		n += bits.OnesCount(uint(word))
	}
	return n
}

// first returns the oldest write of a set that is not empty.
func (s writeSet) first() int { return int(s.bits.TrailingZeroBits()) }

// directory is the content of one directory, without its subdirectories.
type directory struct {
	writes   writeSet
	postgres postgresFiles
	// server is the newest version of MySQL that has written the directory.
	server string
	// library is the base system of the PostgreSQL server that has written the directory.
	library string
}

// fileTree maps paths to directories. The paths of a disk are absolute. In a copy of a subtree
// they are relative to its root, which is "".
type fileTree map[string]directory

const (
	volumeRoot = "/var/lib/docker/volumes/"
	// networkRoot is a file system that every host mounts.
	networkRoot = "/mnt/nfs"
)

// pathOf returns the path of a volume or directory on its host.
func pathOf(m state.Mount) string {
	if m.Type == "volume" {
		return volumeRoot + m.Source
	}
	return m.Source
}

// inside reports whether path is root or below it.
func inside(path, root string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/')
}

// storageMounts returns the named volumes and directories among mounts.
func storageMounts(mounts []state.Mount) []state.Mount {
	return slices.DeleteFunc(slices.Clone(mounts), func(m state.Mount) bool { return m.Source == "" })
}

func (t fileTree) copyOf(root string) fileTree {
	part := fileTree{}
	for path, dir := range t {
		if inside(path, root) {
			part[path[len(root):]] = dir
		}
	}
	return part
}

func (t fileTree) contents(root string) (all writeSet) {
	for path, dir := range t {
		if inside(path, root) {
			all = all.union(dir.writes)
		}
	}
	return all
}

func (t fileTree) exists(root string) bool {
	for path := range t {
		if inside(path, root) {
			return true
		}
	}
	return false
}

// overlaps reports whether t has root, a part of it or a directory that contains it.
func (t fileTree) overlaps(root string) bool {
	for path := range t {
		if inside(path, root) || inside(root, path) {
			return true
		}
	}
	return false
}

func (t fileTree) create(root string) {
	if _, exists := t[root]; !exists {
		t[root] = directory{}
	}
}

func (t fileTree) add(path string, write int) {
	dir := t[path]
	dir.writes = dir.writes.with(write)
	t[path] = dir
}

// replace puts part in the place of root. If part is empty, root no longer exists.
func (t fileTree) replace(root string, part fileTree) {
	for path := range t {
		if inside(path, root) {
			delete(t, path)
		}
	}
	for path, dir := range part {
		t[root+path] = dir
	}
}

// dataHost is the storage of one host. dataModel.mu guards its maps.
type dataHost struct {
	*simHost
	model *dataModel
	local fileTree
	// unmounted holds the directories that are missing from local until their disk returns.
	unmounted fileTree
	// launches maps a container name to the launch that last used it.
	launches map[string]agent.Launch
	// notes holds the progress of tasks by ID. Like the daemon's notes, it survives a restart.
	notes map[string]*taskNote
	// occupied maps the ID of a move to the storage that had data before the move, or to "".
	occupied map[string]string
}

// diskOf returns the file system that has a path.
func (h *dataHost) diskOf(path string) fileTree {
	if inside(path, networkRoot) {
		return h.model.network
	}
	return h.local
}

func (h *dataHost) contents(m state.Mount) writeSet { return h.diskOf(pathOf(m)).contents(pathOf(m)) }

func (h *dataHost) exists(m state.Mount) bool { return h.diskOf(pathOf(m)).exists(pathOf(m)) }

// mount creates the missing sources of mounts, as Docker does for a new container.
func (h *dataHost) mount(mounts []state.Mount) {
	for _, m := range storageMounts(mounts) {
		h.diskOf(pathOf(m)).create(pathOf(m))
	}
}

// prepareVolumes mirrors docker.Engine.Prepare, which does not create recorded volumes again.
func (h *dataHost) prepareVolumes(spec state.Spec) {
	expected := h.model.cluster.ExpectedStorage(h.name)
	for _, v := range spec.Volumes {
		if !slices.ContainsFunc(expected, func(s state.Storage) bool { return s.Type == "volume" && s.Source == v.Name }) {
			h.local.create(volumeRoot + v.Name)
		}
	}
}

// missingStorage mirrors the checks of docker.Engine.Launch.
func (h *dataHost) missingStorage(l agent.Launch) error {
	for _, s := range l.Storage {
		if !h.exists(s.Mount()) {
			return &agent.MissingStorageError{Storage: s, Fault: state.StorageAbsent}
		}
	}
	for _, s := range l.Storage {
		isEmptied := s.Filled && s.Service == l.Service && h.contents(mountAt(l.Spec.Mounts, s.Target)).count() == 0
		if isEmptied || h.isMountPoint(s) {
			return &agent.MissingStorageError{Storage: s, Fault: state.StorageEmpty}
		}
	}
	return nil
}

// isMountPoint reports whether an empty mount point has taken the place of a recorded directory.
func (h *dataHost) isMountPoint(s state.Storage) bool {
	return s.Directory != "" && h.unmounted.exists(pathOf(s.Mount())) && h.contents(s.Mount()).count() == 0
}

// canStart fails a launch that was in progress when a recorded directory went missing. Docker checks again at
// the start that a mounted directory exists, and no launch survives the restart in which a host loses a disk.
func (d *dataModel) canStart(container string) error {
	defer d.lock()()
	k, tracked := d.containers[container]
	if !tracked {
		return nil
	}
	for _, s := range k.launch.Storage {
		if s.Type == "bind" && (!k.host.exists(s.Mount()) || k.host.isMountPoint(s)) {
			return fmt.Errorf("bind source path does not exist: %s", s.Source)
		}
	}
	return nil
}

// lacksRecorded reports whether recorded storage that overlaps with m is missing.
func (h *dataHost) lacksRecorded(m state.Mount) bool {
	return slices.ContainsFunc(h.model.cluster.ExpectedStorage(h.name), func(s state.Storage) bool {
		return m.Overlaps(s.Mount()) && (!h.exists(s.Mount()) || h.isMountPoint(s))
	})
}

// mountAt returns the mount with a target, or the zero Mount.
func mountAt(mounts []state.Mount, target string) state.Mount {
	if at := slices.IndexFunc(mounts, func(m state.Mount) bool { return m.Target == target }); at >= 0 {
		return mounts[at]
	}
	return state.Mount{Source: "/nowhere"}
}

// VolumePath implements disks.MeterEngine. The path is empty, so no size is measured.
func (h *dataHost) VolumePath(_ context.Context, name string) (dir string, exists bool, err error) {
	defer h.model.lock()()
	return "", h.local.exists(volumeRoot + name), nil
}

// hasFiles is node.Parts.HasFiles.
func (h *dataHost) hasFiles(_ context.Context, container, dir string) (bool, error) {
	defer h.model.lock()()
	k, exists := h.model.containers[container]
	if !exists {
		return false, agent.ErrNoContainer
	}
	return h.contents(mountAt(k.mounts, dir)).count() > 0, nil
}

// storageEngine adds storage to an in-memory engine.
type storageEngine struct {
	agent.Engine
	host *dataHost
}

// Prepare implements agent.Resources.
func (e storageEngine) Prepare(ctx context.Context, spec state.Spec) error {
	if err := e.Engine.Prepare(ctx, spec); err != nil {
		return err
	}
	defer e.host.model.lock()()
	e.host.prepareVolumes(spec)
	return nil
}

// Launch implements agent.Runtime.
func (e storageEngine) Launch(ctx context.Context, l agent.Launch) (agent.Container, error) {
	unlock := e.host.model.lock()
	e.host.launches[l.Name] = l
	e.host.checkHostname(l)
	err := e.host.missingStorage(l)
	unlock()
	if err != nil {
		return agent.Container{}, fmt.Errorf("launch %s: %w", l.Name, err)
	}
	return e.withMounts(e.Engine.Launch(ctx, l))
}

// Start implements agent.Runtime. It fails on a missing volume, and on a missing directory that is recorded.
func (e storageEngine) Start(ctx context.Context, id string) error {
	unlock := e.host.model.lock()
	var err error
	if k, exists := e.host.model.containers[id]; exists {
		for _, m := range k.mounts {
			if e.host.lacksRecorded(m) || (m.Type == "volume" && !e.host.exists(m)) {
				err = fmt.Errorf("start %s: %s does not exist", k.launch.Name, m.Place())
			}
		}
	}
	unlock()
	if err != nil {
		return err
	}
	return e.Engine.Start(ctx, id)
}

// Stop implements agent.Runtime.
func (e storageEngine) Stop(ctx context.Context, id string, grace time.Duration) error {
	e.host.releaseBeforeStop(id)
	return e.Engine.Stop(ctx, id, grace)
}

// List implements agent.Watcher.
func (e storageEngine) List(ctx context.Context) ([]agent.Container, error) {
	all, err := e.Engine.List(ctx)
	for n := range all {
		all[n] = e.host.model.withStorage(all[n])
	}
	return all, err
}

// Inspect implements agent.Watcher.
func (e storageEngine) Inspect(ctx context.Context, id string) (agent.Container, error) {
	return e.withMounts(e.Engine.Inspect(ctx, id))
}

// Limit implements agent.Limiter.
func (e storageEngine) Limit(ctx context.Context, id string, to state.Resources) (agent.Container, error) {
	return e.withMounts(e.Engine.Limit(ctx, id, to))
}

func (e storageEngine) withMounts(c agent.Container, err error) (agent.Container, error) {
	return e.host.model.withStorage(c), err
}

// withStorage returns a container with its Mounts and its Identity.
func (d *dataModel) withStorage(c agent.Container) agent.Container {
	defer d.lock()()
	c.Mounts = nil
	if k, exists := d.containers[c.ID]; exists {
		c.Identity = state.Identity{Hostname: k.hostname(), Directories: map[string]string{}}
		for _, m := range k.mounts {
			if !m.ReadOnly {
				c.Mounts = append(c.Mounts, state.Mount{Type: m.Type, Source: m.Source, Target: m.Target})
			}
			if c.Running && !k.host.unmounted.exists(pathOf(m)) {
				c.Identity.Directories[m.Target] = "on its disk"
			}
		}
	}
	return c
}

func (k *dataContainer) hostname() string { return cmp.Or(k.launch.Hostname, k.id) }

// checkHostname checks that a stateful service which has served from its storage starts under a name that it has had.
func (h *dataHost) checkHostname(l agent.Launch) {
	c := h.model.cluster
	s, _ := c.Service(l.Service)
	hasServed := slices.ContainsFunc(l.Storage, func(v state.Storage) bool { return v.Service == l.Service && v.Served })
	if hasServed && l.OwnsData && l.Revision == s.Hash && !s.HasStandby() && c.Supports(stateformat.SafeDefaults) && l.Hostname == "" {
		h.model.fail("same-hostname", "%s starts on its data with a new hostname", l.Instance)
	}
}
