package agent

import (
	"maps"
	"slices"
	"sync"
	"time"
)

// settling is how long Docker's list may contradict a completed action.
const settling = 5 * time.Second

// view is the agent's cache of Docker's containers: the last list, updated by
// events and by the agent's own actions. A container that was seen to die stays
// dead regardless of later lists, which are stale for a few hundred
// milliseconds after a death.
type view struct {
	mu sync.Mutex
	// synced is set after the first list. due is when the next list is needed.
	synced bool
	due    time.Time
	// watching is when the current event stream started.
	watching   time.Time
	containers map[string]seen
	ends       map[string]Event
	ooms       map[string]bool
	// signals holds the time at which each container was sent a stop signal.
	signals map[string]time.Time
	// restarts holds the time at which an exited container was restarted, until
	// it passes a health check.
	restarts  map[string]time.Time
	removed   map[string]time.Time
	unhealthy map[string]Finding
	healthy   map[string]bool
}

// seen is a container with the time it was first seen, and the time of its last
// update from a source other than a list.
type seen struct {
	Container
	added, news time.Time
}

func newView() *view {
	return &view{
		containers: map[string]seen{},
		ends:       map[string]Event{},
		ooms:       map[string]bool{},
		signals:    map[string]time.Time{},
		restarts:   map[string]time.Time{},
		removed:    map[string]time.Time{},
		unhealthy:  map[string]Finding{},
		healthy:    map[string]bool{},
	}
}

// local returns the cached view, or false before the first list.
func (v *view) local(host string, now time.Time) (Local, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	l := Local{Host: host, Containers: v.sorted(), Unhealthy: maps.Clone(v.unhealthy), Healthy: maps.Clone(v.healthy), Now: now}
	return l, v.synced
}

// sorted returns the containers in the order of their IDs. The caller must hold v.mu.
func (v *view) sorted() (all []Container) {
	all = slices.Grow(all, len(v.containers))
	for _, id := range slices.Sorted(maps.Keys(v.containers)) {
		all = append(all, v.containers[id].Container)
	}
	return all
}

func (v *view) get(instance string) (Container, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, c := range v.containers {
		if c.Instance == instance {
			return c.Container, true
		}
	}
	return Container{}, false
}

// list records a full list that was requested at the time asked. Updates after
// that time take precedence over the list, which a busy Docker may take long to deliver.
func (v *view) list(containers []Container, asked, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	fresh := map[string]seen{}
	for _, c := range containers {
		if at, gone := v.removed[c.ID]; gone && asked.Sub(at) < settling {
			continue
		}
		was, known := v.containers[c.ID]
		if !known {
			was.added = now
		}
		if known && !was.news.Before(asked) {
			fresh[c.ID] = was
			continue
		}
		if c.Running && c.PID == 0 {
			c.PID = was.PID
		}
		fresh[c.ID] = seen{v.withEnd(c), was.added, was.news}
	}
	for id, c := range v.containers {
		if _, listed := fresh[id]; !listed && asked.Sub(c.added) < settling {
			fresh[id] = c
		}
	}
	v.containers, v.synced, v.due = fresh, true, now.Add(relistEvery)
	v.forget(asked)
}

// listBy requests a list no later than at.
func (v *view) listBy(at time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.due.IsZero() || at.Before(v.due) {
		v.due = at
	}
}

// listDue reports whether a list is needed now. If so, it schedules a retry in
// case the list fails.
func (v *view) listDue(now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	if now.Before(v.due) {
		return false
	}
	v.due = now.Add(retryAfter)
	return true
}

// forget drops the records of containers that are long gone.
func (v *view) forget(now time.Time) {
	for id, at := range v.removed {
		if now.Sub(at) >= settling {
			delete(v.removed, id)
		}
	}
	for id, e := range v.ends {
		if _, here := v.containers[id]; !here && now.Sub(e.At) > time.Hour {
			delete(v.ends, id)
			delete(v.ooms, id)
			delete(v.signals, id)
			delete(v.restarts, id)
		}
	}
}

// stopSignalWindow returns how long after a stop signal a container's exit is attributed to it.
func stopSignalWindow(c Container) time.Duration {
	const margin = 5 * time.Second
	return max(time.Minute, c.StopGrace+margin)
}

func (v *view) withEnd(c Container) Container {
	at, told := v.signals[c.ID]
	if end, ended := v.ends[c.ID]; ended {
		c.Running = false
		c.PID = 0
		c.ExitCode = end.ExitCode
		c.EndedAt = end.At
		c.OOMKilled = c.OOMKilled || v.ooms[c.ID]
		c.Stopped = told && end.At.Sub(at) < stopSignalWindow(c)
		c.Exited = !c.Stopped
	} else if told && !c.Running && !c.EndedAt.Before(at) && c.EndedAt.Sub(at) < stopSignalWindow(c) {
		// The list arrived before the event.
		c.Stopped = true
	}
	c.Unseen = !c.Running && !c.Exited && !c.Stopped && !c.EndedAt.IsZero() && c.EndedAt.Before(v.watching)
	return c
}

// watch records that the event stream is connected from now on.
func (v *view) watch(now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.watching = now
}

// put records a container that was just created or inspected.
func (v *view) put(c Container, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	was, known := v.containers[c.ID]
	if !known {
		was.added = now
	}
	v.containers[c.ID] = seen{v.withEnd(c), was.added, now}
}

// remove records that a container is gone.
func (v *view) remove(id string, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.containers, id)
	v.removed[id] = now
}

// event records a Docker event.
func (v *view) event(e Event, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	c, known := v.containers[e.Container]
	switch e.Kind {
	case OOM:
		v.ooms[e.Container] = true
	case Signalled:
		v.signals[e.Container] = e.At
	case Died:
		v.ends[e.Container] = e
	case Started:
		// The container may have been restarted manually.
		delete(v.ends, e.Container)
		delete(v.ooms, e.Container)
		delete(v.signals, e.Container)
		if known && !c.Running {
			c.Running = true
			c.Paused = false
			c.PID = 0
			if c.Health != HealthNone {
				c.Health = HealthStarting
			}
			v.restarts[e.Container] = e.At
		}
	case Paused, Unpaused:
		c.Paused = e.Kind == Paused
	case HealthChanged:
		c.Health = e.Health
	case Removed:
		delete(v.containers, e.Container)
		v.removed[e.Container] = e.At
		return
	}
	if known {
		v.containers[e.Container] = seen{v.withEnd(c.Container), c.added, now}
	}
}

// excuses reports whether an instance may currently fail its health check
// because its container was signaled to stop or was restarted. A restart may
// take as long as the first start.
func (v *view) excuses(instance string, start time.Duration, now time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, c := range v.containers {
		if c.Instance != instance {
			continue
		}
		told, stops := v.signals[id]
		began, restarted := v.restarts[id]
		// The clock may have been set back since.
		stopping := stops && now.Sub(told).Abs() < stopSignalWindow(c.Container)
		restarting := restarted && now.Sub(began).Abs() < start
		return stopping || restarting
	}
	return false
}

// answered records that an instance has passed a health check.
func (v *view) answered(instance string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, c := range v.containers {
		if c.Instance == instance {
			delete(v.restarts, id)
		}
	}
}

// mark records the health of an instance, where the zero Finding means healthy.
// It reports whether anything changed.
func (v *view) mark(instance string, found Finding) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	healthy := found == Finding{}
	if v.unhealthy[instance] == found && v.healthy[instance] == healthy {
		return false
	}
	delete(v.unhealthy, instance)
	delete(v.healthy, instance)
	if healthy {
		v.healthy[instance] = true
	} else {
		v.unhealthy[instance] = found
	}
	return true
}

// unmark forgets the health of an instance whose container has exited or is gone.
func (v *view) unmark(instance string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.unhealthy, instance)
	delete(v.healthy, instance)
}
