package operate

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"reflect"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// This file simulates scaling policies on the load that the daemon has
// recorded, for the commands that show the effect of an edit.

// recordedService is a running service with its recorded load.
type recordedService struct {
	Name   string
	Policy autoscale.Policy
	Limits capacity.Limits
	Load   capacity.Load
	// Incomplete lists the hosts whose data is missing.
	Incomplete []string
	autoscaled bool
}

// previewNow returns the daemon's time, which the recorded data is based on.
func previewNow(ctx context.Context, client *api.Client) (time.Time, error) {
	answer, err := client.Instances(ctx)
	return answer.At, err
}

// previewOf fetches an autoscaled service and its load over the last span, at a resolution of step.
func previewOf(ctx context.Context, client *api.Client, name string, span, step time.Duration) (recordedService, error) {
	to, err := previewNow(ctx, client)
	if err != nil {
		return recordedService{}, err
	}
	s, err := recordedLoad(ctx, client, name, to, span, step)
	if err == nil && !s.autoscaled {
		return recordedService{}, fmt.Errorf("%s is not autoscaled: it has no x-autoscale, so load does not affect its instance count", name)
	}
	return s, err
}

// recordedLoad fetches any service and its load over the span that ends at a given time.
func recordedLoad(ctx context.Context, client *api.Client, name string, to time.Time, span, step time.Duration) (recordedService, error) {
	detail, err := client.Service(ctx, name)
	if err != nil {
		return recordedService{}, err
	}
	from := to.Add(-span)
	resources := detail.Definition.Resources
	s := recordedService{Name: name, Limits: capacity.Limits{CPU: resources.CPULimit, Memory: resources.MemoryLimit}}
	if detail.Policy != nil {
		s.Policy = *detail.Policy
		s.autoscaled = true
	}
	decided, err := client.Decision(ctx, name)
	if err != nil {
		return s, err
	}
	answer, err := api.Series(ctx, client, url.Values{
		"service": {name}, "step": {step.String()},
		"from": {from.UTC().Format(time.RFC3339)}, "to": {to.UTC().Format(time.RFC3339)},
	})
	if err != nil {
		return s, fmt.Errorf("get the recorded load of %s: %w", name, err)
	}
	s.Incomplete = answer.Incomplete
	s.Load = answer.Load()
	if d := decided.Latest; d != nil {
		s.Load.TimeToServe = cmp.Or(d.TimeToStart, d.TimeToServe)
		s.Load.FullAt = d.Measures[autoscale.CPU].Cores
	}
	s.Load.Parking = detail.Parking
	return s, nil
}

// Differs reports whether the edited definition scales differently from the
// running one.
func (s recordedService) Differs(edited state.Service) bool {
	return edited.Autoscale != nil &&
		(!reflect.DeepEqual(edited.Autoscale.WithDefaults(), s.Policy.WithDefaults()) || s.resized(edited) != [2]float64{1, 1} || edited.Parks() != s.Load.Parking)
}

// resized returns the ratios of the edited CPU and memory limits to the current
// ones.
func (s recordedService) resized(edited state.Service) [2]float64 {
	size := [2]float64{1, 1}
	if r := edited.Container.Resources; r.CPULimit > 0 && s.Limits.CPU > 0 {
		size[0] = r.CPULimit / s.Limits.CPU
	}
	if r := edited.Container.Resources; r.MemoryLimit > 0 && s.Limits.Memory > 0 {
		size[1] = float64(r.MemoryLimit) / float64(s.Limits.Memory)
	}
	return size
}

// Try compares the edited definition with the running one on the recorded load.
func (s recordedService) Try(ctx context.Context, edited state.Service) (capacity.Comparison, error) {
	return capacity.Compare(ctx, s.Policy, *edited.Autoscale, s.Load, s.LoadFor(edited))
}

// LoadFor returns the recorded load relative to the limits of the edited definition.
func (s recordedService) LoadFor(edited state.Service) capacity.Load {
	size := s.resized(edited)
	load := s.Load.Sized(size[0], size[1])
	load.Parking = edited.Parks()
	return load
}
