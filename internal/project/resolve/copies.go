package resolve

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Copies provides the files that containers mount. Each content has its own path, so an
// instance sees the files of its revision whatever is deployed later.
type Copies struct {
	Host    string
	Cluster follow.Cluster
	// Dir is on a file system in memory. Such file systems are usually mounted with noexec,
	// so programs are in ProgramDir instead.
	Dir, ProgramDir string
	// EditDir records the last state.Mount.Edit of each writable file.
	EditDir string
	Log     *slog.Logger

	mu sync.Mutex
	// held lists the specs that are in use although no revision has them.
	held []*state.Spec
}

// Hold provides the files of a spec that is not committed, until the returned function is called.
func (k *Copies) Hold(spec state.Spec) (release func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.held = append(k.held, &spec)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.held = slices.DeleteFunc(k.held, func(s *state.Spec) bool { return s == &spec })
		c, _ := k.Cluster.Current()
		used := k.used(c)
		for _, m := range bindMounts(spec) {
			if m.Copy.ID == "" || used[m.Copy.Name()] {
				continue
			}
			err := errors.Join(os.RemoveAll(filepath.Join(k.Dir, m.Copy.Name())), os.RemoveAll(filepath.Join(k.ProgramDir, m.Copy.Name())))
			if err != nil {
				k.Log.Warn("a copy of a mounted file remains until the next deploy", "err", err)
			}
		}
	}
}

// specs returns the specs whose files may be mounted, starting with the active one. It needs the lock.
func (k *Copies) specs(c state.Cluster) []state.Spec {
	all := c.AllSpecs()
	for _, spec := range k.held {
		all = append(all, *spec)
	}
	return all
}

// used returns the names of the copies that may be mounted. It needs the lock.
func (k *Copies) used(c state.Cluster) map[string]bool {
	used := map[string]bool{}
	for _, spec := range k.specs(c) {
		for _, m := range bindMounts(spec) {
			used[m.Copy.Name()] = true
		}
	}
	return used
}

// Source prepares a bind mount and returns the path to mount. Docker does not restart our
// containers, so every start after a reboot passes through here.
func (k *Copies) Source(m state.Mount) (string, error) {
	c, _ := k.Cluster.Current()
	if m.Copy.ID == "" {
		return m.Source, k.seed(c, m)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	path, err := k.write(c, m.Copy)
	if err != nil {
		return "", fmt.Errorf("write the revision's copy of %s on %s: %w", m.Source, k.Host, err)
	}
	return path, nil
}

func (k *Copies) write(c state.Cluster, want state.FileCopy) (string, error) {
	specs := k.specs(c)
	for _, spec := range specs {
		for _, d := range directoriesOf(spec) {
			if d.ID == want.ID {
				return k.writeDirectory(*spec.Inputs, d, want.Name())
			}
		}
	}
	f, ok := findFile(specs, func(_ state.Inputs, f state.InputFile) bool { return f.ID == want.ID })
	if !ok {
		return "", errors.New("no retained revision has it")
	}
	dir := k.Dir
	if isProgram(f, want.Mode) {
		dir = k.ProgramDir
	}
	path := filepath.Join(dir, want.Name())
	if readDisk(path).Sum == checksum(f.Data) {
		return path, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return path, writeFile(path, f.Data, permissions{want.Mode, want.UID, want.GID})
}

// isProgram reports whether a container may have to execute a file that it sees with the given mode.
func isProgram(f state.InputFile, mode uint32) bool {
	switch {
	case bytes.HasPrefix(f.Data, []byte("\x7fELF")):
		return true
	case mode&0o111 == 0, f.Kind == state.InputSecret, f.Kind == state.InputKey, f.Kind == state.InputEnv:
		return false
	}
	return true
}

// findFile returns the first matching file of some specs.
func findFile(specs []state.Spec, matches func(state.Inputs, state.InputFile) bool) (state.InputFile, bool) {
	for _, spec := range specs {
		if spec.Inputs == nil {
			continue
		}
		for _, f := range spec.Inputs.Files {
			if matches(*spec.Inputs, f) {
				return f, true
			}
		}
	}
	return state.InputFile{}, false
}

// seed creates a file that containers write to if this host has never had it, and otherwise delivers its edit.
func (k *Copies) seed(c state.Cluster, m state.Mount) error {
	path := filepath.Clean(m.Source)
	f, view, dir, ok := seedOf(c, m)
	if !ok {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch entries, err := os.ReadDir(path); {
	case errors.Is(err, fs.ErrNotExist):
		if slices.ContainsFunc(c.ExpectedStorage(k.Host), func(s state.Storage) bool { return isLost(s, path) }) {
			// The launch reports the missing data.
			return nil
		}
	case err != nil && within(resolved(path), resolved(dir)):
		if err := k.deliverOnce(view, m, f); err != nil {
			return fmt.Errorf("update %s on %s: %w", path, k.Host, err)
		}
		return nil
	case err != nil, len(entries) > 0:
		return nil
	}
	if !within(resolved(path), resolved(dir)) {
		return fmt.Errorf("%s is missing on %s, and is not created because it is outside the project directory", path, k.Host)
	}
	if err := writeFile(path, f.Data, permissionsOf(f.BundleFile)); err != nil {
		return fmt.Errorf("create %s on %s: %w", path, k.Host, err)
	}
	return k.deliverOnce(view, m, f)
}

// isLost reports whether recorded storage that is or contains path does not exist. Writing
// the file would create the storage again.
func isLost(s state.Storage, path string) bool {
	_, err := os.Stat(s.Source)
	return s.Type == "bind" && within(path, s.Source) && err != nil
}

// NewStep returns the step that removes the copies that no retained revision has. It also
// restores those of this host's containers after a reboot, for docker start and docker cp.
// settled reports whether the state is current.
func (k *Copies) NewStep(settled func() bool) follow.Step {
	type version struct {
		generation, canary uint64
		settled            bool
	}
	var last version
	return func(ctx context.Context, c state.Cluster) follow.Next {
		// A host without a leader restarts its containers, so they need their files even then.
		if now := (version{c.Generation(), c.Canary.ID, settled()}); now != last {
			last = now
			if err := k.tidy(now.settled); err != nil {
				k.Log.WarnContext(ctx, "cannot update the copies of mounted files", "err", err)
			}
		}
		return follow.Next{}
	}
}

func (k *Copies) tidy(prune bool) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	c, _ := k.Cluster.Current()
	var errs []error
	for i := range c.Instances.Values() {
		s, _ := c.Definition(i.Service, i.Revision)
		for _, m := range s.Container.Mounts {
			if i.Host == k.Host && i.Container != "" && m.Copy.ID != "" {
				_, err := k.write(c, m.Copy)
				errs = append(errs, err)
			}
		}
	}
	if !prune {
		return errors.Join(errs...)
	}
	errs = append(errs, writeSideKeys(c))
	used := k.used(c)
	for _, dir := range []string{k.Dir, k.ProgramDir} {
		entries, err := os.ReadDir(dir)
		if !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
		for _, e := range entries {
			if !used[e.Name()] {
				errs = append(errs, os.RemoveAll(filepath.Join(dir, e.Name())))
			}
		}
	}
	return errors.Join(errs...)
}
