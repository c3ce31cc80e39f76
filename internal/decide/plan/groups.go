package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// chooseHost is Rooms.Choose on the home of a service's storage group. The first instance of a
// group chooses that home, so it takes a host that suits all members.
func (r *round) chooseHost(s state.Service, avoid string) (host, why string) {
	if home := r.requiredHost(s); home != "" || len(s.Container.Mounts) == 0 {
		return r.free.Choose(s, home, avoid)
	}
	group := r.Cluster.Spec.StorageGroupOf(s.Name)
	if len(group) == 1 {
		return r.free.Choose(s, "", avoid)
	}
	s.Placement.Constraints = r.Cluster.Spec.PlacementOf(group).Constraints
	all := s
	all.Container.Resources = state.Resources{MemoryReservation: groupMemory(r.Cluster, group)}
	if host, why = r.free.Choose(all, "", avoid); host == "" {
		host, why = r.free.Choose(s, "", avoid)
	}
	if host == "" {
		why += " (" + strings.Join(group, ", ") + " share storage, so they need one host)"
	}
	return host, why
}

// groupMemory returns the memory that the desired instances of services reserve.
func groupMemory(c state.Cluster, services []string) (total int64) {
	for _, name := range services {
		_, memory := Need(c.Spec.Services[name])
		scale, _ := c.Scales.Get(name)
		total += memory * int64(scale.Wanted())
	}
	return total
}

// follows is state.Cluster.HostFor of a service or its sidecars, cached for the checks of each instance.
func (r *round) follows(s state.Service) string {
	if len(s.Container.Mounts) == 0 {
		return r.sidecarHome(s)
	}
	key := s.Name + " " + s.Hash
	home, known := r.followed[key]
	if !known {
		home = r.requiredHost(s)
		r.followed[key] = home
	}
	return home
}

// awayFrom returns why an instance must be replaced on the host with the storage that it reads,
// or "". Only a release of its group does that, because an upgrade must change nothing that runs,
// and only if the instance serves until it is replaced.
func awayFrom(c state.Cluster, home string, s state.Service) string {
	h, _ := c.Hosts.Get(home)
	if _, against := s.Placement.Against(h); against || h.IsLost() || s.Update.StopFirst || !c.Rollout.Active() {
		return ""
	}
	if !slices.ContainsFunc(c.Spec.StorageGroupOf(s.Name), c.Rollout.Of) {
		return ""
	}
	return "the storage that it reads is on " + home
}

// holderOf returns another service of a group whose data on a host includes all of m, or "".
func holderOf(c state.Cluster, service string, m state.Mount, host string) string {
	c = c.For(service)
	for _, name := range c.Spec.StorageGroupOf(service) {
		if name != service && c.DataHostOf(name) == host && m.Within(c.Spec.DataOf(name)) {
			return name
		}
	}
	return ""
}

// sharedPlace names storage that two services of a group have in common.
func sharedPlace(spec state.Spec, service, other string) string {
	for _, m := range spec.WrittenBy(service) {
		if spec.Needs(spec.Services[other], m) {
			return m.Place()
		}
	}
	return "storage"
}

func tiedByFile(s state.Service) error {
	return unavailable("only the writable file %s ties %s to its host; "+
		"copy the file to the other hosts and mount it with :ro or x-shared: any", s.MountedFiles[0], s.Name)
}

// canMove returns nil, or the *Refusal that explains why the data of a service
// cannot be copied from source.
func canMove(c state.Cluster, s state.Service, source state.Host, o TaskOrder) error {
	t := state.Task{Service: s.Name, Source: source.Name, Host: o.To, Transfer: c.TransferOf(s.Name, o.To)}
	switch lost, missing := c.MissingStorage(t); {
	case source.Name == "":
		return unavailable("%s has no data yet", s.Name)
	case source.IsLost():
		return &Refusal{
			Reason: RefusalUnavailable, Message: fmt.Sprintf("host %s, which has the data of %s, is lost", source.Name, s.Name),
			Hint: fmt.Sprintf("to restore a backup instead: supervisord data recover %s --on %s", s.Name, o.To),
		}
	case missing:
		return &Refusal{
			Reason: RefusalUnavailable,
			Message: fmt.Sprintf("%s of %s is missing on %s, so a move would start it empty",
				lost.Mount().Place(), lost.Service, lost.Host),
			Hint: fmt.Sprintf("restore the files first, or give them up: supervisord volumes forget %s --host %s", lost.Source, lost.Host),
		}
	}
	if err := canJoin(c, t, o.Join); err != nil {
		return err
	}
	return canTakeAlong(c, t)
}

// canJoin checks a move to a host that has another copy of the group's storage.
func canJoin(c state.Cluster, t state.Task, join bool) error {
	for _, m := range t.Transfer.Joined {
		holder := holderOf(c, t.Service, m, t.Host)
		if holder == "" {
			return &Refusal{
				Reason: RefusalUnavailable, Message: fmt.Sprintf("a service on %s has data inside %s", t.Host, m.Place()),
				Hint: fmt.Sprintf("move that service instead: supervisord data move %s --to %s",
					c.SharerOf(t.Service, m, t.Host), t.Source),
			}
		}
		if lost, missing := c.MissingStorage(state.Task{Service: holder}); missing && lost.Mount().Overlaps(m) {
			return unavailable("%s of %s is missing on %s, so %s cannot switch to it", lost.Mount().Place(), holder, t.Host, t.Service)
		}
	}
	if join || len(t.Transfer.Joined) == 0 {
		return nil
	}
	m := t.Transfer.Joined[0]
	return &Refusal{
		Reason:  RefusalUnavailable,
		Message: fmt.Sprintf("%s has its own copy of %s on %s", holderOf(c, t.Service, m, t.Host), m.Place(), t.Host),
		Hint: fmt.Sprintf("with --join, %s switches to that copy, and its files are stored alongside it in %s",
			t.Service, t.CopyOf(m).Place()),
	}
}

// canTakeAlong checks that all services of a move can stop, and can run on its destination.
func canTakeAlong(c state.Cluster, t state.Task) error {
	for _, name := range t.Services() {
		s, defined := c.Spec.Services[name]
		instances := slices.Collect(c.Of(name))
		switch {
		case !defined:
			continue
		case c.Rollout.Active() && c.Rollout.Of(name):
			return unavailable("revision %d of %s is being rolled out; try again when the rollout is complete", c.Rollout.Revision, name)
		case len(s.MountedFiles) > 0:
			return tiedByFile(s)
		case !c.SuitsFiles(s, t.Source, t.Host):
			return otherPlatform(name, t.Source, t.Host)
		case name != t.Service && slices.ContainsFunc(instances, state.Instance.IsAdopted):
			return &Refusal{
				Reason: RefusalUnavailable, Message: name + " still runs in a container that docker compose created",
				Hint: "replace it first: supervisord adopt finish",
			}
		}
	}
	return canRunAll(c, t.Services(), t.Host)
}

// canRunAll checks that a host suits the desired instances of all of the services.
func canRunAll(c state.Cluster, services []string, host string) error {
	room := RoomsOf(c)[host]
	for _, name := range services {
		s, defined := c.Spec.Services[name]
		if !defined {
			continue
		}
		scale, _ := c.Scales.Get(name)
		for range max(1, scale.Wanted()) - room.Instances[name] {
			if lack := room.lacks(s, ""); lack != "" {
				return unavailable("host %s cannot run %s: it %s", host, name, lack)
			}
			room.take(name, s)
		}
	}
	return nil
}
