package state

import "github.com/supervisord/supervisord/autoscale"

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
