package network

import (
	"context"
	"errors"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// prepare creates the networks of the projects that need relays. It returns the relays without
// the local proxies and the gateway's networks of the projects for which that failed.
func (n *Network) prepare(ctx context.Context, c state.Cluster, wanted []Relay, gated []string) ([]Relay, error) {
	var errs []error
	failed := map[string]bool{}
	unprepared := func(service string) bool {
		project := c.ProjectOf(service)
		if _, tried := failed[project]; !tried {
			spec := c.ResourcesOn(n.Host, c.In(project).Spec)
			spec.Volumes = nil
			err := n.Prepare(ctx, spec)
			failed[project] = err != nil
			errs = append(errs, err)
		}
		return failed[project]
	}
	wanted = slices.DeleteFunc(slices.Clone(wanted), func(r Relay) bool { return r.Service == "" || unprepared(r.Service) })
	if gated = slices.DeleteFunc(slices.Clone(gated), unprepared); len(gated) > 0 {
		gateway, err := n.gatewayFor(c, gated)
		if errs = append(errs, err); err == nil {
			wanted = append(wanted, gateway)
		}
	}
	return wanted, errors.Join(errs...)
}

// start starts a relay. If a gateway that projects share does not start, a single network may be
// the cause. The gateway then starts without networks, and the retry joins them one by one.
func (n *Network) start(ctx context.Context, c state.Cluster, r Relay) error {
	err := n.Engine.Start(ctx, r)
	if err == nil || r.Service != "" || c.Projects.Len() == 0 {
		return err
	}
	r.Networks = nil
	return errors.Join(err, n.Engine.Start(ctx, r))
}
