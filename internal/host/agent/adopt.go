package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Adopted is the state's record of an adopted container, which has none of our
// labels.
type Adopted struct {
	Instance string
	Service  string
	Revision string
	Address  string
}

// AdoptedOn returns a function that lists the containers currently adopted on a
// host, by ID.
func AdoptedOn(r follow.Cluster, host string) func() map[string]Adopted {
	return func() map[string]Adopted {
		c, _ := r.Current()
		return adoptedOn(c, host)
	}
}

func adoptedOn(c state.Cluster, host string) map[string]Adopted {
	if c.Adoptions.Len() == 0 {
		return nil
	}
	all := map[string]Adopted{}
	for _, i := range c.OnHost(host) {
		if i.IsAdopted() {
			all[i.Container] = Adopted{Instance: i.ID, Service: i.Service, Revision: i.Revision, Address: i.Address}
		}
	}
	return all
}

// AddressesOf returns a function that looks up the published address and
// container IP of an instance on this host. ok is false if the instance has no
// container.
func AddressesOf(a *Agent) func(instance string) (address, ip string, ok bool) {
	return func(instance string) (address, ip string, ok bool) {
		for _, k := range a.Containers() {
			if k.Instance == instance {
				return k.Address, k.IP, true
			}
		}
		return "", "", false
	}
}

// noRestart is the Docker restart policy for containers that supervisord
// restarts, since only one of them may do so.
const noRestart = "no"

// meet inspects the container of an adopted instance that this agent has not
// seen yet, and takes over restarting it.
func (a *Agent) meet(ctx context.Context, op Op) error {
	i := op.Instance
	c, err := a.Engine.Inspect(ctx, i.Container)
	switch {
	case errors.Is(err, ErrNoContainer) && i.Active():
		return a.commit(ctx, state.Fail{ID: i.ID, Reason: "its container was removed outside supervisord"})
	case errors.Is(err, ErrNoContainer):
		return a.commit(ctx, state.Gone{ID: i.ID})
	case err != nil:
		return fmt.Errorf("inspect %s: %w", i.Adopted.Name, err)
	}
	if !i.Adopted.Return {
		if err := a.Engine.SetRestart(ctx, c.ID, noRestart); err != nil {
			return fmt.Errorf("disable the restart policy of %s: %w", i.Adopted.Name, err)
		}
	}
	a.view.put(c, time.Now())
	switch {
	case i.Phase != state.Assigned:
		return nil
	case !c.Running:
		return a.commit(ctx, state.Fail{ID: i.ID, Reason: exitReason(c)})
	}
	return a.commit(ctx, observed(i, state.Starting, c))
}

// giveBack releases an adopted container, which keeps running with its original
// restart policy.
func (a *Agent) giveBack(ctx context.Context, op Op) error {
	i := op.Instance
	if i.Adopted.Restart != "" {
		err := a.Engine.SetRestart(ctx, i.Container, i.Adopted.Restart)
		if err != nil && !errors.Is(err, ErrNoContainer) {
			return fmt.Errorf("restore the restart policy of %s: %w", i.Adopted.Name, err)
		}
	}
	a.view.remove(i.Container, time.Now())
	a.view.mark(i.ID, Finding{})
	return a.commit(ctx, state.Gone{ID: i.ID})
}
