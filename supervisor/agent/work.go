package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/ctxtime"
	"github.com/supervisord/supervisord/internal/excerpt"
	"github.com/supervisord/supervisord/supervisor/internal/containers/priority"
	"github.com/supervisord/supervisord/supervisor/internal/stateformat"
	"github.com/supervisord/supervisord/supervisor/state"
)

// work performs one operation. After an error, it is retried with a delay.
func (a *Agent) work(ctx context.Context, c state.Cluster, op Op) error {
	c = c.For(op.Instance.Service)
	switch op.Kind {
	case OpLaunch:
		return a.launch(ctx, c, op.Instance)
	case OpAdopt:
		return a.commit(ctx, observed(op.Instance, state.Starting, op.Container))
	case OpMeet:
		return a.meet(ctx, op)
	case OpRecord:
		return a.recordStorage(ctx, c, op)
	case OpPostStart:
		return a.postStart(ctx, c, op)
	case OpFail:
		return a.reportExit(ctx, c, op)
	case OpComplete:
		return a.reportCompletion(ctx, c, op)
	case OpHealth:
		return a.commit(ctx, state.ReportHealth{ID: op.Instance.ID, Unhealthy: op.Why, Slow: op.Slow && c.Supports(stateformat.Operations)})
	case OpRelimit:
		return a.resize(ctx, c, op)
	case OpRetire:
		return a.end(ctx, c, op)
	case OpPark:
		return a.park(ctx, c, op)
	case OpUnpark:
		return a.unpark(ctx, c, op)
	case OpClear:
		return a.clear(ctx, c, op)
	case OpReuse:
		return a.reuse(ctx, c, op)
	case OpOrphan:
		return a.orphan(ctx, op.Container)
	case OpInspect:
		return a.inspect(ctx, op.Container)
	case OpRevive:
		return a.revive(ctx, c, op)
	}
	return fmt.Errorf("unknown work %q", op.Kind)
}

// commit commits one command to the Raft log. The error wraps state.ErrRefused
// if the state has changed, and the next pass starts from the new state.
func (a *Agent) commit(ctx context.Context, cmd state.Command) error {
	if err := a.Report.Propose(ctx, cmd); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}

// report is like commit but ignores a refusal.
func (a *Agent) report(ctx context.Context, cmd state.Command) error {
	err := a.commit(ctx, cmd)
	if errors.Is(err, state.ErrRefused) {
		a.Log.DebugContext(ctx, "report rejected", "err", err)
		return nil
	}
	return err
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

var errNewerDefinition = errors.New("the service has a newer definition; the instance will be replaced")

func (a *Agent) launch(ctx context.Context, c state.Cluster, i state.Instance) error {
	migration := isMigration(c, i)
	if started, err := a.startedUnseen(ctx, i, migration); started || err != nil {
		return err
	}
	s, ok := c.Startable(i)
	if !ok && i.Role == state.RoleJob {
		// Only this host can tell that the run has not started, so the leader leaves it alone.
		return a.failLaunch(ctx, c, state.Fail{ID: i.ID, Reason: "the job changed before this run started", Blameless: true})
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
	launches := a.launches
	if s.Project != "" {
		launches = a.sideLaunches
	}
	done, err := launches.turn(ctx, i.Service)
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
	if errors.Is(err, ErrCutOff) || errors.Is(err, errOwnerNotRunning) || errors.Is(err, errPreviewData) || engineDown {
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
		return a.failLaunch(ctx, c, state.Fail{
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

// observed returns the command that reports that an instance has reached a
// phase in a container.
func observed(i state.Instance, phase state.Phase, c Container) state.Observe {
	o := state.Observe{ID: i.ID, Phase: phase, Container: c.ID, Address: c.Address}
	if !i.IsAdopted() {
		o.Port = portOf(c.Address)
	}
	return o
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

func (a *Agent) create(ctx context.Context, c state.Cluster, s state.Service, i state.Instance) (Container, error) {
	if err := a.ensure(ctx, c, s, i); err != nil {
		return Container{}, err
	}
	l := Launch{
		Cluster: c.ID, Instance: i.ID, Name: i.Name, Service: i.Service, Revision: i.Revision,
		Spec: priority.Container(c, s), Project: c.Spec.Project, OwnsData: s.Stateful || (s.Global && s.Update.StopFirst),
	}
	l.SideProject = s.Project
	l.Once = isMigration(c, i)
	l.Storage, l.Spec.Networks = c.NeededStorage(a.Host, s), a.networksOf(c, s)
	if p, _ := c.Pairs.Get(i.Service); i.Role == state.RoleStandby {
		l.Limits = p.Standby.Limits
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

// resize changes the limits of a running instance. If Docker cannot, the
// planner replaces the instance.
func (a *Agent) resize(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.cutOff(); err != nil {
		return err
	}
	done := state.InstanceResized{ID: op.Instance.ID, Revision: op.Instance.Revision}
	container, err := a.Engine.Limit(ctx, op.Container.ID, priority.Container(c, c.Spec.Services[op.Instance.Service]).Resources)
	switch {
	case errors.Is(err, ErrCannotResize):
		done.Problem = err.Error()
	case err != nil:
		return fmt.Errorf("change the limits of %s: %w", op.Instance.Name, err)
	default:
		a.view.put(container, time.Now())
	}
	return a.commit(ctx, done)
}

// quiet waits until a container has no connections or the deadline passes.
func (a *Agent) quiet(ctx context.Context, c Container, end time.Time) error {
	if a.Leave != nil {
		if err := a.Leave(ctx, c.Instance, end); err != nil {
			return err
		}
	}
	if a.Connections == nil || c.Address == "" {
		return nil
	}
	// nginx's old workers may accept for about 100ms after the new ones
	// respond, so the container must stay idle for longer than that.
	const every, enough = 50 * time.Millisecond, 4
	for still := 0; still < enough && time.Now().Before(end); {
		n, err := a.Connections(c.Address)
		if err != nil {
			return fmt.Errorf("count connections of %s: %w", c.Name, err)
		}
		still++
		if n > 0 {
			still = 0
		}
		if err := ctxtime.Sleep(ctx, every); err != nil {
			return err
		}
	}
	return nil
}

// end drains an instance's container, stops it, removes it and reports it gone.
func (a *Agent) end(ctx context.Context, c state.Cluster, op Op) error {
	if op.Instance.Adopted.Return {
		return a.giveBack(ctx, op)
	}
	if op.Container.ID != "" {
		if op.Container.Running {
			if err := a.quiet(ctx, op.Container, op.End); err != nil {
				return err
			}
			if err := a.awaitJobs(ctx, op); err != nil {
				return err
			}
			// The wait may have been long, so recheck: a lost host may be back,
			// with an nginx that still routes to the instance.
			if err := a.cutOff(); err != nil {
				return err
			}
			if err := a.stillUnrouted(c, op); err != nil {
				return err
			}
			if err := a.stopAndReport(ctx, c, op); err != nil {
				return err
			}
		} else if reason := killReason(op.Container); reason != "" && op.Instance.Phase == state.Draining {
			// An earlier attempt, or an earlier daemon, began the stop.
			if err := a.reportKill(ctx, c, op.Instance, reason); err != nil {
				return err
			}
		}
		a.saveLog(ctx, c, op)
		if err := a.discard(ctx, op.Container); err != nil {
			return err
		}
	}
	if scale, _ := c.Scales.Get(op.Instance.Service); scale.Stopped() || scale.Wanted() < scale.Desired {
		// A network whose settings have changed may now be unused, and an unused one may be pruned.
		a.prepare.again()
	}
	return a.commit(ctx, state.Gone{ID: op.Instance.ID})
}

// saveLog saves the log of an exited container. A failure does not delay the container's removal.
func (a *Agent) saveLog(ctx context.Context, c state.Cluster, op Op) {
	save := a.SaveStoppedLog
	if op.Instance.Phase == state.Failed {
		save = a.SaveLog
	}
	logging := definitionOf(c, op.Instance, op.Container).Container.Logging
	if save == nil || (logging != nil && logging.Driver == "none") {
		return
	}
	if err := save(ctx, op.Instance.Name, op.Container.ID); err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot save the log of an instance", "instance", op.Instance.Name, "err", err)
	}
}

// stillUnrouted checks again that an instance may be stopped. The state that the
// operation was derived from is before.
func (a *Agent) stillUnrouted(before state.Cluster, op Op) error {
	c, _ := a.Replica.Current()
	i, known := c.Instances.Get(op.Instance.ID)
	if !known || c.Unrouted(i, a.Host) {
		return nil
	}
	if time.Now().Before(op.End) || (i.Address != "" && before.Unrouted(op.Instance, a.Host)) {
		return fmt.Errorf("%s receives requests again from a host that was lost", i.Name)
	}
	return nil
}

func (a *Agent) discard(ctx context.Context, c Container) error {
	if err := a.Engine.Remove(ctx, c.ID); err != nil {
		return fmt.Errorf("remove container %s: %w", c.Name, err)
	}
	a.view.remove(c.ID, time.Now())
	a.view.unmark(c.Instance)
	return nil
}

// clear records a failed instance's last log lines and removes its remains.
func (a *Agent) clear(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.lastLines(ctx, op); err != nil {
		return err
	}
	return a.end(ctx, c, op)
}

// lastLines records the tail of a container's log as an event.
func (a *Agent) lastLines(ctx context.Context, op Op) error {
	if op.Container.ID != "" {
		const read, lines, longest = 50, 5, 1000
		tail, err := a.Engine.Tail(ctx, op.Container.ID, read)
		switch {
		case err != nil:
			a.Log.WarnContext(ctx, "cannot read the last log lines", "instance", op.Instance.Name, "err", err)
		case len(tail) > 0:
			text := excerpt.Tail(strings.Join(headlines(tail, lines), " | "), longest)
			e := state.Event{Kind: state.EventInstanceLog, Service: op.Instance.Service, Instance: op.Instance.Name,
				Host: a.Host, Detail: text}
			return a.report(ctx, state.Note{Event: e})
		}
	}
	return nil
}

func (a *Agent) orphan(ctx context.Context, c Container) error {
	if c.Running {
		if err := a.stopOrphan(ctx, c); err != nil {
			return fmt.Errorf("remove an orphaned container: %w", err)
		}
	}
	if err := a.discard(ctx, c); err != nil {
		return err
	}
	return a.report(ctx, state.Note{Event: state.Event{
		Kind: state.EventOrphanRemoved, Service: c.Service, Host: a.Host, Object: fmt.Sprintf("%s (%.12s)", c.Name, c.ID),
	}})
}

func (a *Agent) inspect(ctx context.Context, c Container) error {
	now, err := a.Engine.Inspect(ctx, c.ID)
	if errors.Is(err, ErrNoContainer) {
		a.view.remove(c.ID, time.Now())
		return nil
	}
	if err != nil {
		return fmt.Errorf("inspect %s: %w", c.Name, err)
	}
	a.view.put(now, time.Now())
	if now.Running && now.PID == 0 {
		return fmt.Errorf("the container engine has not reported the PID of %s yet", c.Name)
	}
	return nil
}

// revive restarts an exited container while no leader can decide to replace it.
func (a *Agent) revive(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.checkStillFilled(ctx, c, op); err != nil {
		return fmt.Errorf("start %s again: %w", op.Instance.Name, err)
	}
	a.Log.WarnContext(ctx, "restarting an exited instance locally because there is no leader", "instance", op.Instance.Name, "why", op.Why)
	if op.Container.Running {
		// A sidecar joins its owner's new network namespace only when it starts.
		if _, err := a.stopContainer(ctx, op.Container, definitionOf(c, op.Instance, op.Container).GracePeriod()); err != nil {
			return err
		}
	}
	if err := a.Engine.Start(ctx, op.Container.ID); err != nil {
		return fmt.Errorf("start %s again: %w", op.Instance.Name, err)
	}
	return a.postRestart(ctx, c, op)
}
