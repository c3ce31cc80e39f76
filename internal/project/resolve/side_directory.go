package resolve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/state"
)

// sideDir returns the base directory for the relative paths of a side project.
func (h *Host) sideDir(project string) string { return filepath.Join(h.dir, ".projects", project) }

// RemoveSide removes the directory of a side project. The directory holds data and backup keys, so it stays
// unless data is set or it is empty. Copies removes the files that are part of revisions.
func (h *Host) RemoveSide(project string, data bool) error {
	if err := state.CheckProjectName(project); err != nil {
		return err
	}
	dir := h.sideDir(project)
	entries, err := os.ReadDir(dir)
	if err == nil && (data || len(entries) == 0) {
		err = os.RemoveAll(dir)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove the directory of project %s: %w", project, err)
	}
	return nil
}

// writeSideKeys writes the files of side projects that the daemon opens by path, such as backup keys.
func writeSideKeys(c state.Cluster) error {
	var errs []error
	for p := range c.Projects.Values() {
		if in := p.Spec.Inputs; in != nil {
			for _, f := range in.Files {
				if (f.Kind == state.InputKey && filepath.IsLocal(f.Name)) || isBackupKey(p.Spec, f) {
					errs = append(errs, writeKey(in.Dir, f))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// isBackupKey also finds a key that is stored as a secret, because a container mounts it too.
func isBackupKey(spec state.Spec, f state.InputFile) bool {
	path := filepath.Join(spec.Inputs.Dir, f.Name)
	return path == spec.Backup.Identity || path == spec.Backup.S3Credentials
}

func writeKey(dir string, f state.InputFile) error {
	path := filepath.Join(dir, f.Name)
	if !within(resolved(path), resolved(dir)) {
		return fmt.Errorf("%s is not written, because a link leads out of the project's directory", path)
	}
	switch disk := readDisk(path); {
	case disk.Sum == checksum(f.Data), disk.exists() && f.Writable:
		return nil
	case disk.exists():
		// Older backups may need the key.
		if err := os.Rename(path, asideName(path, "replaced")); err != nil {
			return err
		}
	}
	return writeFile(path, f.Data, permissions{0o600, os.Geteuid(), os.Getegid()})
}
