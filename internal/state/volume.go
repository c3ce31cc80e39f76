package state

import (
	"path"
	"slices"
	"strings"
	"time"
)

// Storage is a volume or host directory in which a service stores data. A record
// outlives the instance and the service's entry in the compose file; only an
// operator removes it.
type Storage struct {
	Project string `json:"project"`
	Service string `json:"service"`
	Host    string `json:"host"`
	// Type, Source, Subpath and Target are as in Mount.
	Type    string `json:"type"`
	Source  string `json:"source"`
	Subpath string `json:"subpath,omitempty"`
	Target  string `json:"target"`
	// Anonymous is set if Docker named the volume: the image declares it, or the
	// compose file gives it no source.
	Anonymous bool `json:"anonymous,omitempty"`
	// Since is when a container on Host first mounted the storage. It is zero
	// after a recovery until the service starts there.
	Since time.Time `json:"since,omitzero"`
	// Served is set once an instance has been ready with the storage.
	Served bool `json:"served,omitempty"`
	// Writer is the server that last wrote to the storage.
	Writer StorageWriter `json:"writer,omitzero"`
	// Filled is set once a database's data directory has contained files. CheckedBy
	// is the ID of the last instance for which that was checked.
	Filled    bool   `json:"filled,omitempty"`
	CheckedBy string `json:"checked_by,omitempty"`
	// Hostname is the hostname of the container that last used the storage. Directory identifies the host's
	// directory in which it found the storage. Both may be empty, and require stateformat.SafeDefaults.
	Hostname  string `json:"hostname,omitempty"`
	Directory string `json:"directory,omitempty"`
	// Replaced is when the service moved on to other storage or another host.
	Replaced time.Time `json:"replaced,omitzero"`
	// Missing is set if the host did not find the data.
	Missing StorageFault `json:"missing,omitempty"`
	// Size is the disk usage in bytes at Measured, or nil if it is unknown.
	Size     *int64    `json:"size,omitempty"`
	Measured time.Time `json:"measured,omitzero"`
}

// StorageFault is the way in which recorded storage is missing.
type StorageFault string

// The storage faults.
const (
	// StorageAbsent means that the volume or directory does not exist.
	StorageAbsent StorageFault = "absent"
	// StorageEmpty means that the storage exists but has lost all its
	// files, as if it was created again or its disk is not mounted.
	StorageEmpty StorageFault = "empty"
)

// Phrase returns the words that follow the name of the storage in a message, such as "is empty".
func (f StorageFault) Phrase() string {
	if f == StorageEmpty {
		return "is empty"
	}
	return "no longer exists"
}

// Key returns the record's key in Cluster.Storage.
func (s Storage) Key() string {
	return strings.Join([]string{s.Service, s.Host, s.Target, s.Source, s.Subpath}, "|")
}

// Current reports whether the service's next container must get the storage.
func (s Storage) Current() bool { return s.Replaced.IsZero() }

// Mount returns the mount that gives a container the storage.
func (s Storage) Mount() Mount {
	return Mount{Type: s.Type, Source: s.Source, Subpath: s.Subpath, Target: s.Target}
}

// mountedIn reports whether a definition mounts the storage at its target.
func (s Storage) mountedIn(c Container) bool {
	m, ok := mountAt(c.Mounts, s.Target)
	return ok && sameSource(m, s.Mount()) && m.Subpath == s.Subpath
}

func mountAt(all []Mount, target string) (Mount, bool) {
	at := slices.IndexFunc(all, func(m Mount) bool { return path.Clean(m.Target) == path.Clean(target) })
	if at < 0 {
		return Mount{}, false
	}
	return all[at], true
}

func sameSource(a, b Mount) bool {
	return a.Type == b.Type && a.Source != "" && path.Clean(a.Source) == path.Clean(b.Source)
}

// mountsExactly reports whether the definition mounts m's volume or directory at any target.
func (c Container) mountsExactly(m Mount) bool {
	return slices.ContainsFunc(c.Mounts, func(own Mount) bool { return sameSource(own, m) })
}

// storageOf returns all records of a service.
func (c Cluster) storageOf(service string) (all []Storage) {
	for _, s := range c.Storage.Prefix(service + "|") {
		all = append(all, s)
	}
	return all
}

// currentStorage returns the records that the service's next container must get.
func (c Cluster) currentStorage(service string) []Storage {
	return slices.DeleteFunc(c.storageOf(service), func(s Storage) bool { return !s.Current() })
}

// InUse reports whether the active spec mounts the storage.
func (c Cluster) InUse(s Storage) bool {
	c = c.For(s.Service)
	return s.Current() && s.mountedIn(c.Spec.Services[s.Service].Container)
}

// ExpectedStorage returns the storage that must already exist on a host. Docker
// creates a missing volume or directory on demand, which would start the service
// without its data.
func (c Cluster) ExpectedStorage(host string) (all []Storage) {
	for s := range c.Storage.Values() {
		if s.Host == host && s.Current() && !s.Since.IsZero() {
			all = append(all, s)
		}
	}
	return all
}

// StorageWithin returns the part of ExpectedStorage that the view's project uses inside the given places.
func (c Cluster) StorageWithin(host string, places []Mount) []Storage {
	return slices.DeleteFunc(c.ExpectedStorage(host), func(s Storage) bool {
		return !c.Owns(s.Service) || !c.InUse(s) || !s.Mount().Within(places)
	})
}

// RecordStorage reports the writable mounts of an instance's container.
type RecordStorage struct {
	ID     string  `json:"id"`
	Mounts []Mount `json:"mounts"`
	// Checked is set if the host looked for files, and Filled lists the targets
	// that have some. See Cluster.ChecksFiles.
	Checked bool     `json:"checked,omitempty"`
	Filled  []string `json:"filled,omitempty"`
	// Identity requires stateformat.SafeDefaults.
	Identity Identity `json:"identity,omitzero"`
}

// ChecksFiles reports whether a host should check which of an instance's mounts
// contain files. Only a database is sure never to empty its own storage. For other services, see Identity.
func (c Cluster) ChecksFiles(i Instance) bool {
	s, _ := c.Service(i.Service)
	return i.Phase == Ready && i.Revision == s.Hash && s.Stateful && s.isDatabase()
}

func (s Service) isDatabase() bool { return s.Database != nil || s.Backup.OfDatabase() }

// dataDirectories returns where the common images of a database store its files. Its
// other mounts, such as a socket or backup directory, may become empty.
func (s Service) dataDirectories() []string {
	if (s.Database != nil && s.Database.Engine == "redis") || (s.Backup != nil && s.Backup.Engine == "redis") {
		return []string{"/data", "/var/lib/redis", "/bitnami/redis/data"}
	}
	return []string{dataSetting(s), "/var/lib/mysql", "/bitnami/postgresql", "/bitnami/mariadb", "/bitnami/mysql"}
}

// NeedsRecord reports whether RecordStorage would change the state for an
// instance whose container has these mounts.
func (c Cluster) NeedsRecord(i Instance, mounts []Mount) bool {
	if len(mounts) == 0 {
		return false
	}
	for _, found := range c.storageIn(i, mounts) {
		s, known := c.Storage.Get(found.Key())
		switch {
		case !known:
			return true
		case !i.Active():
		case !s.Current():
			if c.upToDate(i) {
				return true
			}
		case s.Since.IsZero(), s.Missing != "", i.Phase == Ready && !s.Served, c.ChecksFiles(i) && s.CheckedBy != i.ID:
			return true
		}
	}
	return len(c.newlyWritten(i)) > 0
}

// upToDate reports whether an instance is active and has the active definition.
// Any other instance must not undo a confirmed change of storage.
func (c Cluster) upToDate(i Instance) bool {
	c = c.For(i.Service)
	return i.Active() && i.Revision == c.Spec.Services[i.Service].Hash
}

// storageIn returns the mounts of an instance's container that hold data.
func (c Cluster) storageIn(i Instance, mounts []Mount) (all []Storage) {
	c = c.For(i.Service)
	s, ok := c.Spec.Services[i.Service]
	if !ok || i.Role != RoleServing || i.Adopted.Return || c.InPool(i.Host) {
		return nil
	}
	if home, has := c.Homes.Get(i.Service); has && s.HasHome() && home.Host != i.Host {
		return nil
	}
	file := s.unbound()
	data := c.Spec.DataOf(s.Name)
	for _, m := range mounts {
		found := Storage{Project: c.Spec.Project, Service: s.Name, Host: i.Host, Type: m.Type, Source: m.Source, Target: path.Clean(m.Target)}
		own, _ := mountAt(file.Container.Mounts, m.Target)
		switch {
		case sameSource(own, m):
			if !s.HasHome() || !slices.ContainsFunc(data, func(d Mount) bool { return sameSource(d, m) }) {
				continue
			}
			found.Source = own.Source
			found.Subpath = own.Subpath
		case m.IsAnonymous() && file.keepsAnonymous(m.Target) && c.runsAlone(i):
			found.Anonymous = true
		default:
			continue
		}
		all = append(all, found)
	}
	return all
}

// runsAlone reports whether an instance is the only one that its service is meant
// to have. A new instance that starts alongside an older one does not count yet: the
// older one must keep serving until the new one is ready.
func (c Cluster) runsAlone(i Instance) bool {
	if scale, _ := c.Scales.Get(i.Service); scale.Desired > 1 {
		return false
	}
	for other := range c.Replicas(i.Service) {
		takesPrecedence := !i.Active() || !other.PlacedAt.After(i.PlacedAt)
		if other.ID != i.ID && other.Active() && takesPrecedence {
			return false
		}
	}
	return true
}

func (cmd RecordStorage) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		return refuse("instance %q not found", cmd.ID)
	}
	for _, found := range ch.storageIn(i, cmd.Mounts) {
		s, known := ch.Storage.Get(found.Key())
		switch {
		case !known:
			s = found
			if s.Anonymous {
				ch.event(Event{Kind: EventStorageRecorded, Service: s.Service, Host: s.Host, Object: s.Mount().Place(), Target: s.Target})
			}
		case !s.Current() && !ch.upToDate(i):
			continue
		}
		ch.replaceStorage(func(old Storage) bool { return old.Service == s.Service && old.Target == s.Target })
		s.Project = found.Project
		s.Replaced = time.Time{}
		if s.Since.IsZero() {
			s.Since = ch.now
		}
		s.Missing, s.Served = "", s.Served || i.Phase == Ready
		if cmd.Checked && ch.ChecksFiles(i) {
			s.CheckedBy = i.ID
			s.Filled = s.Filled || (slices.Contains(cmd.Filled, s.Target) && holdsDirectory(s, ch.Spec.Services[s.Service].dataDirectories()...))
		}
		ch.putStorage(s.identifiedBy(cmd.Identity))
		ch.Homes = ch.Homes.Put(s.Service, Home{Service: s.Service, Host: s.Host, Superseded: ch.LeftBehind(s.Service)})
	}
	ch.Spec = ch.WithStorage(ch.Spec)
	ch.recordWriter(i.ID)
	return nil
}

func (ch *change) putStorage(s Storage) { ch.Storage = ch.Storage.Put(s.Key(), s) }

// replaceStorage marks the matching current records as replaced.
func (ch *change) replaceStorage(matches func(Storage) bool) {
	for s := range ch.Storage.Values() {
		if s.Current() && matches(s) {
			s.Replaced = ch.now
			ch.putStorage(s)
		}
	}
}

// moveStorage records that a service's data is now on another host. The former
// host keeps its copy. A recovery fills new storage, so only its names carry over.
func (ch *change) moveStorage(service, host string, recovered bool) {
	moved := ch.currentStorage(service)
	ch.replaceStorage(func(s Storage) bool { return s.Service == service })
	for _, s := range moved {
		s.Host = host
		s.Since = ch.now
		s.Directory = ""
		s.Missing = ""
		s.Size = nil
		s.Measured = time.Time{}
		if recovered {
			s.Since = time.Time{}
			s.Filled = false
		}
		ch.putStorage(s)
	}
}

// dropStorage removes the records of a host that has left the cluster.
func (ch *change) dropStorage(host string) {
	for key, s := range ch.Storage.All() {
		if s.Host == host {
			ch.Storage = ch.Storage.Delete(key)
		}
	}
	ch.bindStorage()
}

// bindStorage updates the active specs after records of any project were removed.
func (ch *change) bindStorage() {
	ch.eachProject(func() { ch.Spec = ch.WithStorage(ch.Spec) })
}

// ReportStorage reports what a host found when it checked recorded storage.
type ReportStorage struct {
	// Key is the record's key.
	Key     string       `json:"key"`
	Missing StorageFault `json:"missing,omitempty"`
	Size    *int64       `json:"size,omitempty"`
}

func (cmd ReportStorage) apply(ch *change) error {
	s, ok := ch.Storage.Get(cmd.Key)
	if !ok {
		return refuse("storage %q not found", cmd.Key)
	}
	// Only a container that starts proves that empty storage has its files again.
	if cmd.Missing != "" || s.Missing != StorageEmpty {
		s.Missing = cmd.Missing
	}
	s.Size = cmd.Size
	s.Measured = ch.now
	ch.putStorage(s)
	return nil
}

// ForgetStorage removes the records of a volume or directory, so that its service starts with new
// storage.
type ForgetStorage struct {
	Host   string `json:"host"`
	Source string `json:"source"`
	By     string `json:"by"`
}

func (cmd ForgetStorage) apply(ch *change) error {
	var all []Storage
	for s := range ch.Storage.Values() {
		if s.Host != cmd.Host || s.Source != cmd.Source {
			continue
		}
		for i := range ch.Of(s.Service) {
			if s.Current() && i.Container != "" {
				return refuse("%s is in use by %s; run supervisord stop %s first", s.Mount().Place(), i.Name, s.Service)
			}
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return refuse("host %s has no recorded storage %s", cmd.Host, cmd.Source)
	}
	for _, s := range all {
		ch.Storage = ch.Storage.Delete(s.Key())
		ch.event(Event{Kind: EventStorageForgotten, Service: s.Service, Host: s.Host, Object: s.Mount().Place(), By: cmd.By})
	}
	ch.bindStorage()
	for _, s := range all {
		if s.Current() {
			ch.Failures = ch.Failures.Delete(s.Service)
			ch.acceptEmpty(&Confirmation{Storage: []string{s.Service}})
			ch.releaseHome(s.Service)
		}
	}
	return nil
}

// releaseHome unties a service from its host if it has no data left.
func (ch *change) releaseHome(service string) {
	if s, _ := ch.Service(service); !s.HasHome() && len(ch.currentStorage(service)) == 0 {
		ch.Homes = ch.Homes.Delete(service)
	}
}

// CapturedBy reports whether a backup of the service that started at a time has the
// data of s rather than data from earlier or later storage.
func (c Cluster) CapturedBy(s Storage, backup time.Time) bool {
	if !s.Current() && backup.After(s.Replaced) {
		return false
	}
	for _, other := range c.storageOf(s.Service) {
		earlier := !other.Current() && (s.Current() || other.Replaced.Before(s.Replaced))
		if earlier && other.Source != s.Source && other.Target == s.Target && backup.Before(other.Replaced) {
			return false
		}
	}
	return true
}
