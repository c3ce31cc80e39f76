package history

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// recordedProject identifies a side project that may have history on this host. It is stored in
// a file with the project's name, because the project may be removed while the host is down.
type recordedProject struct {
	Created time.Time `json:"created"`
	// Index is a Raft log index at which the project existed. A starting daemon has an older state.
	Index uint64 `json:"index"`
}

// gone reports whether the project has been removed, even if another now has its name.
func (r recordedProject) gone(c state.Cluster, name string) bool {
	p, ok := c.Projects.Get(name)
	return c.Index >= r.Index && (!ok || p.Removed() || !p.Created.Equal(r.Created))
}

// noteProjects remembers the projects for which rows are being buffered. The caller holds mu.
func (k *Recorder) noteProjects(c state.Cluster) {
	for name, p := range c.Projects.All() {
		if _, noted := k.buffered[name]; !noted && !p.Removed() {
			k.buffered[name] = recordedProject{p.Created, c.Index}
		}
	}
}

// dropRemovedProjects deletes the metrics and decisions of the side projects that have been removed.
// It must precede every write and read.
func (k *Recorder) dropRemovedProjects() error {
	if k.Cluster == nil {
		return nil // the Recorder only reads decisions
	}
	k.projectFiles.Lock()
	defer k.projectFiles.Unlock()
	if err := k.loadProjects(); err != nil {
		return fmt.Errorf("read the projects of the history: %w", err)
	}
	k.mu.Lock()
	c, _ := k.Cluster.Current()
	k.noteProjects(c)
	all := maps.Clone(k.buffered)
	k.mu.Unlock()
	maps.Copy(all, k.stored)
	for name, p := range all {
		if p.gone(c, name) {
			if err := k.dropProject(name); err != nil {
				return fmt.Errorf("delete the history of project %s: %w", name, err)
			}
		}
	}
	return nil
}

func (k *Recorder) projectFile(name string) string { return filepath.Join(k.Dir, "projects", name) }

func (k *Recorder) loadProjects() error {
	if k.stored != nil {
		return nil
	}
	files, err := os.ReadDir(k.projectFile(""))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	stored := map[string]recordedProject{}
	for _, f := range files {
		var p recordedProject
		size, err := scan(k.projectFile(f.Name()), func(text []byte) error { return json.Unmarshal(text, &p) })
		if err != nil {
			return err
		}
		if size > 0 {
			stored[f.Name()] = p
		}
	}
	k.stored = stored
	return nil
}

// storeProjects drops the removed projects, and writes the files of new projects.
func (k *Recorder) storeProjects() error {
	if err := k.dropRemovedProjects(); err != nil {
		return err
	}
	k.projectFiles.Lock()
	defer k.projectFiles.Unlock()
	k.mu.Lock()
	buffered := maps.Clone(k.buffered)
	k.mu.Unlock()
	for name, p := range buffered {
		if _, ok := k.stored[name]; ok {
			continue
		}
		text, err := json.Marshal(p)
		if err == nil {
			err = newWriter().append(k.projectFile(name), text)
		}
		if err != nil {
			return fmt.Errorf("record project %s: %w", name, err)
		}
		k.stored[name] = p
	}
	return nil
}

func (k *Recorder) dropProject(name string) error {
	if err := errors.Join(k.series.dropProject(name), k.Decisions.dropProject(name)); err != nil {
		return err
	}
	if err := remove(k.projectFile(name)); err != nil {
		return err
	}
	delete(k.stored, name)
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.buffered, name)
	return nil
}

// ofProject reports whether a file or directory is named after a service or instance of a side project.
func ofProject(path, project string) bool {
	kind, name, _ := strings.Cut(strings.TrimPrefix(filepath.Base(path), poolKindPrefix), "-")
	return kind != exchange.OfHost && strings.HasPrefix(name, state.Qualify(project, ""))
}

// removeOfProject removes a project's entries among those below dir that match a pattern.
func removeOfProject(dir, pattern, project string) error {
	paths, err := fs.Glob(os.DirFS(dir), pattern)
	for _, path := range paths {
		if ofProject(path, project) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, path)))
		}
	}
	return err
}

func (s *Series) dropProject(project string) (err error) {
	s.disk.Lock()
	defer s.disk.Unlock()
	s.mu.Lock()
	for subject := range s.openRows {
		if ofProject(s.path(tiers[0], 0, subject), project) {
			delete(s.openRows, subject)
		}
	}
	maps.DeleteFunc(s.pending, func(path string, _ *block) bool { return ofProject(path, project) })
	s.mu.Unlock()
	s.written.forget(func(path string) bool { return ofProject(path, project) })
	for _, t := range tiers {
		err = errors.Join(err, removeOfProject(s.dir, t.name+"/*/*", project))
	}
	return err
}

func (t *Tape) dropProject(project string) error {
	t.disk.Lock()
	defer t.disk.Unlock()
	t.mu.Lock()
	maps.DeleteFunc(t.last, func(service string, _ *lastEntry) bool { return ofProject(t.serviceDir(service), project) })
	maps.DeleteFunc(t.pending, func(path string, _ []entry) bool { return ofProject(filepath.Dir(path), project) })
	t.mu.Unlock()
	t.written.forget(func(path string) bool { return ofProject(filepath.Dir(path), project) })
	return removeOfProject(t.dir, "*", project)
}

// withoutRemovedProjects drops the events of side projects that no longer exist, or that had the name
// of an existing project.
func withoutRemovedProjects(c state.Cluster, events []state.Event) []state.Event {
	return slices.DeleteFunc(events, func(e state.Event) bool {
		p, ok := c.Projects.Get(e.Project)
		return e.Project != "" && (!ok || e.At.Before(p.Created))
	})
}

// recordedServices returns the services that get rows. A project that sleeps without instances
// has nothing to measure.
func recordedServices(c state.Cluster) iter.Seq2[string, state.Service] {
	return func(yield func(string, state.Service) bool) {
		projects := []string{""}
		for name := range c.Projects.All() {
			if !c.ProjectAsleep(name) || hasInstances(c, name) {
				projects = append(projects, name)
			}
		}
		for _, project := range projects {
			for name, s := range c.In(project).Spec.Services {
				if !yield(name, s) {
					return
				}
			}
		}
	}
}

func hasInstances(c state.Cluster, project string) bool {
	for id := range c.Instances.Prefix(state.Qualify(project, "")) {
		if c.ProjectOf(id) == project {
			return true
		}
	}
	return false
}
