package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Confirmation lists the steps of a spec change that an operator has confirmed.
type Confirmation struct {
	// Storage lists the services that may leave their storage behind.
	Storage []string `json:"storage,omitempty"`
	// Project is the name of the running project that may be replaced.
	Project string `json:"project,omitempty"`
}

// StorageChange is a step that would take a service away from its data.
type StorageChange struct {
	// From is the storage that the service has.
	From Storage
	// To is the mount that would hide or replace it. It is nil if the service
	// would have no mount there or a new anonymous volume.
	To *Mount
	// RenamedTo is set if the service is removed and this service takes its place.
	RenamedTo string
	// Setting is a variable, as NAME=value, that points the database at another
	// directory.
	Setting string
	// Elsewhere is the host that has the data of To, if the service's host does not.
	Elsewhere string
}

// String names both locations.
func (c StorageChange) String() string {
	from := fmt.Sprintf("%s at %s", c.From.Mount().Place(), c.From.Target)
	switch {
	case c.RenamedTo != "":
		return fmt.Sprintf("%s would take the place of %s without its %s", c.RenamedTo, c.From.Service, from)
	case c.Setting != "":
		return fmt.Sprintf("%s would look for its data elsewhere (%s) instead of in %s", c.From.Service, c.Setting, from)
	case c.To == nil:
		return fmt.Sprintf("%s would start without %s", c.From.Service, from)
	}
	to := c.To.Place()
	if c.To.Subpath != "" {
		to += " (subpath " + c.To.Subpath + ")"
	}
	if c.Elsewhere != "" {
		to += fmt.Sprintf(" (empty on %s; its data is on %s)", c.From.Host, c.Elsewhere)
	}
	return fmt.Sprintf("%s would use %s at %s instead of %s", c.From.Service, strings.TrimSpace(to), c.To.Target, from)
}

// UnconfirmedError lists the steps of a spec change that need an operator's
// confirmation. It wraps ErrRefused.
type UnconfirmedError struct {
	Storage []StorageChange
	// Project is the running project if the spec would replace it with NewProject.
	// Removed lists the services that would be removed.
	Project, NewProject string
	Removed             []string
}

func (e *UnconfirmedError) Error() string {
	var parts []string
	if e.Project != "" {
		text := fmt.Sprintf("project %s would replace the running project %s", e.NewProject, e.Project)
		if e.NewProject == e.Project {
			text = "the file has nothing in common with the running project " + e.Project
		}
		if len(e.Removed) > 0 {
			text += ", which would remove " + strings.Join(e.Removed, ", ")
		}
		parts = append(parts, text)
	}
	for _, c := range e.Storage {
		parts = append(parts, c.String())
	}
	return strings.Join(parts, "; ")
}

// Unwrap returns ErrRefused.
func (e *UnconfirmedError) Unwrap() error { return ErrRefused }

// Flags returns the command-line flags that confirm the change.
func (e *UnconfirmedError) Flags() string {
	var flags []string
	if e.Project != "" {
		flags = append(flags, "--replace-project "+e.Project)
	}
	for _, c := range e.Storage {
		flags = append(flags, "--change-storage "+c.From.Service)
	}
	return strings.Join(slices.Compact(flags), " ")
}

// CheckChange returns the steps from the active spec to next that need a
// confirmation and are not in confirmed, or nil if there are none. A nil confirmed
// confirms nothing.
//
// Apply enforces the same rule, but only for recorded storage, because Raft logs
// without records must replay unchanged.
func (c Cluster) CheckChange(next Spec, confirmed *Confirmation) *UnconfirmedError {
	e := &UnconfirmedError{Storage: c.storageChanges(next, confirmed, c.heldStorage)}
	if c.replacesProject(next) && (confirmed == nil || confirmed.Project != c.Spec.Project) {
		e.Project, e.NewProject, e.Removed = c.Spec.Project, next.Project, difference(c.Spec, next).Removed
	}
	if e.Project == "" && len(e.Storage) == 0 {
		return nil
	}
	return e
}

// replacesProject reports whether next is another application. Files without a
// name get the same default name, so a file that shares neither a service nor an
// image with several running services counts too.
func (c Cluster) replacesProject(next Spec) bool {
	if c.Spec.Revision == 0 || c.Spec.Project == "" {
		return false
	}
	if next.Project != c.Spec.Project {
		return true
	}
	for name, old := range c.Spec.Services {
		for other, s := range next.Services {
			if name == other || repository(old) == repository(s) {
				return false
			}
		}
	}
	return len(c.Spec.Services) > 1
}

// repository returns the name of a service's image without tag and digest.
func repository(s Service) string {
	name, _, _ := strings.Cut(cmp.Or(s.Container.Named, s.Container.Image), "@")
	if colon := strings.LastIndexByte(name, ':'); colon > strings.LastIndexByte(name, '/') {
		return name[:colon]
	}
	return name
}

// heldStorage returns the current records of a service. If its host cannot have
// recorded any, as during an upgrade, it returns what the active spec mounts.
func (c Cluster) heldStorage(service string) []Storage {
	home, placed := c.Homes.Get(service)
	scale, _ := c.Scales.Get(service)
	if len(c.storageOf(service)) > 0 || !placed {
		return c.currentStorage(service)
	}
	couldRecord := !scale.Stopped() && !c.unreported(service)
	if couldRecord {
		return c.currentStorage(service)
	}
	var all []Storage
	for _, m := range c.Spec.DataOf(service) {
		all = append(all, Storage{Project: c.Spec.Project, Service: service, Host: home.Host, Type: m.Type, Source: m.Source, Subpath: m.Subpath, Target: m.Target})
	}
	return all
}

// unreported reports whether a service has a container whose named volumes its
// host is about to record.
func (c Cluster) unreported(service string) bool {
	for i := range c.Replicas(service) {
		if i.Container != "" {
			return slices.ContainsFunc(c.Spec.DataOf(service), func(m Mount) bool { return m.Type == "volume" })
		}
	}
	return false
}

// storageChanges returns the unconfirmed changes to the storage that held returns.
func (c Cluster) storageChanges(next Spec, confirmed *Confirmation, held func(service string) []Storage) (all []StorageChange) {
	next = c.WithStorage(next)
	names := slices.Concat(slices.Collect(maps.Keys(c.Spec.Services)), slices.Collect(maps.Keys(next.Services)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if confirmed != nil && slices.Contains(confirmed.Storage, name) {
			continue
		}
		for _, s := range held(name) {
			if change, changed := c.changeOf(s, next); changed {
				all = append(all, change)
			}
		}
	}
	return all
}

// changeOf returns how the bound spec next takes a service away from s. Removing a
// service is no such change: its storage waits for it to return.
func (c Cluster) changeOf(s Storage, next Spec) (change StorageChange, changed bool) {
	change.From = s
	old, active := c.Spec.Services[s.Service]
	now, kept := next.Services[s.Service]
	switch {
	case !kept:
		change.RenamedTo = c.successor(s, next)
		return change, change.RenamedTo != ""
	case !s.mountedIn(now.Container):
		if m, ok := mountAt(now.Container.Mounts, s.Target); ok && (m.Source != "" || m.Type == "tmpfs") {
			change.To, change.Elsewhere = &m, c.elsewhere(m, s.Host)
		} else if at := slices.IndexFunc(now.Container.Mounts, func(m Mount) bool { return sameSource(m, s.Mount()) }); at >= 0 {
			change.To = &now.Container.Mounts[at]
		}
		return change, true
	case !active || !old.isDatabase():
		return change, false
	}
	for _, m := range now.Container.Mounts {
		if _, had := mountAt(old.Container.Mounts, m.Target); !had && m.Type == "volume" && m.Source != "" && !m.ReadOnly && within(m.Target, s.Target) {
			change.To = &m
			return change, true
		}
	}
	if was, is := dataSetting(old), dataSetting(now); was != is && holdsDirectory(s, was, is) {
		change.Setting = "PGDATA=" + is
		return change, true
	}
	return change, false
}

// elsewhere returns another host that has a record of a mount's source, or "" if no
// host has one or the given host does.
func (c Cluster) elsewhere(m Mount, host string) (other string) {
	for s := range c.Storage.Values() {
		if !sameSource(s.Mount(), m) {
			continue
		}
		if s.Host == host {
			return ""
		}
		other = s.Host
	}
	return other
}

// defaultPGData is the data directory of the official PostgreSQL images before
// version 18.
const defaultPGData = "/var/lib/postgresql/data"

// dataSetting returns the data directory that a PostgreSQL service is given.
func dataSetting(s Service) string {
	for _, v := range s.Container.Environment {
		if dir, ok := strings.CutPrefix(v, "PGDATA="); ok && dir != "" {
			return path.Clean(dir)
		}
	}
	return defaultPGData
}

// holdsDirectory reports whether one of the directories is on the storage.
func holdsDirectory(s Storage, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(dir, s.Target) })
}

// successor returns a service that next adds in the place of the removed owner of
// s: it runs the same image or mounts the same target, but does not get s.
func (c Cluster) successor(s Storage, next Spec) (name string) {
	old := c.Spec.Services[s.Service]
	for _, added := range difference(c.Spec, next).Added {
		now := next.Services[added]
		if s.mountedIn(now.Container) {
			return ""
		}
		if _, mounts := mountAt(now.Container.Mounts, s.Target); name == "" && !now.Once() && (mounts || repository(now) == repository(old)) {
			name = added
		}
	}
	return name
}

// confirmStorage rejects a spec that takes a service away from recorded storage
// without confirmation, or that splits a storage group.
func (ch *change) confirmStorage(next Spec, confirmed *Confirmation) error {
	if changes := ch.storageChanges(next, confirmed, ch.currentStorage); len(changes) > 0 {
		return refuse("%v", &UnconfirmedError{Storage: changes})
	}
	if err := errors.Join(ch.groupObstacle(next), ch.CheckPoolChange(next), ch.CheckIsolation(next)); err != nil {
		return refuse("%v", err)
	}
	return nil
}

// rollbackObstacle returns why an automatic rollback must wait for an operator, or
// "". It must not swap storage that may hold acknowledged writes. It may drop a
// mount that the failed release added; the volume stays.
func (c Cluster) rollbackObstacle(to Spec) string {
	if err := errors.Join(c.groupObstacle(to), c.CheckPoolChange(to), c.CheckIsolation(to)); err != nil {
		return fmt.Sprintf("not rolled back because %v", err)
	}
	changes := c.storageLostBy(to)
	if len(changes) == 0 {
		return ""
	}
	e := &UnconfirmedError{Storage: changes}
	return fmt.Sprintf("not rolled back because %v; to confirm, run supervisord rollback %s", e, e.Flags())
}

// storageLostBy returns the changes of an automatic rollback that would take a service away from data in use.
func (c Cluster) storageLostBy(to Spec) []StorageChange {
	return slices.DeleteFunc(c.storageChanges(to, nil, c.currentStorage), func(change StorageChange) bool {
		from := change.From
		dropped := change.To == nil && change.Setting == "" && change.RenamedTo == ""
		added := !slices.ContainsFunc(c.storageOf(from.Service), func(s Storage) bool { return s.Target == from.Target && s.Source != from.Source })
		return (dropped && added) || !from.Served
	})
}

// abandonFailedVolumes releases the anonymous volumes that the failed release brought
// to services of the spec to and that never served. They would hide the files of the
// earlier image.
func (ch *change) abandonFailedVolumes(to Spec) {
	ch.replaceStorage(func(s Storage) bool {
		earlier, existed := to.Services[s.Service]
		return existed && !earlier.isDatabase() && s.Anonymous && !s.Served && !s.Since.Before(ch.Rollout.Began)
	})
}

// followStorage updates the records after the active spec has changed from old.
func (ch *change) followStorage(old Spec) {
	if ch.Storage.Len() == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		s := ch.Spec.Services[name]
		ch.inheritStorage(s)
		for _, v := range ch.storageOf(name) {
			home, hasHome := ch.Homes.Get(name)
			suitsHome := !hasHome || v.Host == home.Host
			switch mounted := v.mountedIn(s.Container); {
			case v.Current() && !mounted:
				v.Replaced = ch.now
				ch.event(Event{Kind: EventStorageReplaced, Service: name, Host: v.Host, Object: v.Mount().Place(), Revision: old.Revision + 1})
			case !v.Current() && mounted && s.HasHome() && suitsHome:
				v.Replaced = time.Time{}
				ch.Homes = ch.Homes.Put(name, Home{Service: name, Host: v.Host})
			}
			ch.putStorage(v)
		}
		if old.Services[name].Declared != nil {
			ch.releaseHome(name)
		}
	}
}

// inheritStorage ties a service that mounts another service's recorded storage to
// the host that has the data. If the other service is gone, as after a rename, the
// record passes to this one.
func (ch *change) inheritStorage(s Service) {
	if !s.HasHome() || s.Once() {
		return
	}
	for v := range ch.Storage.Values() {
		if v.Service == s.Name || !ch.Owns(v.Service) || !v.Current() || !s.Container.mountsExactly(v.Mount()) {
			continue
		}
		other, shared := ch.Spec.Services[v.Service]
		if shared && ch.Supports(stateformat.Stages) && !ch.Spec.ShareStorage(s, other) {
			continue
		}
		h, _ := ch.Hosts.Get(v.Host)
		_, against := s.Placement.Against(h)
		_, placed := ch.Homes.Get(s.Name)
		needsHome := !placed && !against
		if needsHome || (!shared && len(ch.currentStorage(s.Name)) == 0) {
			ch.Homes = ch.Homes.Put(s.Name, Home{Service: s.Name, Host: v.Host})
		}
		if home, _ := ch.Homes.Get(s.Name); !shared && home.Host == v.Host && v.mountedIn(s.Container) {
			ch.Storage = ch.Storage.Delete(v.Key())
			ch.releaseHome(v.Service)
			v.Project = ch.Spec.Project
			v.Service = s.Name
			v.Anonymous = false
			ch.putStorage(v)
		}
	}
}

// acceptEmpty lets the confirmed services start without the files they had.
func (ch *change) acceptEmpty(confirmed *Confirmation) {
	if confirmed == nil {
		return
	}
	for _, name := range confirmed.Storage {
		for _, s := range ch.currentStorage(name) {
			s.Filled = false
			s.Directory = ""
			ch.putStorage(s)
		}
	}
}
