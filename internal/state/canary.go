package state

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Canary is a spec that is being tried alongside the active spec. A few
// instances of its definitions get a fraction of the requests, and everything
// else follows the active spec. The last canary stays in the state after it
// ends.
type Canary struct {
	// ID is the Raft log index at which the canary started.
	ID uint64 `json:"id"`
	// Base is the revision that the canary runs alongside.
	Base uint64 `json:"base"`
	Spec Spec   `json:"spec"`
	// Share is the fraction of a service's requests, above 0 and at most 0.5.
	Share float64   `json:"share"`
	By    string    `json:"by"`
	Began time.Time `json:"began"`
	// Services lists the services that get canary instances, sorted. Held lists
	// the changed services that must wait for promotion because they have no
	// ingress, are stateful, or have a new or stateful sidecar.
	Services []string `json:"services"`
	Held     []string `json:"held,omitempty"`
	// Change describes the differences from the active spec.
	Change string      `json:"change"`
	State  CanaryState `json:"state"`
	Why    string      `json:"why,omitempty"`
	Ended  time.Time   `json:"ended,omitzero"`
}

// CanaryState is the status of a canary.
type CanaryState string

// Canary states.
const (
	CanaryServing  CanaryState = "serving"
	CanaryPromoted CanaryState = "promoted"
	CanaryAborted  CanaryState = "aborted"
	// CanaryFailed means that the canary's instances failed or performed worse.
	CanaryFailed CanaryState = "failed"
)

// MaxCanaryShare is the largest fraction of requests that a canary may get.
const MaxCanaryShare = 0.5

// Active reports whether the canary is still running.
func (k Canary) Active() bool { return k.State == CanaryServing }

// Of reports whether the canary is active and includes a service.
func (k Canary) Of(service string) bool {
	return k.Active() && slices.Contains(k.Services, service)
}

// StartCanary starts a canary alongside the active spec, which must have the
// revision Base and no rollout in progress.
type StartCanary struct {
	Spec  Spec    `json:"spec"`
	Base  uint64  `json:"base"`
	Share float64 `json:"share"`
	By    string  `json:"by"`
}

// PlaceCanary places a new canary instance on a host.
type PlaceCanary struct {
	Canary   uint64 `json:"canary"`
	Service  string `json:"service"`
	Slot     int    `json:"slot"`
	Host     string `json:"host"`
	Revision string `json:"revision"`
	Why      string `json:"why"`
}

// Promote applies the canary's spec as a release and rolls it out.
type Promote struct {
	Canary uint64 `json:"canary"`
	By     string `json:"by"`
}

// EndCanary ends a canary. Failed is set if it performed worse.
type EndCanary struct {
	Canary uint64 `json:"canary"`
	Failed bool   `json:"failed,omitempty"`
	Why    string `json:"why"`
}

// ServiceOf returns an instance's service definition, from the canary's spec or
// the active spec.
func (c Cluster) ServiceOf(i Instance) (Service, bool) {
	c = c.For(i.Service)
	spec := c.Spec
	if i.Role == RoleCanary && c.Canary.Active() {
		spec = c.Canary.Spec
	}
	s, ok := spec.Services[i.Service]
	return s, ok
}

// CanaryServices returns the services of a spec that would get canary
// instances, and those that would have to wait for promotion.
func (c Cluster) CanaryServices(next Spec) (serving, held []string) {
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		s := next.Services[name]
		old := c.Spec.Services[name]
		staysSite := old.Ingress != nil && s.Ingress != nil
		stateless := !s.Stateful && !old.Stateful
		replicated := !s.Global && !old.Global
		switch {
		case s.Hash == old.Hash:
		case c.canaryLacksSidecar(next, name):
			held = append(held, name)
		case staysSite && stateless && replicated:
			serving = append(serving, name)
		default:
			held = append(held, name)
		}
	}
	return serving, held
}

func (cmd StartCanary) apply(ch *change) error {
	serving, held := ch.CanaryServices(cmd.Spec)
	switch {
	case cmd.Base != ch.Spec.Revision:
		return refuse("the spec is based on revision %d, but revision %d is active", cmd.Base, ch.Spec.Revision)
	case ch.Rollout.Active():
		return refuse("revision %d is being rolled out", ch.Rollout.Revision)
	case ch.Canary.Active():
		return refuse("a canary is already running: promote or abort it first")
	case !(cmd.Share > 0 && cmd.Share <= MaxCanaryShare):
		return refuse("a canary's share must be above 0 and at most %d%%", int(100*MaxCanaryShare))
	case len(serving) == 0 && slices.ContainsFunc(held, func(name string) bool { return ch.canaryLacksSidecar(cmd.Spec, name) }):
		return refuse("nothing to deploy as a canary: a service with a new or stateful sidecar cannot have one")
	case len(serving) == 0:
		return refuse("nothing to deploy as a canary: no stateless service with x-ingress has changed")
	}
	var err error
	if cmd.Spec, err = ch.withContents(cmd.Spec); err != nil {
		return err
	}
	if err := ch.confirmStorage(cmd.Spec, nil); err != nil {
		return err
	}
	changed := difference(ch.Spec, cmd.Spec)
	ch.Canary = Canary{ID: ch.index, Base: cmd.Base, Spec: cmd.Spec, Share: cmd.Share, By: cmd.By, Began: ch.now,
		Services: serving, Held: held, Change: changed.String(), State: CanaryServing}
	ch.event(Event{Kind: EventCanaryStarted, Share: cmd.Share, Change: &changed})
	return nil
}

func (ch *change) canary(id uint64) error {
	if !ch.Canary.Active() || ch.Canary.ID != id {
		return refuse("there is no such canary")
	}
	return nil
}

func (cmd PlaceCanary) apply(ch *change) error {
	if err := ch.canary(cmd.Canary); err != nil {
		return err
	}
	s, ok := ch.Canary.Spec.Services[cmd.Service]
	if !ok || s.Hash != cmd.Revision || !ch.Canary.Of(cmd.Service) {
		return refuse("%s is not part of the canary", cmd.Service)
	}
	i, err := ch.place(s, Place{Service: cmd.Service, Slot: cmd.Slot, Host: cmd.Host, Revision: cmd.Revision, Why: cmd.Why})
	if err != nil {
		return err
	}
	i.Role = RoleCanary
	ch.Instances = ch.Instances.Put(i.ID, i)
	return nil
}

func (cmd Promote) apply(ch *change) error {
	if err := ch.canary(cmd.Canary); err != nil {
		return err
	}
	old := ch.Spec
	next := ch.Canary.Spec
	if err := ch.confirmStorage(next, nil); err != nil {
		return err
	}
	ch.endCanary(CanaryPromoted, "by "+cmd.By)
	for _, i := range ch.canaries() {
		if i.Revision == next.Services[i.Service].Hash {
			i.Role = RoleServing
			ch.Instances = ch.Instances.Put(i.ID, i)
		}
	}
	ch.end(ReleaseSuperseded, "")
	ch.install(next)
	ch.beginRelease(old, Release{By: cmd.By})
	ch.awaitBackups(old, nil)
	changed := difference(old, ch.Spec)
	ch.event(Event{Kind: EventCanaryPromoted, Revision: ch.Spec.Revision, By: cmd.By, Change: &changed})
	return nil
}

func (ch *change) canaries() []Instance {
	var all []Instance
	for i := range ch.Instances.Values() {
		if i.Role == RoleCanary {
			all = append(all, i)
		}
	}
	return all
}

func (cmd EndCanary) apply(ch *change) error {
	if err := ch.canary(cmd.Canary); err != nil {
		return err
	}
	as := CanaryAborted
	if cmd.Failed {
		as = CanaryFailed
	}
	ch.endCanary(as, cmd.Why)
	return nil
}

// endCanary ends the active canary, if any. The planner then drains its
// instances.
func (ch *change) endCanary(as CanaryState, why string) {
	if !ch.Canary.Active() {
		return
	}
	ch.Canary.State, ch.Canary.Why, ch.Canary.Ended = as, why, ch.now
	kind := EventCanaryAborted
	switch as {
	case CanaryPromoted:
		return
	case CanaryFailed:
		kind = EventCanaryFailed
	}
	if ch.Supports(stateformat.Stages) {
		ch.retire(ch.Canary.Spec)
	}
	ch.event(Event{Kind: kind, Reason: why})
}

// failCanary marks a canary instance as failed. That ends the canary, unless
// the failure had another cause.
func (ch *change) failCanary(i Instance, cmd Fail) {
	ch.enter(i, Failed, cmd.Reason)
	e := instanceEvent(EventInstanceFailed, i)
	e.Role = RoleCanary
	e.Reason = cmd.Reason
	ch.event(e)
	switch {
	case cmd.NameTaken:
		f, _ := ch.Failures.Get(i.Service)
		f.Service = i.Service
		if !slices.Contains(f.TakenSlots, i.Slot) {
			f.TakenSlots = append(slices.Clone(f.TakenSlots), i.Slot)
		}
		ch.Failures = ch.Failures.Put(i.Service, f)
	case !cmd.Blameless:
		ch.endCanary(CanaryFailed, fmt.Sprintf("%s on %s failed: %s", i.Name, i.Host, cmd.Reason))
	}
}
