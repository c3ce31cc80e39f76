package state

import "slices"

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
