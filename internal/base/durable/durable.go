// Package durable writes files that survive a crash and a power loss.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/google/renameio/v2"
)

// WriteFile replaces a file atomically, and creates missing directories with mode 0700. When it
// returns nil, the file and its name are on the disk.
func WriteFile(path string, data []byte, mode fs.FileMode) error {
	dir := filepath.Dir(path)
	if err := MkdirAll(dir); err != nil {
		return err
	}
	// By default, the temporary file is in /tmp, where a crash would leave a copy of a secret.
	if err := renameio.WriteFile(path, data, mode, renameio.WithTempDir(dir)); err != nil {
		return err
	}
	return syncDir(dir)
}

// WritePrepared is like WriteFile in an existing directory. The file starts with mode 0600, and prepare
// can change its mode and owner before it gets its name.
func WritePrepared(path string, data []byte, prepare func(temporary string) error) (err error) {
	dir := filepath.Dir(path)
	file, err := renameio.NewPendingFile(path, renameio.WithTempDir(dir), renameio.WithStaticPermissions(0o600))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Cleanup()) }()
	if _, err := file.Write(data); err != nil {
		return err
	}
	if err := prepare(file.Name()); err != nil {
		return err
	}
	if err := file.CloseAtomicallyReplace(); err != nil {
		return err
	}
	return syncDir(dir)
}

// Symlink creates or replaces a symbolic link atomically.
func Symlink(target, link string) error {
	if err := renameio.Symlink(target, link); err != nil {
		return err
	}
	return syncDir(filepath.Dir(link))
}

// MkdirAll creates a directory and its missing parents with mode 0700.
func MkdirAll(dir string) error { return MkdirAllMode(dir, 0o700) }

// MkdirAllMode is MkdirAll with another mode.
func MkdirAllMode(dir string, mode fs.FileMode) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || parent == dir {
		return err
	}
	if err := MkdirAllMode(parent, mode); err != nil {
		return err
	}
	if err := os.Mkdir(dir, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
