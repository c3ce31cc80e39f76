package state

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Parking configures the paused instances that a service keeps in addition to
// its desired count, which can resume within moments.
type Parking struct {
	// For is how long an instance removed by a scale-in stays parked. Zero
	// disables that.
	For time.Duration `json:"for,omitempty"`
	// Spares is the minimum number of parked instances. Missing spares are
	// started just to be parked.
	Spares int `json:"spares,omitempty"`
	// Unpark is the hook that runs when an instance resumes, before its health
	// check.
	Unpark Wake `json:"unpark,omitzero"`
}

// Parks returns the parking settings that autoscaling needs, or the zero value
// if the service has none.
func (s Service) Parks() autoscale.Parking {
	if s.Parking == nil {
		return autoscale.Parking{}
	}
	return autoscale.Parking{For: s.Parking.For, Spares: s.Parking.Spares}
}

// Wake is a hook that notifies an application that it was paused, so its pools
// and caches may be stale. At most one field is set.
type Wake struct {
	Signal string `json:"signal,omitempty"`
	// Exec is run in the container and must exit with code 0.
	Exec []string `json:"exec,omitempty"`
	// HTTP is a path that is requested in the same way as a health check.
	HTTP string `json:"http,omitempty"`
}

// Park records that an instance's container is paused.
type Park struct {
	ID string `json:"id"`
	// UnroutedIndex is the Raft log index since which no host routes to the instance, or 0 if it never had
	// requests.
	UnroutedIndex uint64 `json:"unrouted_index,omitempty"`
}

// Unpark resumes a parked instance.
type Unpark struct {
	ID  string `json:"id"`
	Why string `json:"why"`
	// Revision is the current definition, as in Place.
	Revision string `json:"revision"`
}

// Returning reports whether the instance is resuming from being parked and is
// not serving yet. A failure to resume does not count against its service or a
// release.
func (i Instance) Returning() bool { return i.Phase == Starting && !i.UnparkedAt.IsZero() }

// Warm reports whether a resumed instance served before it was parked. Its
// caches are then full, and it needs no warm-up.
func (i Instance) Warm() bool { return i.Served && !i.UnparkedAt.IsZero() }

func (cmd Park) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase == Parked:
		return nil
	case !i.Parking && !(i.Role == RoleSpare && i.Phase == Ready):
		return refuse("%s is %s and cannot be parked", i.Name, i.Phase)
	}
	if i.Parking {
		i.UnroutedIndex = cmd.UnroutedIndex
	}
	i.Role, i.Served, i.Parking, i.UnparkedAt = RoleSpare, i.Served || i.Parking, false, time.Time{}
	ch.enter(i, Parked, "")
	e := instanceEvent(EventInstanceParked, i)
	s, _ := ch.ServiceOf(i)
	e.Bytes = s.Container.Resources.Memory()
	ch.event(e)
	return nil
}

func (cmd Unpark) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	if !ok {
		return refuse("instance %q not found", cmd.ID)
	}
	h, err := ch.host(i.Host)
	switch {
	case err != nil:
		return err
	case i.Phase != Parked:
		return refuse("%s is %s and not parked", i.Name, i.Phase)
	case i.Revision != cmd.Revision || ch.Spec.Services[i.Service].Hash != cmd.Revision:
		return refuse("%s has a newer definition", i.Service)
	case h.IsLost():
		return refuse("host %s is lost", h.Name)
	case h.Draining:
		return refuse("host %s is being drained", h.Name)
	}
	i.Role = RoleServing
	i.UnparkedAt = ch.now
	ch.enter(i, Starting, cmd.Why)
	ch.event(instanceEvent(EventInstanceUnparked, i))
	return nil
}

// Memory returns the memory that an instance reserves: its reservation, or its
// limit if it has no reservation.
func (r Resources) Memory() int64 {
	if r.MemoryReservation > 0 {
		return r.MemoryReservation
	}
	return r.MemoryLimit
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// OwnMetric is a custom metric that an application reports. It is read from an
// endpoint on each instance, or from a command run in one of them.
type OwnMetric struct {
	// Path and Port locate the endpoint, which serves the Prometheus text
	// format. Name and Labels select the series to sum.
	Path   string            `json:"path,omitempty"`
	Port   int               `json:"port,omitempty"`
	Name   string            `json:"name,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	// Command prints the value.
	Command []string `json:"command,omitempty"`
	// In is the service in which Command runs, if that is another service.
	In string `json:"in,omitempty"`
	// Shared means that all instances report the same value, as for a shared
	// queue, so it is counted once. Otherwise the values are summed.
	Shared bool `json:"shared,omitempty"`
	// Every is the interval between readings, or 0 for the default.
	Every time.Duration `json:"every,omitempty"`
}

// The default intervals. A command costs the host more than a request.
const (
	endpointEvery = 5 * time.Second
	commandEvery  = 15 * time.Second
)

// Interval returns the interval between readings.
func (m OwnMetric) Interval() time.Duration {
	switch {
	case m.Every > 0:
		return m.Every
	case len(m.Command) > 0:
		return commandEvery
	}
	return endpointEvery
}

// Equal reports whether m and o are read in the same way.
func (m OwnMetric) Equal(o OwnMetric) bool {
	return m.Path == o.Path && m.Port == o.Port && m.Name == o.Name && m.Shared == o.Shared && m.Every == o.Every &&
		m.In == o.In && maps.Equal(m.Labels, o.Labels) && slices.Equal(m.Command, o.Command)
}

// Rescaled returns the services that are autoscaled both before and after an
// edit and whose scaling settings or instance size changed.
func Rescaled(before, after Spec) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(after.Services)) {
		was := before.Services[name]
		now := after.Services[name]
		if was.Autoscale == nil || now.Autoscale == nil {
			continue
		}
		cpu, memory := now.Container.Resources.Over(was.Container.Resources)
		if cpu != 1 || memory != 1 || was.Parks() != now.Parks() || !reflect.DeepEqual(was.Autoscale.WithDefaults(), now.Autoscale.WithDefaults()) {
			names = append(names, name)
		}
	}
	return names
}

// Over returns the ratios of r's limits to those of other. A ratio is 1 if
// either limit is unset.
func (r Resources) Over(other Resources) (cpu, memory float64) {
	cpu = 1
	memory = 1
	if r.CPULimit > 0 && other.CPULimit > 0 {
		cpu = r.CPULimit / other.CPULimit
	}
	if r.MemoryLimit > 0 && other.MemoryLimit > 0 {
		memory = float64(r.MemoryLimit) / float64(other.MemoryLimit)
	}
	return cpu, memory
}

// Capacity is what the autoscaler has learned about the instances of a service.
type Capacity struct {
	Estimate autoscale.Estimate `json:"estimate,omitzero"`
	// Revision is the hash of the definition that the estimate was last applied to.
	Revision string `json:"revision,omitempty"`
}

// RecordCapacity stores a service's capacity for later leaders. A zero Capacity removes it.
type RecordCapacity struct {
	Service  string   `json:"service"`
	Capacity Capacity `json:"capacity,omitzero"`
}

func (cmd RecordCapacity) apply(ch *change) error {
	scale, ok := ch.Scales.Get(cmd.Service)
	if !ok {
		return refuse("service %q not found", cmd.Service)
	}
	scale.Capacity = cmd.Capacity
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	return nil
}
