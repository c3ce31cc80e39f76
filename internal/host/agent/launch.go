package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var errNewerDefinition = errors.New("the service has a newer definition; the instance will be replaced")

func (a *Agent) launch(ctx context.Context, c state.Cluster, i state.Instance) error {
	migration := isMigration(c, i)
	if started, err := a.startedUnseen(ctx, i, migration); started || err != nil {
		return err
	}
	s, ok := c.Startable(i)
	if !ok && i.Role == state.RoleJob {
		// Only this host can tell that the run has not started, so the leader leaves it alone.
		return a.failLaunch(ctx, state.Fail{ID: i.ID, Reason: "the job changed before this run started", Blameless: true})
	}
	if !ok {
		return errNewerDefinition
	}
	// docker stop and a host shutdown use the container's own timeout.
	s.Container.StopGrace = s.GracePeriod()
	if run, _ := c.Jobs.Get(i.Service); len(run.Args) > 0 && i.Role == state.RoleJob {
		s.Container.Command = run.Args
	}
	if err := a.storageBusy(c, s); err != nil {
		return err
	}
	if err := a.awaitStandbyPosition(ctx, c, i); err != nil {
		return err
	}
	launches := a.launches
	if s.Project != "" {
		launches = a.sideLaunches
	}
	host, _ := c.Hosts.Get(a.Host)
	done, err := launches.turn(ctx, i.Service, host.CPUs)
	if err != nil {
		return err
	}
	defer done()
	if err := a.cutOff(); err != nil {
		return err
	}
	began := time.Now()
	container, err := a.create(ctx, c, s, i)
	engineDown := (migration && errors.Is(err, ErrUnavailable)) || a.engineWasDown(ctx, i, began, err)
	mustWait := errors.Is(err, errOwnerNotRunning) || errors.Is(err, errPreviewData) || errors.Is(err, errRewound)
	if errors.Is(err, ErrCutOff) || mustWait || engineDown {
		return err
	}
	if err != nil && migration {
		if started, unknown := a.hasStarted(ctx, i); started || unknown != nil {
			return errors.Join(err, unknown)
		}
	}
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		a.prepare.again()
		if err := a.reportMissing(ctx, err); err != nil {
			return err
		}
		return a.failLaunch(ctx, state.Fail{
			ID: i.ID, Reason: err.Error(), Fault: launchFault(err), NameTaken: errors.Is(err, ErrNameTaken),
			Blameless: errors.Is(err, ErrUnavailable) || errors.Is(err, ErrHeld),
		})
	}
	a.view.put(container, time.Now())
	return a.commit(ctx, observed(i, state.Starting, container))
}

func isMigration(c state.Cluster, i state.Instance) bool {
	own, _ := c.OwnDefinition(i)
	return i.Role == state.RoleJob && !own.Scheduled()
}

// hasStarted lists the containers, and reports whether an earlier launch has started one for an instance.
func (a *Agent) hasStarted(ctx context.Context, i state.Instance) (bool, error) {
	if err := a.relist(ctx); err != nil {
		return false, err
	}
	return slices.ContainsFunc(a.Containers(), func(c Container) bool {
		return c.Instance == i.ID && (c.Running || !c.StartedAt.IsZero())
	}), nil
}

func (a *Agent) create(ctx context.Context, c state.Cluster, s state.Service, i state.Instance) (Container, error) {
	if err := a.ensure(ctx, c, s, i); err != nil {
		return Container{}, err
	}
	l := Launch{
		Cluster: c.ID, Instance: i.ID, Name: i.Name, Service: i.Service, Revision: i.Revision,
		Spec: state.WithPriority(c, s), Project: c.Spec.Project, OwnsData: s.Stateful || (s.Global && s.Update.StopFirst),
	}
	l.SideProject = s.Project
	l.Once = isMigration(c, i)
	l.Hostname = c.HostnameOf(s)
	l.Storage, l.Spec.Networks = c.NeededStorage(a.Host, s), a.networksOf(c, s)
	if p, _ := c.Pairs.Get(i.Service); i.Role == state.RoleStandby {
		l.Limits = p.Standby.Limits
	}
	if len(c.KnownWALOf(i.Service)) > 0 {
		l.BeforeStart = func(ctx context.Context, container string) error { return a.holdIfRewound(ctx, i, container) }
	}
	if i.Owner != "" {
		return a.launchSidecar(ctx, l, i.Owner)
	}
	if s.Ingress == nil {
		return a.Engine.Launch(ctx, l)
	}
	l.ContainerPort = s.Ingress.Port
	l.HostIP = a.Address
	// Another program may take the port before Docker binds it, so try the next
	// port.
	const attempts = 100
	var err error
	for range attempts {
		var port int
		here, _ := a.view.local(a.Host, time.Now())
		newest, _ := a.Replica.Current()
		host, _ := newest.Hosts.Get(a.Host)
		if port, err = a.ports.take(host.LastPort, here.portsInUse()); err != nil {
			return Container{}, err
		}
		l.HostPort = port
		var container Container
		container, err = a.Engine.Launch(ctx, l)
		if err == nil {
			a.view.put(container, time.Now())
		}
		a.ports.release(port)
		if !errors.Is(err, ErrPortTaken) {
			return container, err
		}
	}
	return Container{}, fmt.Errorf("no free host port after %d attempts: %w", attempts, err)
}

// ensure creates the networks and volumes that an instance's spec needs.
func (a *Agent) ensure(ctx context.Context, c state.Cluster, s state.Service, i state.Instance) error {
	if name := previewWithDataOf(c, s, a.Host); name != "" {
		return fmt.Errorf("%w: %s", errPreviewData, name)
	}
	spec := c.Canary.Spec
	switch {
	case i.Role == state.RoleCanary:
	case i.Revision != c.Spec.Services[i.Service].Hash:
		spec = fallbackResources(c, s)
	case s.Project == "":
		return a.prepare.ensure(ctx, c.ResourcesOn(a.Host, c.Spec))
	default:
		// A side project is always checked. Its revision numbers start over after a removal, and
		// its networks may be pruned while it sleeps.
		spec = c.Spec
	}
	if err := a.Engine.Prepare(ctx, c.ResourcesOn(a.Host, spec)); err != nil {
		return fmt.Errorf("prepare networks and volumes: %w", err)
	}
	return nil
}

// fallbackResources returns a spec with only the networks and volumes that an earlier
// definition uses, so that a fault elsewhere in the new revision does not prevent a repair.
// Each has its newest settings, because two revisions must not take turns changing it.
func fallbackResources(c state.Cluster, s state.Service) state.Spec {
	spec := c.Spec
	spec.Networks = map[string]state.Network{}
	spec.Volumes = map[string]state.Volume{}
	for r := range c.Releases.Values() {
		for _, n := range r.Spec.Networks {
			if slices.ContainsFunc(s.Container.Networks, func(a state.Attachment) bool { return a.Network == n.Name }) {
				spec.Networks[n.Name] = n
			}
		}
		for _, v := range r.Spec.Volumes {
			if (state.Mount{Type: "volume", Source: v.Name}).Within(s.Container.Mounts) {
				spec.Volumes[v.Name] = v
			}
		}
	}
	return spec
}

// preparer creates the networks and volumes of each revision of the main project once.
type preparer struct {
	engine Resources
	// turn is a mutex whose waiters can be canceled.
	turn     chan struct{}
	mu       sync.Mutex
	revision uint64
}

func (p *preparer) ensure(ctx context.Context, spec state.Spec) error {
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if p.prepared() == spec.Revision {
		return nil
	}
	if err := p.engine.Prepare(ctx, spec); err != nil {
		return fmt.Errorf("prepare networks and volumes: %w", err)
	}
	p.set(spec.Revision)
	return nil
}

func (p *preparer) prepared() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.revision
}

func (p *preparer) set(revision uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.revision = revision
}

// again makes the next launch recheck that everything still exists.
func (p *preparer) again() { p.set(0) }
