package state

import (
	"maps"
	"slices"
	"strings"
)

func (cmd Survey) apply(ch *change) error {
	h, err := ch.host(cmd.Host)
	if err != nil {
		return err
	}
	first := h.Surveyed != cmd.Project
	h.Surveyed = cmd.Project
	h.Foreign = slices.Clone(cmd.Foreign)
	ch.Hosts = ch.Hosts.Put(h.Name, h)
	if first {
		for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
			ch.awaitAdoption(name)
		}
	}
	for t := range ch.Adoptions.Values() {
		if _, left := ch.ForeignOf(t.Service); t.State == AdoptionWaiting && len(left) == 0 {
			ch.Adoptions = ch.Adoptions.Delete(t.Service)
			ch.event(Event{Kind: EventForeignGone, Service: t.Service})
		}
	}
	return nil
}

// awaitAdoption holds back a service that has never run in this cluster while docker
// compose is running it. Starting it alongside would conflict over its data and
// ports.
func (ch *change) awaitAdoption(service string) {
	if _, decided := ch.Adoptions.Get(service); decided {
		return
	}
	for range ch.Of(service) {
		return
	}
	_, found := ch.ForeignOf(service)
	if len(found) == 0 {
		return
	}
	ch.Adoptions = ch.Adoptions.Put(service, ServiceAdoption{Service: service, State: AdoptionWaiting, Since: ch.now})
	ch.event(Event{Kind: EventAdoptionPending, Service: service, Names: namesOf(found)})
}

func namesOf(all []Foreign) (names []string) {
	for _, f := range all {
		names = append(names, f.Name)
	}
	return names
}

func (cmd Adopt) apply(ch *change) error {
	if len(cmd.Containers) == 0 {
		return refuse("there is nothing to adopt")
	}
	more := map[string]int{}
	seen := map[string]bool{}
	for _, a := range cmd.Containers {
		if err := ch.adoptable(a); err != nil {
			return err
		}
		if seen[a.Container] {
			return refuse("%s is listed twice", a.Name)
		}
		seen[a.Container] = true
		more[a.Service]++
	}
	services := slices.Sorted(maps.Keys(more))
	for _, name := range services {
		if err := ch.roomFor(name, more[name]); err != nil {
			return err
		}
	}
	for _, a := range cmd.Containers {
		ch.adopt(a, cmd.By)
	}
	for _, name := range services {
		t, _ := ch.Adoptions.Get(name)
		ch.Adoptions = ch.Adoptions.Put(name, ServiceAdoption{Service: name, State: AdoptionAdopted, Since: ch.now, Gone: t.Gone})
		// Earlier failures were caused by running alongside the containers now
		// adopted.
		ch.Failures = ch.Failures.Delete(name)
	}
	return nil
}

func (ch *change) adoptable(a Adoptee) error {
	s, ok := ch.Spec.Services[a.Service]
	if !ok {
		return refuse("service %q not found", a.Service)
	}
	h, err := ch.permanentHost(a.Host)
	_, vacated := Vacated(ch.Cluster, a.Service)
	hasData := s.Stateful || len(s.MountedFiles) > 0
	switch home, has := ch.Homes.Get(a.Service); {
	case err != nil:
		return err
	case vacated:
		return refuse("the data of %s is being moved to another host", a.Service)
	case s.SidecarOf() != "":
		return refuse("%s is a sidecar; adopt %s and then remove this container, so that a new one starts", s.Name, s.SidecarOf())
	case a.Container == "" || a.Name == "":
		return refuse("a container requires an ID and a name")
	case h.IsLost():
		return refuse("host %s is lost", h.Name)
	case hasData && has && home.Host != h.Name:
		return refuse("the data of %s is on %s", a.Service, home.Host)
	}
	for i := range ch.Instances.Values() {
		if i.Container == a.Container {
			return refuse("%s is already instance %s", a.Name, i.Name)
		}
	}
	return nil
}

// roomFor returns an error if a service cannot have n more instances. Instances
// above the desired count would be drained.
func (ch *change) roomFor(service string, n int) error {
	s := ch.Spec.Services[service]
	scale, _ := ch.Scales.Get(service)
	present := 0
	for range ch.Of(service) {
		present++
	}
	after := ch.active(service) + n
	switch {
	case s.Stateful && present+n > 1:
		return refuse("%s is stateful and must run as a single instance, but would have %d", service, present+n)
	case scale.Hold != nil && after > *scale.Hold:
		return refuse("%s is held at %d by an operator, but adoption would bring it to %d", service, *scale.Hold, after)
	case s.Autoscale != nil && after > s.Autoscale.Max:
		return refuse("x-autoscale.max of %s is %d, but adoption would bring it to %d; raise it, or adopt fewer containers (--container)", service, s.Autoscale.Max, after)
	case s.Autoscale == nil && after > scale.Desired:
		return refuse("deploy.replicas of %s is %d, but adoption would bring it to %d; raise it, or adopt fewer containers (--container)", service, scale.Desired, after)
	}
	return nil
}

func (ch *change) adopt(a Adoptee, by string) {
	s := ch.Spec.Services[a.Service]
	slot := ch.freeSlot(a.Service)
	i := Instance{
		ID: InstanceID(a.Service, slot, ch.index), Name: InstanceName(a.Service, slot), Service: a.Service, Slot: slot,
		Host: a.Host, Revision: s.Hash, Phase: Assigned, PhaseAt: ch.now, PhaseIndex: ch.index, PlacedAt: ch.now,
		Container: a.Container, Address: a.Address, Adopted: Adoption{Name: a.Name, Restart: a.Restart},
		Reason: "adopted by " + by,
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	if s.Stateful || len(s.MountedFiles) > 0 {
		ch.Homes = ch.Homes.Put(s.Name, Home{Service: s.Name, Host: a.Host})
	}
	if scale, _ := ch.Scales.Get(a.Service); scale.Desired < ch.active(a.Service) {
		// Only autoscaled services get here. Autoscaling continues from this
		// count.
		scale.Desired = ch.active(a.Service)
		ch.Scales = ch.Scales.Put(a.Service, scale)
	}
	e := instanceEvent(EventContainerAdopted, i)
	e.Object = a.Name
	e.By = by
	ch.event(e)
}

// active counts a service's serving and starting instances, excluding canaries.
func (c Cluster) active(service string) int {
	n := 0
	for i := range c.Replicas(service) {
		if i.Active() {
			n++
		}
	}
	return n
}

// freeSlot returns the smallest slot number that no instance of the service
// uses.
func (ch *change) freeSlot(service string) int {
	used := map[int]bool{}
	for i := range ch.Of(service) {
		used[i.Slot] = true
	}
	slot := 1
	for used[slot] {
		slot++
	}
	return slot
}

// adoptedOf returns the adopted instances of the given services, or of all
// services if none is given.
func (ch *change) adoptedOf(services []string) (all []Instance, err error) {
	for _, name := range services {
		if _, ok := ch.Spec.Services[name]; !ok {
			return nil, refuse("service %q not found", name)
		}
	}
	for i := range ch.Instances.Values() {
		if i.IsAdopted() && (len(services) == 0 || slices.Contains(services, i.Service)) {
			all = append(all, i)
		}
	}
	return all, nil
}

func (cmd FinishAdoption) apply(ch *change) error {
	all, err := ch.adoptedOf(cmd.Services)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(i Instance) bool { return !i.Active() || i.Revision == RevisionAdopted })
	if len(all) == 0 {
		return refuse("no adopted instance is left to replace")
	}
	for _, i := range all {
		for _, s := range ch.Spec.Sidecars(i.Service) {
			if t, _ := ch.Adoptions.Get(s.Name); t.State == AdoptionWaiting {
				return refuse("docker compose still runs %s in the network of %s; remove that container first", s.Name, i.Service)
			}
		}
	}
	for _, i := range all {
		i.Revision = RevisionAdopted
		ch.Instances = ch.Instances.Put(i.ID, i)
		if t, _ := ch.Adoptions.Get(i.Service); t.State != AdoptionFinishing {
			ch.Adoptions = ch.Adoptions.Put(i.Service, ServiceAdoption{Service: i.Service, State: AdoptionFinishing, Since: ch.now, Gone: t.Gone})
			ch.event(Event{Kind: EventAdoptionFinishing, Service: i.Service, By: cmd.By})
		}
	}
	return nil
}

func (cmd ReturnAdopted) apply(ch *change) error {
	all, err := ch.adoptedOf(cmd.Services)
	if err != nil {
		return err
	}
	services := map[string]bool{}
	var gone []string
	for t := range ch.Adoptions.Values() {
		if len(cmd.Services) == 0 || slices.Contains(cmd.Services, t.Service) {
			gone = append(gone, t.Gone...)
			if t.State == AdoptionReturned && cmd.Own && ch.active(t.Service) > 0 {
				services[t.Service] = true
			}
		}
	}
	leaving := slices.DeleteFunc(all, func(i Instance) bool {
		if !i.Active() && !i.Adopted.Return {
			gone = append(gone, i.Adopted.Name)
		}
		return !i.Active()
	})
	switch {
	case len(gone) > 0 && !cmd.Partly:
		return refuse("%s cannot be given back: it was removed after it was adopted; use --partly to give back the rest", strings.Join(gone, ", "))
	case len(leaving) == 0 && len(services) == 0:
		return refuse("there is no adopted instance to give back")
	}
	for _, i := range leaving {
		services[i.Service] = true
		i.Adopted.Return = true
		ch.enter(i, Draining, "it is given back")
		e := instanceEvent(EventContainerReturning, i)
		e.Object = i.Adopted.Name
		e.By = cmd.By
		ch.event(e)
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		ch.Adoptions = ch.Adoptions.Put(name, ServiceAdoption{Service: name, State: AdoptionReturned, Since: ch.now})
		for i := range ch.Replicas(name) {
			if cmd.Own && i.Active() {
				ch.drain(i, "what was adopted of "+name+" is given back")
			}
		}
	}
	return nil
}

func (cmd IgnoreForeign) apply(ch *change) error {
	n := 0
	for t := range ch.Adoptions.Values() {
		waits := t.State == AdoptionWaiting || t.State == AdoptionReturned
		if !waits || (len(cmd.Services) > 0 && !slices.Contains(cmd.Services, t.Service)) {
			continue
		}
		n++
		ch.Adoptions = ch.Adoptions.Put(t.Service, ServiceAdoption{Service: t.Service, State: AdoptionIgnored, Since: ch.now})
		ch.event(Event{Kind: EventForeignIgnored, Service: t.Service, By: cmd.By})
	}
	if n == 0 {
		return refuse("none of these services is waiting for an adoption decision")
	}
	return nil
}

// returnAdopted ends the adoption of a container that did not become ready. The
// container is left as it was, and no instance of its service starts alongside
// it.
func (ch *change) returnAdopted(i Instance, why string) {
	i.Adopted.Return = true
	ch.enter(i, Failed, why)
	ch.Adoptions = ch.Adoptions.Put(i.Service, ServiceAdoption{Service: i.Service, State: AdoptionReturned, Since: ch.now})
	e := instanceEvent(EventContainerReturning, i)
	e.Object = i.Adopted.Name
	e.Reason = why
	ch.event(e)
}

// goneAdopted records the removal of an adopted instance, and completes the
// adoption after the last one.
func (ch *change) goneAdopted(i Instance) {
	if i.Adopted.Return {
		e := instanceEvent(EventContainerReturned, i)
		e.Object = i.Adopted.Name
		ch.event(e)
		return
	}
	t, ok := ch.Adoptions.Get(i.Service)
	if !ok {
		return
	}
	t.Gone = append(slices.Clone(t.Gone), i.Adopted.Name)
	ch.Adoptions = ch.Adoptions.Put(t.Service, t)
	for other := range ch.Of(i.Service) {
		if other.IsAdopted() {
			return
		}
	}
	if t.State == AdoptionAdopted || t.State == AdoptionFinishing {
		ch.Adoptions = ch.Adoptions.Delete(t.Service)
		ch.event(Event{Kind: EventAdoptionFinished, Service: i.Service})
	}
}
