package project

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/supervisor/state"
)

// sideDir returns the base directory for the relative paths of a side project.
func (h *Host) sideDir(project string) string { return filepath.Join(h.dir, ".projects", project) }

// RemoveSide removes the directory of a side project. The directory holds only data, so it stays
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
