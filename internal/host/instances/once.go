package instances

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
)

// OneOff describes a one-off container of a service.
type OneOff struct {
	// Spec has the networks and volumes that the container needs.
	Spec      state.Spec
	Service   string
	Container state.Container
	Command   session.Command
	// Storage is the recorded storage, which must not be created again.
	Storage []state.Storage
	// Exclusive is set if the container takes the place of the service's instance
	// as the only writer of its data. It is called after the container is created,
	// which keeps new instances from starting, and must confirm that none exists.
	Exclusive func() error
}

// runOnce runs a command in a new container of a service.
func (l Local) runOnce(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error) {
	c, _ := l.Cluster.Current()
	one, readOnly, err := oneOffOf(c, *o.Once)
	if err != nil {
		return 0, err
	}
	if guardsData(c, one.Service) && len(readOnly) == 0 && idle(c, one.Service) {
		one.Exclusive = func() error {
			if now, _ := l.Cluster.Current(); !idle(now, one.Service) {
				return fmt.Errorf("%s has been started in the meantime; try again", one.Service)
			}
			return nil
		}
	}
	if len(readOnly) > 0 {
		_, err := fmt.Fprintf(out.As(session.FrameErrors), "note: mounting %s read-only because %s is not stopped; stop it, or pass --write-data if the command can share the data\r\n",
			strings.Join(readOnly, ", "), one.Service)
		if err != nil {
			return 0, err
		}
	}
	// Do not log the arguments, which may be secret.
	l.Log.InfoContext(ctx, "one-off container requested", "service", one.Service, "by", o.By, "command", one.Command.Argv[0], "write_data", o.Once.WriteData)
	return l.RunOnce(ctx, one, in, out)
}

// oneOffOf returns the container for an order, and the targets of the mounts that it
// has made read-only.
func oneOffOf(c state.Cluster, o session.Once) (one OneOff, readOnly []string, err error) {
	c = c.For(o.Service)
	s, ok := c.Spec.Services[o.Service]
	t, vacated := state.Vacated(c, o.Service)
	host, _ := c.Hosts.Get(o.Host)
	switch {
	case !ok:
		return one, nil, fmt.Errorf("service %q not found", o.Service)
	case len(o.Command.Argv) == 0:
		return one, nil, fmt.Errorf("a one-off container of %s requires a command", o.Service)
	case vacated && t.Kind == state.TaskRestore:
		return one, nil, fmt.Errorf("the data of %s is being restored; try again afterward", o.Service)
	case vacated:
		return one, nil, fmt.Errorf("the data of %s is being moved to %s; try again afterward", o.Service, t.Host)
	case host.HasLeftover(s.Project):
		return one, nil, fmt.Errorf("%s has yet to delete an earlier project named %s; try again afterward", o.Host, s.Project)
	case s.HasHome() && c.HomeOf(s) != o.Host:
		return one, nil, fmt.Errorf("the data of %s is not on %s", o.Service, o.Host)
	}
	one = OneOff{Spec: c.Spec, Service: s.Name, Container: state.WithPriority(c, s), Command: o.Command}
	if !c.NeedsPermanentHost(s) {
		one.Spec = c.ResourcesOn(o.Host, c.Spec)
	}
	one.Storage = c.NeededStorage(o.Host, s)
	if s.SidecarOf() != "" {
		if one.Container.Networks, err = ownerNetwork(c, s, o.Host); err != nil {
			return one, nil, err
		}
	}
	if o.Entrypoint != nil {
		one.Container.Entrypoint = []string{*o.Entrypoint}
	}
	if !guardsData(c, s.Name) || o.WriteData || idle(c, s.Name) {
		return one, nil, nil
	}
	data := c.Spec.DataOf(s.Name)
	one.Container.Mounts = slices.Clone(s.Container.Mounts)
	for n, m := range one.Container.Mounts {
		if !m.ReadOnly && m.Within(data) {
			one.Container.Mounts[n].ReadOnly = true
			readOnly = append(readOnly, m.Target)
		}
	}
	return one, readOnly, nil
}

// ownerNetwork returns the network namespace of an instance of a sidecar's owner on a host.
func ownerNetwork(c state.Cluster, s state.Service, host string) ([]state.Attachment, error) {
	for i := range c.Replicas(s.SidecarOf()) {
		if i.Host == host && i.Active() && i.Container != "" {
			return []state.Attachment{{Network: "container:" + i.Container}}, nil
		}
	}
	return nil, fmt.Errorf("%s shares the network of %s, which is not running on %s", s.Name, s.SidecarOf(), host)
}

// guardsData reports whether a service's data must have only one writer. A job
// starts no server.
func guardsData(c state.Cluster, service string) bool {
	c = c.For(service)
	s := c.Spec.Services[service]
	singleWriter := (s.Stateful && !s.Once()) || (s.Global && s.Update.StopFirst)
	return singleWriter && len(c.Spec.DataOf(service)) > 0
}

// idle reports whether nothing writes to a service's data, and no instance will
// start unless an operator intervenes.
func idle(c state.Cluster, service string) bool {
	for range c.Of(service) {
		return false
	}
	scale, _ := c.Scales.Get(service)
	_, busy := c.Tasks.Get(service)
	return scale.Wanted() == 0 && !c.Asleep(service) && !busy
}
