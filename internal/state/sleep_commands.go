package state

import (
	"maps"
	"reflect"
	"slices"
	"time"
)

// SleepService puts an idle service to sleep. It is rejected if the service is needed, or was
// needed within its idle time.
type SleepService struct {
	Service string `json:"service"`
	// Project puts the service's entire project to sleep.
	Project bool `json:"project,omitempty"`
	// Why is as in Sleep.
	Why string `json:"why"`
}

// WakeService wakes a service, or its entire project if that is asleep. If the service is awake,
// the command only restarts its idle time.
type WakeService struct {
	Service string `json:"service"`
	// Why is as in Sleep.
	Why string `json:"why"`
	// Held is the number of requests that a host holds for the service. A service with an in_flight
	// threshold starts enough instances for them.
	Held int `json:"held,omitempty"`
}

func (cmd SleepService) apply(ch *change) error {
	if _, err := ch.scale(cmd.Service); err != nil {
		return err
	}
	names, idle, obstacle := []string{cmd.Service}, ch.Spec.Services[cmd.Service].Idle, ch.KeepsAwake(cmd.Service)
	event := Event{Kind: EventServiceAsleep, Service: cmd.Service, Reason: cmd.Why}
	if cmd.Project {
		p, _ := ch.Projects.Get(ch.Scope())
		names, idle, obstacle = slices.Sorted(maps.Keys(ch.Spec.Services)), p.Idle, ch.KeepsProjectAwake()
		event.Kind = EventProjectAsleep
		event.Service = ""
	}
	if obstacle != "" {
		return refuse("%s is kept awake by %s", cmd.Service, obstacle)
	}
	if err := ch.fallAsleep(names, idle, cmd); err != nil {
		return err
	}
	ch.event(event)
	return nil
}

func (ch *change) fallAsleep(names []string, idle time.Duration, cmd SleepService) error {
	scales := ch.Scales
	changed := false
	for _, name := range names {
		s := ch.Spec.Services[name]
		scale, _ := scales.Get(name)
		if ch.now.Before(scale.Sleep.Needed.Add(idle)) {
			return refuse("%s was needed within the last %s", name, idle)
		}
		joinsProject := scale.Asleep && cmd.Project && !scale.Sleep.Project
		alreadyIdle := scale.Wanted() == 0 && !joinsProject
		if s.Once() || s.SidecarOf() != "" || ch.Completed(name) || alreadyIdle {
			continue
		}
		failed := !scale.Asleep && ch.Working(name) == 0
		scale.Asleep = true
		scale.Sleep = Sleep{Since: ch.now, Why: cmd.Why, Project: cmd.Project, Failed: failed}
		scales = scales.Put(name, scale)
		changed = true
	}
	if !changed {
		return refuse("%s is not running", cmd.Service)
	}
	ch.Scales = scales
	return nil
}

func (cmd WakeService) apply(ch *change) error {
	if _, err := ch.scale(cmd.Service); err != nil {
		return err
	}
	ch.wake(cmd.Service, cmd.Why)
	ch.scaleForHeld(cmd.Service, cmd.Held)
	return nil
}

// wake is WakeService for a service of this view. It does not change a service that never sleeps.
func (ch *change) wake(service, why string) {
	ch.wakeProject(why)
	scale, _ := ch.Scales.Get(ch.sleeper(service))
	if scale.Asleep {
		ch.markAwake(scale, why)
		ch.event(Event{Kind: EventServiceWoken, Service: scale.Service, Reason: why})
	} else if ch.MaySleep(service) {
		scale.Sleep.Needed = ch.now
		ch.Scales = ch.Scales.Put(scale.Service, scale)
	}
}

// wakeProject wakes the project of this view if it sleeps as a whole.
func (ch *change) wakeProject(why string) {
	if !ch.ProjectAsleep(ch.Scope()) {
		return
	}
	for _, scale := range ch.Scales.Prefix(Qualify(ch.Scope(), "")) {
		if scale.Asleep {
			ch.markAwake(scale, why)
		}
	}
	ch.event(Event{Kind: EventProjectWoken, Reason: why})
}

func (ch *change) markAwake(scale Scale, why string) {
	scale.Asleep = false
	scale.Sleep = Sleep{Since: ch.now, Why: why, Waking: true, Needed: ch.now}
	ch.Scales = ch.Scales.Put(scale.Service, scale)
}

// wakeForRevision wakes the sleeping project of a new revision, and the services whose sites
// change. followSleep wakes the services whose containers change.
func (ch *change) wakeForRevision(old Spec) {
	why := releaseOf(ch.Spec.Revision)
	ch.wakeProject(why)
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		s := ch.Spec.Services[name]
		if ch.Asleep(name) && (s.Idle != old.Services[name].Idle || !reflect.DeepEqual(s.Ingress, old.Services[name].Ingress)) {
			ch.wake(name, why)
		}
	}
}

// followSleep runs after every command, in the command's project. It wakes whatever may no longer
// sleep, so that no operation can wait for a sleeping service, and ends the wakes that are complete.
func (ch *change) followSleep() {
	if ch.ProjectAsleep(ch.Scope()) {
		if why := ch.KeepsProjectAwake(); why != "" {
			ch.wakeProject(why)
		}
	}
	var names []string
	for name := range ch.Spec.Services {
		if scale, _ := ch.Scales.Get(name); scale.Sleep.Waking || (scale.Asleep && !scale.Sleep.Project) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if scale, _ := ch.Scales.Get(name); scale.Asleep {
			if why := ch.KeepsAwake(name); why != "" {
				ch.markAwake(scale, why)
				ch.event(Event{Kind: EventServiceWoken, Service: name, Reason: why})
			}
		}
		if scale, _ := ch.Scales.Get(name); scale.Sleep.Waking && (scale.Wanted() == 0 || ch.Completed(name) || ch.Working(name) > 0) {
			scale.Sleep.Waking = false
			ch.Scales = ch.Scales.Put(name, scale)
		}
	}
}
