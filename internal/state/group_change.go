package state

import (
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// CheckGroups returns an error if next would make services share storage although their data
// is on different hosts. Groups that are already split do not count.
func (c Cluster) CheckGroups(next Spec) error {
	next = c.WithStorage(next)
	next.Services = maps.Clone(next.Services)
	for name, s := range next.Services {
		// A revision from before stateformat.Stages does not list the storage that all hosts share.
		s.SharedMounts = slices.Concat(s.SharedMounts, c.Spec.Services[name].SharedMounts)
		next.Services[name] = s
	}
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		home := c.boundHost(c.Spec, next.Services[name])
		if home == "" {
			continue
		}
		for _, other := range next.StorageGroupOf(name) {
			otherHome := c.boundHost(c.Spec, next.Services[other])
			if otherHome == "" || otherHome == home || slices.Contains(c.Spec.StorageGroupOf(name), other) {
				continue
			}
			if c.hasOwnCopy(next, name, home, other) && c.hasOwnCopy(next, other, otherHome, name) {
				continue
			}
			return c.splitError(GroupMember{name, home}, GroupMember{other, otherHome})
		}
	}
	return nil
}

func (c Cluster) splitError(stays, moves GroupMember) error {
	if !c.Spec.Services[moves.Service].HasHome() {
		stays, moves = moves, stays
	}
	remedy := fmt.Sprintf("first run supervisord data move %s --to %s", moves.Service, stays.Host)
	if !c.Spec.Services[stays.Service].HasHome() {
		remedy += fmt.Sprintf(", or give up the data of %s with supervisord volumes forget VOLUME", stays.Service)
	}
	return fmt.Errorf("%s and %s would share storage, but their data is on %s and %s; %s",
		stays.Service, moves.Service, stays.Host, moves.Host, remedy)
}

// boundHost returns the host to which a service's data ties definition s, which replaces the
// service's definition in old. It returns "" if the service can follow its group.
func (c Cluster) boundHost(old Spec, s Service) string {
	if !s.HasHome() {
		return ""
	}
	if home := c.HomeOf(old.Services[s.Name]); home != "" {
		return home
	}
	for _, v := range c.regainedStorage(s) {
		if v.Current() || !v.Mount().Within(c.movedFrom(v.Host)) {
			return v.Host
		}
	}
	return ""
}

// regainedStorage returns the records of a service that definition s would use again.
func (c Cluster) regainedStorage(s Service) []Storage {
	home, placed := c.Homes.Get(s.Name)
	return slices.DeleteFunc(c.storageOf(s.Name), func(v Storage) bool {
		return (placed && v.Host != home.Host) || !v.Mount().Within(s.Container.Mounts)
	})
}

// movedFrom returns the storage of which a move or recovery has left an outdated copy on a host.
func (c Cluster) movedFrom(host string) (all []Mount) {
	for v := range c.Storage.Values() {
		newer := func(o Storage) bool { return o.Host != host && sameSource(o.Mount(), v.Mount()) }
		if v.Host == host && !v.Current() && slices.ContainsFunc(c.currentStorage(v.Service), newer) {
			all = append(all, v.Mount())
		}
	}
	return all
}

// hasOwnCopy reports whether a service has written its own copy, on a host, of storage that
// other mounts in next.
func (c Cluster) hasOwnCopy(next Spec, service, host, other string) bool {
	return slices.ContainsFunc(c.regainedStorage(next.Services[service]), func(v Storage) bool {
		outdated := slices.ContainsFunc(c.movedFrom(host), v.Mount().Overlaps)
		return v.Host == host && !outdated && next.Needs(next.Services[other], v.Mount())
	})
}

// groupObstacle is CheckGroups for commands, which must replay as they were applied.
func (c Cluster) groupObstacle(next Spec) error {
	if !c.Supports(stateformat.Stages) {
		return nil
	}
	return c.CheckGroups(next)
}

// followGroups lets a service that gains storage follow its group, instead of returning to a
// host on which it once had other storage or an outdated copy.
func (ch *change) followGroups(old Spec) {
	if !ch.Supports(stateformat.Stages) {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		s := ch.Spec.Services[name]
		if !s.HasHome() || ch.boundHost(old, s) != "" {
			continue
		}
		group := ch.Spec.groupOf(s)
		if len(ch.regainedStorage(s)) == 0 {
			if len(ch.homesOf(group)) > 1 {
				ch.Homes = ch.Homes.Delete(name)
			}
			continue
		}
		// Without a home, followStorage would return the service to its outdated copy.
		for _, other := range group {
			if host := ch.boundHost(old, ch.Spec.Services[other]); host != "" {
				ch.Homes = ch.Homes.Put(name, Home{Service: name, Host: host})
				break
			}
		}
	}
}

// followRecoveries completes the recovery of a group whose host returns after only some members
// have left. A service follows if recoveries have superseded all of its data. Any other service
// keeps its data, and waits until an operator has brought the group together.
func (ch *change) followRecoveries(h Host) {
	if !ch.Supports(stateformat.Stages) {
		return
	}
	for _, name := range ch.Stranded(h.Name) {
		host := ch.supersededOn(h, name)
		if host == "" {
			continue
		}
		for i := range ch.Of(name) {
			// As after a recovery, the host removes the container.
			ch.Instances = ch.Instances.Delete(i.ID)
		}
		ch.Failures = ch.Failures.Delete(name)
		ch.Homes = ch.Homes.Put(name, Home{Service: name, Host: host})
		ch.moveStorage(name, host, true)
		ch.event(Event{Kind: EventDataRecovered, Service: name, Host: host, Empty: true, Detail: sharedStorageDetail})
	}
	if ch.Supports(stateformat.Avoidance) {
		ch.eachProject(func() { ch.holdLeftBehind(h) })
	}
}

// holdLeftBehind stops the services of a returning host that share storage with a service that was recovered from it.
func (ch *change) holdLeftBehind(h Host) {
	for _, name := range ch.Stranded(h.Name) {
		s, own := ch.Spec.Services[name]
		shares := func(old SupersededData) bool { return ch.Spec.ShareStorage(s, ch.Spec.Services[old.Service]) }
		if !own || !slices.ContainsFunc(h.Superseded, shares) {
			continue
		}
		ch.Homes = ch.Homes.Put(name, Home{Service: name, Host: h.Name, Superseded: true})
		for i := range ch.Of(name) {
			if i.Active() || i.Phase == Parked {
				ch.drain(i, "its shared storage was recovered on another host")
			}
		}
	}
}

// LeftBehind reports whether a service must not run because storage that it shares was recovered on another
// host. That lasts until the services are on one host, or share nothing.
func (c Cluster) LeftBehind(service string) bool {
	home, _ := c.Homes.Get(service)
	if !home.Superseded {
		return false
	}
	c = c.For(service)
	return c.Spec.Services[service].HasHome() && len(c.homesOf(c.Spec.StorageGroupOf(service))) > 1
}

// sharedStorageDetail describes the data of a service that is recovered with its group.
const sharedStorageDetail = "the storage that it shares with other services"

// supersededOn returns the host on which the recovery of another service from h has replaced
// all data of a service, or "". Databases and services with backups need their own recovery.
func (c Cluster) supersededOn(h Host, service string) string {
	c = c.For(service)
	s, data := c.Spec.Services[service], c.Spec.WrittenBy(service)
	if s.Backup != nil || s.isDatabase() || len(s.MountedFiles) > 0 || len(data) == 0 {
		return ""
	}
	for _, old := range h.Superseded {
		remains := func(m Mount) bool { return !slices.Contains(old.Places, m.Place()) }
		if slices.Contains(c.Spec.StorageGroupOf(service), old.Service) && !slices.ContainsFunc(data, remains) {
			return c.DataHostOf(old.Service)
		}
	}
	return ""
}
