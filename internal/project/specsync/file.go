package specsync

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/base/text"
)

// File is this host's compose file together with its sync record.
type File interface {
	// Read returns the file's text, or fs.ErrNotExist if the file is missing.
	Read() (string, error)
	// Write replaces the text.
	Write(text string) error
	// Aside saves text next to the file and returns the path.
	Aside(text string, at time.Time) (path string, err error)
	// Synced returns the record last stored by Sync, or the zero value if there
	// is none.
	Synced() (Synced, error)
	// Sync records the spec that the file was last in sync with.
	Sync(Synced) error
}

// Synced records the cluster spec that a host's file was last in sync with.
type Synced struct {
	// Revision is the spec's revision, which is the base of any edit.
	Revision uint64 `json:"revision"`
	// Text is the file's text, or its checksum if the cluster encrypts revisions.
	Text string `json:"text"`
	// Hash is the hash of the spec as parsed on this host, with its own
	// variables and env files. It is "" if the file has not been parsed since
	// it was written.
	Hash string `json:"hash,omitempty"`
	// Inputs is the encoded Edit.Inputs that Hash was computed from.
	Inputs string `json:"inputs,omitempty"`
}

// DiskFile is a File on disk. Its sync record is in the state directory.
type DiskFile struct {
	path   string
	memory string
}

const memoryFile = "compose.json"

// NewDiskFile returns the DiskFile for a compose file and a state directory.
func NewDiskFile(config, stateDir string) DiskFile {
	return DiskFile{path: config, memory: filepath.Join(stateDir, memoryFile)}
}

// Read implements File.
func (f DiskFile) Read() (string, error) {
	data, err := text.ReadFile(f.path)
	return string(data), err
}

// Write implements File. It preserves the file's mode. If the path is a
// symlink, Write replaces its target.
func (f DiskFile) Write(text string) error {
	path, err := filepath.EvalSymlinks(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		path, err = f.path, durable.MkdirAllMode(filepath.Dir(f.path), 0o755)
	}
	if err != nil {
		return fmt.Errorf("write the compose file: %w", err)
	}
	if err := durable.WriteFile(path, []byte(text), f.mode(path)); err != nil {
		return fmt.Errorf("write the compose file: %w", err)
	}
	return nil
}

// mode returns a file's permissions. A new file is private to its owner, since
// it may hold passwords.
func (f DiskFile) mode(path string) fs.FileMode {
	if info, err := os.Stat(path); err == nil {
		return info.Mode().Perm()
	}
	return 0o600
}

// Aside implements File. The name includes the UTC time in milliseconds and
// lacks a compose file extension.
func (f DiskFile) Aside(text string, at time.Time) (string, error) {
	path := f.path + ".conflict-" + at.UTC().Format("20060102T150405.000Z")
	if err := durable.WriteFile(path, []byte(text), f.mode(f.path)); err != nil {
		return "", fmt.Errorf("save the edit next to the compose file: %w", err)
	}
	return path, nil
}

// Synced implements File.
func (f DiskFile) Synced() (s Synced, err error) {
	data, err := os.ReadFile(f.memory)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, fmt.Errorf("read the compose file's sync state: %w", err)
	}
	if err := json.Unmarshal(data, &s); err != nil {
		return s, fmt.Errorf("read the compose file's sync state: %s: %w", f.memory, err)
	}
	return s, nil
}

// Sync implements File.
func (f DiskFile) Sync(s Synced) error {
	data, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(f.memory, data, 0o600); err != nil {
		return fmt.Errorf("save the compose file's sync state: %w", err)
	}
	return nil
}
