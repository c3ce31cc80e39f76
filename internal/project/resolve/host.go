// Package resolve makes a revision an entire project. It resolves a compose file with
// the files and variables of a client, of the active revision and of this host, keeps the
// host's project directory in sync with the active revision, provides the copies that
// containers mount, and distributes the key that seals revisions.
package resolve

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// Host is the project directory of one host. It is safe for concurrent use.
type Host struct {
	// Survey calls Fingerprints on a host of the cluster. If it is nil, only this host's copies count.
	Survey func(ctx context.Context, h state.Host, names []string) (map[string]state.Fingerprint, error)

	file       compose.File
	dir        string
	side       compose.Side
	recordPath string
	secret     func(context.Context) ([]byte, error)
	wake       chan struct{}

	mu sync.Mutex
	// record is nil until it has been read.
	record *record
	// followed is set once Follow has handled the record's revision without error.
	followed bool
	// tracked lists the paths of the active revision's files, and consulted those that the
	// latest edit refers to.
	tracked, consulted []string
	// edited is the record to store if the latest edit is committed.
	edited record
}

// NewHost returns the Host for the daemon's compose file. secret returns the cluster's
// key for the IDs of files and variables.
func NewHost(file compose.File, stateDir string, secret func(context.Context) ([]byte, error)) *Host {
	return &Host{
		file: file, dir: filepath.Dir(file.Path), recordPath: filepath.Join(stateDir, "project.json"),
		secret: secret, wake: make(chan struct{}, 1),
	}
}

// record describes the directory as it was when it was last in sync with a revision.
// Anything that differs from it is an edit.
type record struct {
	Revision uint64 `json:"revision"`
	// Deferred is set if files wait for a rollout to finish; see defers.
	Deferred bool `json:"deferred,omitempty"`
	// Settings is a checksum of the daemon's directory and overrides. Environ has a checksum
	// of each variable of the daemon that the project mentions.
	Settings string            `json:"settings"`
	Environ  map[string]string `json:"environ,omitempty"`
	// Files is keyed by the name in the revision.
	Files map[string]entry `json:"files,omitempty"`
}

// entry describes one file of the directory.
type entry struct {
	stamp
	Kind state.InputKind `json:"kind,omitempty"`
	// Given holds the permissions that containers see, which may be wider than those on
	// the host.
	Given permissions `json:"given,omitzero"`
	// Stored is set if a revision has this content, Written if the daemon wrote it, and
	// Created if the daemon created the file.
	Stored  bool `json:"stored,omitempty"`
	Written bool `json:"written,omitempty"`
	Created bool `json:"created,omitempty"`
}

// stamp identifies the state of a regular file. It is zero if there is none.
type stamp struct {
	Sum  string      `json:"sum,omitempty"`
	Perm permissions `json:"perm,omitzero"`
}

func (s stamp) exists() bool { return s.Sum != "" }

type permissions struct {
	Mode uint32 `json:"mode"`
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
}

func permissionsOf(f state.BundleFile) permissions { return permissions{f.Mode, f.UID, f.GID} }

func (p permissions) file(name string, data []byte) state.BundleFile {
	return state.BundleFile{Name: name, Data: data, Mode: p.Mode, UID: p.UID, GID: p.GID}
}

// diskFile is a file as it is now. Its data is nil if the file is too large or unreadable.
type diskFile struct {
	stamp
	data []byte
}

func readDisk(path string) diskFile {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return diskFile{}
	}
	f := diskFile{Perm: permissions{Mode: uint32(info.Mode().Perm())}}
	if sys, ok := info.Sys().(*syscall.Stat_t); ok {
		f.Perm.UID = int(sys.Uid)
		f.Perm.GID = int(sys.Gid)
	}
	f.Sum = fmt.Sprintf("%d bytes at %d", info.Size(), info.ModTime().UnixNano())
	if info.Size() > compose.MaxFileSize {
		return f
	}
	// A revision stores the bytes as they are, so they are not decoded.
	if data, err := os.ReadFile(path); err == nil {
		f.Sum, f.data = checksum(data), data
	}
	return f
}

func checksum(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

// path returns this host's path of a file in a revision or bundle.
func (h *Host) path(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(h.dir, name)
}

// name is the inverse of path.
func (h *Host) name(path string) string {
	if rel, err := filepath.Rel(h.dir, path); err == nil && filepath.IsLocal(rel) {
		return rel
	}
	return path
}

// load returns the record, which the caller must not modify. The caller holds h.mu.
func (h *Host) load() (record, error) {
	if h.record != nil {
		return *h.record, nil
	}
	var r record
	data, err := os.ReadFile(h.recordPath)
	if err == nil {
		err = json.Unmarshal(data, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return r, fmt.Errorf("read the sync state of the project's files: %s: %w", h.recordPath, err)
	}
	h.record = &r
	return r, nil
}

// save replaces the record. The caller holds h.mu.
func (h *Host) save(r record) error {
	data, err := json.Marshal(r)
	if err == nil {
		err = durable.WriteFile(h.recordPath, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the sync state of the project's files: %w", err)
	}
	h.record = &r
	return nil
}

// word matches everything that could be the name of a variable.
var word = regexp.MustCompile(`[A-Za-z_][A-Za-z0-9_]+|[A-Za-z]`)

// newRecord returns a record without files for a spec.
func (h *Host) newRecord(spec state.Spec) record {
	r := record{
		Revision: spec.Revision, Environ: map[string]string{}, Files: map[string]entry{},
		Settings: checksum([]byte(strings.Join(append([]string{h.dir}, h.file.Overrides...), "\x00"))),
	}
	if spec.Inputs == nil {
		return r
	}
	words := word.FindAllString(spec.Source, -1)
	for _, f := range spec.Inputs.Files {
		if isParsed(f.Kind) {
			words = append(words, word.FindAllString(string(f.Data), -1)...)
		}
	}
	// Other variables, such as systemd's INVOCATION_ID, may differ at every start.
	for name, value := range variablesOf(h.file.Environ) {
		if name != "PWD" && name != "HOME" && (strings.HasPrefix(name, "COMPOSE_") || slices.Contains(words, name)) {
			r.Environ[name] = checksum([]byte(value))
		}
	}
	return r
}

// isParsed reports whether the spec is computed from files of a kind.
func isParsed(kind state.InputKind) bool { return kind == state.InputCompose || kind == state.InputEnv }

func variablesOf(pairs []string) map[string]string {
	all := map[string]string{}
	for _, pair := range pairs {
		if name, value, ok := strings.Cut(pair, "="); ok {
			all[name] = value
		}
	}
	return all
}

func pairsOf(variables map[string]string) (pairs []string) {
	for _, name := range slices.Sorted(maps.Keys(variables)) {
		pairs = append(pairs, name+"="+variables[name])
	}
	return pairs
}

// Paths returns the files whose change is an edit. The channel signals that the list has
// changed.
func (h *Host) Paths() ([]string, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Concat(h.tracked, h.consulted), h.wake
}

// watch replaces one of the lists that Paths returns. The caller holds h.mu.
func (h *Host) watch(list *[]string, paths []string) {
	if slices.Equal(*list, paths) {
		return
	}
	*list = paths
	select {
	case h.wake <- struct{}{}:
	default:
	}
}

// bindMounts returns the bind mounts of a spec's services.
func bindMounts(spec state.Spec) (all []state.Mount) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		for _, m := range spec.Services[name].Container.Mounts {
			if m.Type == "bind" {
				all = append(all, m)
			}
		}
	}
	return all
}

// within reports whether path is dir or is below it.
func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
