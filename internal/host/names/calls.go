package names

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

// callsOf returns how the load balancer of an internal service treats the ingress port. The zero value
// sends connections directly to the instances.
func (v view) callsOf(s state.Service, members []member) vip.Calls {
	calls := vip.Calls{Port: s.Ingress.Port}
	isServed := s.WakesByRequest() && v.MaySleep(s.Name)
	for i := range v.Of(s.Name) {
		switch {
		case !i.Role.Routed():
		case i.Address == "" && i.Phase == state.Ready:
			// A release is adding the ingress. nginx would send all calls to the first new instances.
			return vip.Calls{}
		case i.Address != "" && i.Phase != state.Assigned && i.Phase != state.Starting && i.Phase != state.Done:
			isServed = true
		}
	}
	if !isServed {
		calls.Starting = slices.ContainsFunc(members, func(m member) bool { return slices.Contains(m.ports, calls.Port) })
		calls.Refuse = !calls.Starting
	}
	return calls
}

// connectAll keeps the connectors of the load balancers running.
func (n *Names) connectAll(ctx context.Context, wanted []Balancer) error {
	var errs []error
	for _, b := range wanted {
		key := b.Definition + " connector"
		if !b.Nginx.IsValid() || !n.exists(b) || time.Now().Before(n.retries[key].at) {
			continue
		}
		err := n.Connectors.Connect(ctx, b)
		if err == nil {
			delete(n.retries, key)
			continue
		}
		failures := n.retries[key].failures + 1
		n.retries[key] = retry{time.Now().Add(state.Backoff(failures)), failures}
		errs = append(errs, fmt.Errorf("%s: %w", b.Service, err))
	}
	return errors.Join(errs...)
}

func (n *Names) exists(b Balancer) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.balancers[b.Definition] != nil
}
