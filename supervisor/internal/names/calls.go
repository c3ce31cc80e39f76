package names

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/supervisor/state"
)

// callsOf returns how the load balancer of an internal service treats the ingress port. The zero value
// sends connections directly to the instances.
func (v view) callsOf(s state.Service) vip.Calls {
	host, _ := v.Hosts.Get(v.host)
	var listed, confirmed, unlisted bool
	for i := range v.Of(s.Name) {
		isReady := i.Phase == state.Ready
		hasBeenReady := i.Phase != state.Assigned && i.Phase != state.Starting && i.Phase != state.Done
		switch {
		case !i.Role.Routed():
		case i.Address == "":
			unlisted = unlisted || isReady
		default:
			listed = listed || hasBeenReady
			confirmed = confirmed || (isReady && host.Routes >= i.PhaseIndex)
		}
	}
	if unlisted && !confirmed {
		// A release is adding the ingress, and nginx cannot reach the instances from before it.
		return vip.Calls{}
	}
	mayWait := s.WakesByRequest() && v.MaySleep(s.Name)
	return vip.Calls{Port: s.Ingress.Port, Refuse: !listed && !mayWait}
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
