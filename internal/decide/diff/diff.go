// Package diff compares two specs, and predicts the effect of a change on a cluster. It is
// pure. Its results have only the values that filekeys calls public, because variables, files,
// commands and labels may hold secrets.
package diff

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Diff lists the differences between two revisions.
type Diff struct {
	From uint64 `json:"from"`
	// To is 0 in a dry run.
	To uint64 `json:"to"`
	// Same reports that nothing differs, not even the text of the compose file.
	Same bool `json:"same,omitempty"`
	// Project is set if the project's name differs.
	Project *Pair `json:"project,omitempty"`
	// Services lists the services that differ or are affected, sorted by name.
	Services []Service `json:"services"`
	// Settings names the top-level settings that differ.
	Settings []string `json:"settings,omitempty"`
	// Values lists the top-level keys of the compose file that differ.
	Values []Value `json:"values,omitempty"`
	// Variables and Files name the project's variables and files that differ.
	Variables []string `json:"variables,omitempty"`
	Files     []string `json:"files,omitempty"`
	// Jobs lists the jobs that would run. It and Confirm are set only if From is the
	// active revision.
	Jobs []string `json:"jobs,omitempty"`
	// Resumes is set if the deploy continues the paused release.
	Resumes bool `json:"resumes,omitempty"`
	// Confirm is set if the change would be rejected without a confirmation.
	Confirm  *Confirm `json:"confirm,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

// Pair is a value before and after a change.
type Pair struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// Confirm describes a change of storage or project that an operator must confirm.
type Confirm struct {
	Reason string `json:"reason"`
	// Flags are the command-line flags that confirm the change.
	Flags string `json:"flags"`
}

// Change is the kind of difference in a service.
type Change string

// The kinds of differences.
const (
	Added   Change = "added"
	Removed Change = "removed"
	Changed Change = "changed"
	// Unchanged is a service whose definition stays, but whose instances or clients are affected.
	Unchanged Change = "unchanged"
)

// Service lists the differences in one service.
type Service struct {
	Name      string `json:"name"`
	Change    Change `json:"change"`
	Image     *Pair  `json:"image,omitempty"`
	Variables Names  `json:"variables,omitzero"`
	// Files has paths in the container.
	Files Names `json:"files,omitzero"`
	// Storage describes volumes and host directories with their targets.
	Storage Names `json:"storage,omitzero"`
	// Settings names the other settings that differ.
	Settings []string `json:"settings,omitempty"`
	// Values lists the service's keys in the compose file that differ, other than its image and its variables.
	Values []Value `json:"values,omitempty"`
	// Started is set for a service that a down has stopped and an up starts. Stopped is set for one that stays stopped.
	Started bool `json:"started,omitempty"`
	Stopped bool `json:"stopped,omitempty"`
	// Instances is set only if the comparison starts from the active revision.
	Instances *Instances `json:"instances,omitempty"`
	// Downtime is the reason why the service becomes unavailable, or empty if it does not.
	Downtime Downtime `json:"downtime,omitempty"`
	// Dependency names the service that causes the downtime, if that is another.
	Dependency string `json:"dependency,omitempty"`
	// LastStart is the duration of the service's most recent start in seconds, which is an
	// estimate of its downtime. It is omitted if there is no downtime or no record.
	LastStart float64 `json:"last_start_seconds,omitempty"`
}

// Names lists what a change adds, changes and removes. The lists are sorted.
type Names struct {
	Added   []string `json:"added,omitempty"`
	Changed []string `json:"changed,omitempty"`
	Removed []string `json:"removed,omitempty"`
}

// All returns all names, sorted.
func (n Names) All() []string {
	return slices.Sorted(slices.Values(slices.Concat(n.Added, n.Changed, n.Removed)))
}

// Between compares two specs.
func Between(from, to state.Spec) (Diff, error) {
	inputs := state.ChangedInputs(from, to)
	d := Diff{From: from.Revision, To: to.Revision, Same: from.Same(to), Services: []Service{}, Variables: inputs.Variables, Files: inputs.Files}
	if from.Project != to.Project && from.Project != "" {
		d.Project = &Pair{from.Project, to.Project}
	}
	for _, name := range union(from.Services, to.Services) {
		s, differs, err := compareService(name, from, to)
		if err != nil {
			return d, fmt.Errorf("compare %s: %w", name, err)
		}
		if differs {
			d.Services = append(d.Services, s)
		}
	}
	if err := d.addValues(from, to); err != nil {
		return d, err
	}
	from.Services, from.Inputs, to.Services, to.Inputs = nil, nil, nil, nil
	var err error
	d.Settings, err = changedFields(from, to, "revision", "hash", "source", "project")
	return d, err
}

func compareService(name string, from, to state.Spec) (s Service, differs bool, err error) {
	old, had := from.Services[name]
	now, has := to.Services[name]
	s = Service{Name: name, Change: Changed}
	s.Variables = compare(variables(old), variables(now))
	s.Files = compare(files(old), files(now))
	s.Storage = compare(storage(old), storage(now))
	if old.Container.Image != now.Container.Image {
		s.Image = &Pair{old.Container.Image, now.Container.Image}
	}
	switch {
	case !had:
		s.Change = Added
		return s, true, nil
	case !has:
		s.Change = Removed
		s.Variables = Names{}
		s.Files = Names{}
		if !old.Once() {
			s.Downtime = DowntimeRemoved
		}
		return s, true, nil
	}
	if s.Settings, err = changedSettings(old, now); err != nil {
		return s, false, err
	}
	if old.Hash != now.Hash && !state.OnlyLimits(old, now) {
		s.Downtime = downtime(now, minimum(old))
	}
	return s, old.Hash != now.Hash || len(s.Settings) > 0, nil
}

// changedSettings names the settings of a service that differ, other than those that have
// their own field in Service.
func changedSettings(old, now state.Service) ([]string, error) {
	service, err := changedFields(old, now, "name", "hash", "container", "declared", "stateful", "one_host", "mounted_files", "explicit_grace")
	if err != nil {
		return nil, err
	}
	container, err := changedFields(old.Container, now.Container, "image", "named", "digest", "environment", "files", "mounts", "settings")
	if err != nil {
		return nil, err
	}
	rare, err := changedFields(old.Container.Settings, now.Container.Settings)
	if len(compare(tmpfs(old), tmpfs(now)).All()) > 0 {
		rare = append(rare, "tmpfs")
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(service, container, rare)))), err
}

// changedFields returns the JSON names of the fields that differ between two structs.
// Comparing the encodings covers fields that are added later, and treats empty and
// missing lists alike.
func changedFields[T any](a, b T, ignored ...string) ([]string, error) {
	var both [2]map[string]string
	for n, v := range []T{a, b} {
		var fields map[string]json.RawMessage
		text, err := json.Marshal(v)
		if err == nil {
			err = json.Unmarshal(text, &fields)
		}
		if err != nil {
			return nil, err
		}
		both[n] = map[string]string{}
		for name, value := range fields {
			if !slices.Contains(ignored, name) {
				both[n][name] = string(value)
			}
		}
	}
	return compare(both[0], both[1]).All(), nil
}

func compare[V comparable](old, now map[string]V) (n Names) {
	for _, key := range union(old, now) {
		was, had := old[key]
		switch is, has := now[key]; {
		case !had:
			n.Added = append(n.Added, key)
		case !has:
			n.Removed = append(n.Removed, key)
		case was != is:
			n.Changed = append(n.Changed, key)
		}
	}
	return n
}

// union returns the sorted keys of two maps.
func union[V any](a, b map[string]V) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}

func variables(s state.Service) map[string]string {
	all := map[string]string{}
	for _, pair := range s.Container.Environment {
		name, _, _ := strings.Cut(pair, "=")
		all[name] = pair
	}
	return all
}

// declared returns the mounts in the compose file, without the anonymous volumes that the
// cluster had recorded at the time.
func declared(s state.Service) []state.Mount {
	if s.Declared != nil {
		return s.Declared.Mounts
	}
	return s.Container.Mounts
}

// file is a file that is written into a container or that the revision stores.
type file struct {
	written state.File
	mounted state.Mount
}

func files(s state.Service) map[string]file {
	all := map[string]file{}
	for _, f := range s.Container.Files {
		all[f.Path] = file{written: f}
	}
	for _, m := range declared(s) {
		if m.Copy.ID != "" || m.Edit != "" {
			all[m.Target] = file{mounted: m}
		}
	}
	return all
}

func storage(s state.Service) map[string]state.Mount {
	all := map[string]state.Mount{}
	for _, m := range declared(s) {
		if m.Copy.ID == "" && m.Type != "tmpfs" {
			m.Edit = ""
			all[strings.TrimSpace(m.Place())+" at "+m.Target] = m
		}
	}
	return all
}

func tmpfs(s state.Service) map[string]state.Mount {
	all := map[string]state.Mount{}
	for _, m := range declared(s) {
		if m.Type == "tmpfs" {
			all[m.Target] = m
		}
	}
	return all
}
