package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/hostdir"
	"github.com/supervisord/supervisord/internal/state"
)

// Records is what the cluster has recorded about the storage of this host.
type Records interface {
	// Expected returns the storage that must not be created again if it is missing.
	Expected() []state.Storage
	// Keeps reports whether an anonymous volume must outlive a container that was
	// created from a revision of a service.
	Keeps(service, revision string, m state.Mount) bool
	// KeepsWrites is like Keeps, for a volume that the container has written to.
	KeepsWrites(service, revision string, m state.Mount) bool
}

// dataMounts returns the writable mounts of a container that may hold data.
func dataMounts(c container.InspectResponse) (all []state.Mount) {
	for _, m := range c.Mounts {
		if m.RW && (m.Type == mount.TypeVolume || (m.Type == mount.TypeBind && (holdsData(m.Source) || isDatabaseFile(m.Source)))) {
			all = append(all, state.Mount{Type: string(m.Type), Source: cmp.Or(m.Name, m.Source), Target: path.Clean(m.Destination)})
		}
	}
	slices.SortFunc(all, func(a, b state.Mount) int { return cmp.Compare(a.Target, b.Target) })
	return all
}

func isDatabaseFile(name string) bool {
	return slices.Contains([]string{".db", ".sqlite", ".sqlite3"}, path.Ext(name))
}

// createdVolumes returns the anonymous volumes that Docker created with a container.
func createdVolumes(c container.InspectResponse) (all []state.Mount) {
	for _, m := range c.Mounts {
		volume := state.Mount{Type: string(m.Type), Source: m.Name, Target: path.Clean(m.Destination)}
		named := slices.ContainsFunc(c.HostConfig.Mounts, func(own mount.Mount) bool { return own.Source == m.Name })
		if volume.IsAnonymous() && !named {
			all = append(all, volume)
		}
	}
	return all
}

// removeInstance removes an instance's container and its scratch volumes. Anonymous
// volumes that hold data stay, as do all volumes of an adopted container.
func (e *Engine) removeInstance(ctx context.Context, c container.InspectResponse) error {
	if !e.createdByCluster(c) {
		return e.deleteWith(ctx, c.ID, false)
	}
	created := createdVolumes(c)
	scratch := slices.DeleteFunc(slices.Clone(created), func(m state.Mount) bool { return e.keepsVolume(ctx, c, m) })
	all := len(scratch) == len(created)
	if err := e.deleteWith(ctx, c.ID, all); err != nil || all {
		return err
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	for _, m := range scratch {
		if err := e.removeVolume(short, m.Source); err != nil && !cerrdefs.IsNotFound(err) {
			return fmt.Errorf("remove scratch volume %s: %w", m.Source, err)
		}
	}
	return nil
}

// keepsVolume reports whether an anonymous volume must outlive a container. If in doubt, it must.
func (e *Engine) keepsVolume(ctx context.Context, c container.InspectResponse, m state.Mount) bool {
	service, revision := c.Config.Labels[LabelService], c.Config.Labels[LabelRevision]
	started, err := parseTimestamp(c.State.StartedAt)
	switch {
	case e.records == nil, err == nil && started.IsZero():
		return false
	case e.records.Keeps(service, revision, m):
		return true
	case !e.records.KeepsWrites(service, revision, m):
		return false
	}
	var dir string
	var written bool
	created, invalid := parseTimestamp(c.Created)
	if err = errors.Join(err, invalid); err == nil {
		dir, err = e.hostPath(ctx, m)
	}
	if err == nil {
		written, err = hostdir.WasWritten(dir, created, started)
	}
	if written || err != nil {
		e.log.WarnContext(ctx, "keeping an anonymous volume that no other container will mount; use a named volume or a tmpfs",
			"service", service, "volume", m.Source, "target", m.Target, "err", err)
	}
	return written || err != nil
}

// expects reports whether the cluster has recorded a volume on this host.
func (e *Engine) expects(volume string) bool {
	return e.records != nil && slices.ContainsFunc(e.records.Expected(), func(s state.Storage) bool {
		return s.Type == string(mount.TypeVolume) && s.Source == volume
	})
}

// VolumePath returns the directory in which Docker stores a volume. If the volume
// does not exist, ok is false. The path is empty if another driver or machine stores
// the volume.
func (e *Engine) VolumePath(ctx context.Context, name string) (dir string, ok bool, err error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	v, err := e.api().VolumeInspect(short, name)
	switch {
	case cerrdefs.IsNotFound(err):
		return "", false, nil
	case err != nil:
		return "", false, failure(ctx, err, "inspect volume %s", name)
	case v.Driver != "local" || len(v.Options) > 0:
		return "", true, nil
	}
	return v.Mountpoint, true, nil
}

// HasFiles reports whether a directory of a container has any entry but lost+found.
// The container need not be running.
func (e *Engine) HasFiles(ctx context.Context, id, dir string) (bool, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	// The trailing dot makes Docker follow a symbolic link to the directory.
	some, err := Data{engine: e}.holds(short, id, dir+"/.")
	if err != nil {
		return false, failure(ctx, err, "read %s of container %.12s", dir, id)
	}
	return some, nil
}

// requireStorage checks that the recorded volumes of a launch exist, and returns the
// launch with its recorded directories marked as required. Docker checks those,
// because the daemon's sandbox hides parts of the file system.
func (e *Engine) requireStorage(ctx context.Context, l agent.Launch) (agent.Launch, error) {
	l.Spec.Mounts = slices.Clone(l.Spec.Mounts)
	for _, s := range l.Storage {
		if s.Type == string(mount.TypeBind) {
			for n, m := range l.Spec.Mounts {
				l.Spec.Mounts[n].MustExist = m.MustExist || (m.Source == s.Source && !isTemporary(s))
			}
			continue
		}
		_, exists, err := e.VolumePath(ctx, s.Source)
		if err != nil {
			return l, err
		}
		if !exists {
			return l, &agent.MissingStorageError{Storage: s, Fault: state.StorageAbsent}
		}
	}
	return l, nil
}

// isTemporary reports whether a directory may be created again. A reboot clears temporary
// directories, which matters only to a database.
func isTemporary(s state.Storage) bool {
	return !s.Filled && (strings.HasPrefix(s.Source, "/tmp/") || strings.HasPrefix(s.Source, "/var/tmp/"))
}

// expectedIn returns the recorded storage that is within the mounts.
func (e *Engine) expectedIn(mounts []state.Mount) []state.Storage {
	if e.records == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(e.records.Expected()), func(s state.Storage) bool { return !s.Mount().Within(mounts) })
}

// checkExists returns an *agent.MissingStorageError if storage does not exist. To check
// directories, it creates a container of an image that this host has, and never starts it.
func (e *Engine) checkExists(ctx context.Context, image string, storage []state.Storage) error {
	l := agent.Launch{Storage: storage}
	if _, err := e.requireStorage(ctx, l); err != nil {
		return err
	}
	h := HelperSpec{ServiceData: true}
	for n, s := range storage {
		if s.Type == string(mount.TypeBind) && !isTemporary(s) {
			h.Mounts = append(h.Mounts, mount.Mount{Type: mount.TypeBind, Source: s.Source, Target: path.Join(dataRoot, strconv.Itoa(n)), ReadOnly: true})
		}
	}
	if len(h.Mounts) == 0 {
		return nil
	}
	late, cancel := outlive(ctx, settleFor)
	defer cancel()
	h.Config = container.Config{Image: image, Cmd: []string{"-"}, Labels: map[string]string{LabelScratch: e.cluster}}
	id, err := e.createHelper(late, h)
	if err != nil {
		return missingDirectory(l, err)
	}
	return e.deleteWith(late, id, true)
}

// checkNested checks the recorded directories that a launch does not mount itself, but that are
// inside or around its mounts. Docker would start the container without them, or create them.
func (e *Engine) checkNested(ctx context.Context, l agent.Launch) error {
	nested := slices.DeleteFunc(slices.Clone(l.Storage), func(s state.Storage) bool {
		return slices.ContainsFunc(l.Spec.Mounts, func(m state.Mount) bool { return m.Source == s.Source })
	})
	err := e.checkExists(ctx, l.Spec.Image, nested)
	if noImage(err) {
		if err = acquire(ctx, e, l.Spec.Source()); err == nil {
			err = e.checkExists(ctx, l.Spec.Image, nested)
		}
	}
	return err
}

// checkRestart checks the recorded directories of an exited instance. Docker would create a
// missing one again if it was not yet recorded at the launch, or if it is relabeled.
func (e *Engine) checkRestart(ctx context.Context, c container.InspectResponse) error {
	if e.records == nil || c.Config.Labels[LabelService] == "" {
		return nil
	}
	var mounted []state.Mount
	for _, m := range c.Mounts {
		mounted = append(mounted, state.Mount{Type: string(m.Type), Source: cmp.Or(m.Name, m.Source), ReadOnly: !m.RW})
	}
	s := state.Service{Stateful: true, Container: state.Container{Mounts: mounted}}
	needed := slices.DeleteFunc(slices.Clone(e.records.Expected()), func(v state.Storage) bool { return !state.Spec{}.Needs(s, v.Mount()) })
	if err := e.checkDirectories(ctx, needed); err != nil {
		return err
	}
	return e.checkExists(ctx, c.Image, needed)
}

// missingDirectory translates Docker's error for a recorded directory that does not
// exist. It returns other errors unchanged.
func missingDirectory(l agent.Launch, err error) error {
	for _, s := range l.Storage {
		if strings.HasSuffix(err.Error(), "bind source path does not exist: "+s.Source) {
			return &agent.MissingStorageError{Storage: s, Fault: state.StorageAbsent}
		}
	}
	return err
}

// checkData checks, before a database starts, that the database will find the files
// it had. Otherwise the image's entrypoint would initialize an empty one.
func (e *Engine) checkData(ctx context.Context, l agent.Launch, id string) error {
	filled := slices.DeleteFunc(slices.Clone(l.Storage), func(s state.Storage) bool { return !s.Filled || s.Service != l.Service })
	if len(filled) == 0 {
		return nil
	}
	for _, s := range filled {
		some, err := e.HasFiles(ctx, id, s.Target)
		if err != nil {
			return err
		}
		if !some {
			return &agent.MissingStorageError{Storage: s, Fault: state.StorageEmpty}
		}
	}
	c, err := e.inspectAny(ctx, id)
	if err != nil {
		return fmt.Errorf("inspect its volumes: %w", err)
	}
	var errs []error
	for _, m := range createdVolumes(c) {
		if !state.IsScratchPath(m.Target) {
			errs = append(errs, fmt.Errorf("the image declares a new, empty volume at %s, but the data of %s is in %s at %s; mount the data there, or deploy with --change-storage %s",
				m.Target, l.Service, filled[0].Mount().Place(), filled[0].Target, l.Service))
		}
	}
	return errors.Join(errs...)
}
