// Package hostdir examines the directories of the host in which containers store data.
package hostdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// placeholders returns the entries that a new file system or a git checkout has in an unused directory.
func placeholders() []string { return []string{"lost+found", ".gitkeep", ".keep", ".gitignore"} }

// HasData reports whether a path is a directory with more than placeholders, or a regular file that is not empty.
func HasData(path string) (bool, error) {
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return false, nil
	case err != nil:
		return false, err
	case !info.IsDir():
		return info.Mode().IsRegular() && info.Size() > 0, nil
	}
	dir, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(len(placeholders()) + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("list %s: %w", path, err)
	}
	return slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(placeholders(), name) }), nil
}

// IsLost reports whether an empty directory has taken the place of the directory with an ID, as the mount
// point of a disk that is not mounted does.
func IsLost(path, id string) (bool, error) {
	if now := ID(path); id == "" || now == "" || now == id {
		return false, nil
	}
	hasData, err := HasData(path)
	return !hasData && err == nil, err
}
