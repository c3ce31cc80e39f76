package state

import (
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// ReportHealth records why a ready instance fails its health checks. An empty
// Unhealthy means that it has recovered. The planner, which also sees the other
// instances, decides what to do about it.
type ReportHealth struct {
	ID        string `json:"id"`
	Unhealthy string `json:"sick,omitempty"`
	// Slow means that the check timed out, which can also happen to a busy
	// instance.
	Slow bool `json:"slow,omitempty"`
}

// Suspect records that so many of a service's instances are unhealthy that the
// check or a shared dependency is probably at fault, or that one Instance fails
// client requests although its check passes. An empty Why clears the suspicion.
type Suspect struct {
	Service  string `json:"service"`
	Instance string `json:"instance,omitempty"`
	Why      string `json:"why,omitempty"`
}

// Suspicion records a suspect health check.
type Suspicion struct {
	Service string    `json:"service"`
	Why     string    `json:"why"`
	Since   time.Time `json:"since"`
	// Instance is the name of the instance that fails client requests, if the suspicion
	// is about one. It is recorded from stateformat.Sealed on.
	Instance string `json:"instance,omitempty"`
}

func (cmd ReportHealth) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Ready:
		return refuse("%s is %s; only a ready instance can be unhealthy", i.Name, i.Phase)
	case (cmd.Unhealthy == "") == (i.Unhealthy == ""):
		return nil
	}
	e := instanceEvent(EventInstanceUnhealthy, i)
	e.Reason = cmd.Unhealthy
	if cmd.Unhealthy == "" {
		e.Kind, e.Duration = EventInstanceHealthy, ch.now.Sub(i.UnhealthySince)
	}
	i.Unhealthy = cmd.Unhealthy
	i.UnhealthySince = time.Time{}
	i.Slow = cmd.Slow
	if cmd.Unhealthy != "" {
		i.UnhealthySince = ch.now
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.event(e)
	return nil
}

func (cmd Suspect) apply(ch *change) error {
	was, suspected := ch.Suspicions.Get(cmd.Service)
	switch {
	case suspected == (cmd.Why != ""):
		return refuse("the health check of %s is already in this state", cmd.Service)
	case suspected:
		ch.Suspicions = ch.Suspicions.Delete(cmd.Service)
		ch.event(Event{Kind: EventCheckTrusted, Service: cmd.Service, Instance: was.Instance, Duration: ch.now.Sub(was.Since)})
	default:
		s := Suspicion{Service: cmd.Service, Why: cmd.Why, Since: ch.now}
		if ch.Supports(stateformat.Sealed) {
			s.Instance = cmd.Instance
		}
		ch.Suspicions = ch.Suspicions.Put(cmd.Service, s)
		ch.event(Event{Kind: EventCheckSuspected, Service: cmd.Service, Instance: cmd.Instance, Reason: cmd.Why})
	}
	return nil
}
