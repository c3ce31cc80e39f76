package state

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Identity holds what a container's data depends on, apart from the names of its mounts.
type Identity struct {
	// Hostname is empty if the container uses the hostname of the host or of another container. Servers
	// such as RabbitMQ store their data under it.
	Hostname string `json:"hostname,omitempty"`
	// Directories maps the target of a mount to an ID of the directory on the host. An application may
	// empty its own directory, but another directory that is empty has lost the data.
	Directories map[string]string `json:"directories,omitempty"`
}

func (s Storage) identifiedBy(id Identity) Storage {
	s.Hostname = cmp.Or(id.Hostname, s.Hostname)
	s.Directory = cmp.Or(id.Directories[s.Target], s.Directory)
	return s
}

// NeedsIdentity reports whether RecordStorage would change the identity in the current records of an instance's mounts.
func (c Cluster) NeedsIdentity(i Instance, mounts []Mount, id Identity) bool {
	if len(mounts) == 0 || !c.Supports(stateformat.SafeDefaults) {
		return false
	}
	// Two containers that differ must not take turns changing the records.
	for other := range c.Replicas(i.Service) {
		if cmp.Or(other.PlacedAt.Compare(i.PlacedAt), cmp.Compare(other.ID, i.ID)) > 0 && other.Container != "" {
			return false
		}
	}
	return slices.ContainsFunc(c.storageIn(i, mounts), func(found Storage) bool {
		s, known := c.Storage.Get(found.Key())
		return known && s.Current() && s.identifiedBy(id) != s
	})
}

// HostnameOf returns the hostname that the data of a stateful service was written under, or "". A primary and its
// standby must have different hostnames.
func (c Cluster) HostnameOf(s Service) string {
	if !s.Stateful || s.HasStandby() {
		return ""
	}
	for _, v := range c.currentStorage(s.Name) {
		if v.Hostname != "" {
			return v.Hostname
		}
	}
	return ""
}

// forgetDirectories lets a service start on other directories, even if they are empty.
func (ch *change) forgetDirectories(service string) {
	for _, s := range ch.currentStorage(service) {
		if s.Directory != "" {
			s.Directory = ""
			ch.putStorage(s)
		}
	}
}

// NewStorage returns the mounts in which a service of next stores data, and that no service has used yet.
func (c Cluster) NewStorage(next Spec, service string) []Mount {
	s := next.Services[service]
	if !s.HasHome() || s.Once() {
		return nil
	}
	return slices.DeleteFunc(next.DataOf(service), func(m Mount) bool {
		for v := range c.Storage.Values() {
			if sameSource(v.Mount(), m) {
				return true
			}
		}
		return IsSystemPath(m) || slices.Contains(s.SharedMounts, m.Source) || c.Spec.Services[service].Container.mountsExactly(m)
	})
}

// IsNew reports whether a service is neither in the active spec nor has recorded storage.
func (c Cluster) IsNew(service string) bool {
	_, active := c.Spec.Services[service]
	return !active && len(c.storageOf(service)) == 0
}

// ImportStorage records data that is on a host before its service first starts, so that the service starts there
// and with that data. It precedes the SetSpec that adds the service, and requires stateformat.SafeDefaults.
type ImportStorage struct {
	Storage []Storage `json:"storage"`
}

func (cmd ImportStorage) apply(ch *change) error {
	for _, s := range cmd.Storage {
		if _, err := ch.host(s.Host); err != nil {
			return err
		}
		if !ch.IsNew(s.Service) {
			return refuse("%s has been deployed in the meantime", s.Service)
		}
	}
	for _, s := range cmd.Storage {
		s.Since = ch.now
		ch.putStorage(s)
		ch.Homes = ch.Homes.Put(s.Service, Home{Service: s.Service, Host: s.Host})
	}
	return nil
}
