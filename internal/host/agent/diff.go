package agent

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// OpKind is the kind of operation that an agent performs on an instance or
// container.
type OpKind string

// Operation kinds, in the order of an instance's life cycle.
const (
	// OpLaunch creates and starts the container of an assigned instance.
	OpLaunch OpKind = "launch"
	// OpAdopt reports that the container of an assigned instance is already
	// running.
	OpAdopt OpKind = "adopt"
	// OpMeet inspects the container of an adopted instance that has not been
	// seen yet.
	OpMeet OpKind = "meet"
	// OpRecord: the state lacks facts about a container's storage; report them.
	OpRecord OpKind = "record"
	// OpPostStart runs the post_start hooks of a starting instance.
	OpPostStart OpKind = "post_start"
	// OpFail reports that the container of an active instance has exited.
	OpFail OpKind = "fail"
	// OpComplete reports that the container of a job has exited with code 0.
	OpComplete OpKind = "complete"
	// OpHealth reports that a ready instance has become unhealthy or has
	// recovered.
	OpHealth OpKind = "health"
	// OpRelimit updates a running instance whose new definition differs only in
	// its limits.
	OpRelimit OpKind = "relimit"
	// OpRetire lets a draining instance that gets no more requests finish, then
	// stops it, removes it and reports it gone.
	OpRetire OpKind = "retire"
	// OpPark pauses an idle instance that is being parked.
	OpPark OpKind = "park"
	// OpUnpark resumes a parked instance.
	OpUnpark OpKind = "unpark"
	// OpClear removes the remains of a failed instance and reports it gone.
	OpClear OpKind = "clear"
	// OpReuse checks an instance that has kept running while this host was lost, so that it can serve again.
	OpReuse OpKind = "reuse"
	// OpOrphan removes one of our containers that is not in the state.
	OpOrphan OpKind = "orphan"
	// OpInspect looks up the PID of a running container.
	OpInspect OpKind = "inspect"
	// OpRevive restarts the exited container of an instance that should be
	// serving, while this host is partitioned.
	OpRevive OpKind = "revive"
)

// Op is one operation. Container is zero if there is none.
type Op struct {
	Kind      OpKind
	Instance  state.Instance
	Container Container
	// Why is the reason for an OpFail or OpHealth. It is "" if the instance has
	// recovered.
	Why string
	// Slow applies to OpHealth; see Finding.
	Slow bool
	// End is the deadline at which the container is stopped even if it is busy.
	End time.Time
}

// Key identifies the operation's subject. Operations with the same key never
// run concurrently.
func (o Op) Key() string { return cmp.Or(o.Instance.ID, o.Container.Instance, o.Container.ID) }

// Finding describes why an instance fails its health check.
type Finding struct {
	Why string
	// Slow is set if the check timed out.
	Slow bool
}

// Local is an agent's view of its own host.
type Local struct {
	Host       string
	Containers []Container
	// Unhealthy maps the ready instances that fail their health check to the
	// reason. Healthy holds the instances that have passed it since the daemon
	// started.
	Unhealthy map[string]Finding
	Healthy   map[string]bool
	// Seen maps an instance ID to when this agent first saw it in its current
	// phase. It uses this host's clock, because the times in the state come
	// from another host. nginx is not updated while no agent runs, so a newly
	// started agent treats all phases as just begun.
	Seen map[string]time.Time
	// Unrouted maps instance ID to the time, on this host's clock, at which the agent saw
	// that every nginx had confirmed a configuration without the instance.
	Unrouted map[string]time.Time
	Now      time.Time
	// Time is the cluster time.
	Time time.Time
	// CutOff is how long this host has been partitioned from the cluster, or 0
	// if it is connected.
	CutOff time.Duration
}

// portsInUse returns the host ports that containers use.
func (l Local) portsInUse() map[int]bool {
	used := make(map[int]bool, len(l.Containers))
	for _, c := range l.Containers {
		if c.Address != "" {
			used[portOf(c.Address)] = true
		}
	}
	return used
}

// manualRestartWindow is how long Docker may take to start a manually restarted
// container after it exits.
const manualRestartWindow = 3 * time.Second

// restarts reports whether a manually stopped container may be restarting.
// Removing it meanwhile would make "docker restart" fail.
func (l Local) restarts(c Container) bool {
	return c.Stopped && l.Now.Sub(c.EndedAt).Abs() < manualRestartWindow
}

// reviveAfter is how long a host must be partitioned before it restarts
// containers on its own, so that an election is not mistaken for a partition.
const reviveAfter = 3 * time.Second

// Diff compares the desired state of a host with its containers and returns the
// operations needed, sorted by key. It is a pure function.
//
// A partitioned host neither removes nor adds anything, because its state may
// be stale.
func Diff(want state.Cluster, here Local) []Op {
	if here.CutOff > 0 {
		return diffPartitioned(want, here)
	}
	host := here.Host
	byInstance := make(map[string]Container, len(here.Containers))
	var ops []Op
	for _, c := range here.Containers {
		i, known := want.Instances.Get(c.Instance)
		if c.Adopted && !known {
			// The container was given back, so ignore it.
			continue
		}
		if !known || i.Host != host {
			ops = append(ops, Op{Kind: OpOrphan, Container: c})
			continue
		}
		// A second container for an instance is left over from an interrupted
		// launch. Keep the one that the state names, or else a running one, or
		// else the first.
		if other, twice := byInstance[c.Instance]; twice {
			onlyOneRunning := c.Running && !other.Running
			if c.ID == i.Container || (other.ID != i.Container && onlyOneRunning) {
				c, other = other, c
				byInstance[c.Instance] = other
			}
			ops = append(ops, Op{Kind: OpOrphan, Container: c})
			continue
		}
		byInstance[c.Instance] = c
	}
	for i := range want.Instances.Values() {
		if i.Host != host {
			continue
		}
		c, exists := byInstance[i.ID]
		if needsRecord(want, i, c) {
			ops = append(ops, Op{Kind: OpRecord, Instance: i, Container: c})
			continue
		}
		op, needed := diffOne(want.For(i.Service), here, i, c, exists)
		if needed {
			ops = append(ops, op)
		}
	}
	slices.SortStableFunc(ops, func(a, b Op) int {
		return cmp.Or(cmp.Compare(a.Key(), b.Key()), cmp.Compare(a.Container.ID, b.Container.ID))
	})
	return ops
}

// diffOne returns the next operation on an instance, and whether it is due. c is zero unless exists is set.
// want is the view of the instance's project.
func diffOne(want state.Cluster, here Local, i state.Instance, c Container, exists bool) (Op, bool) {
	op := Op{Instance: i, Container: c}
	switch {
	case i.IsAdopted() && (!exists || i.Phase == state.Assigned):
		op.Kind = OpMeet
		return op, true
	case i.Phase == state.Assigned:
		op.begin(want, exists)
		return op, op.Kind != OpLaunch || !here.awaitsOwner(i)
	case i.Phase == state.Draining, i.Phase == state.Failed:
		return diffLeaving(want, here, op)
	case i.Phase == state.Done:
		return op, false
	case !exists:
		op.Kind = OpFail
		op.Why = "its container was removed outside supervisord"
		return op, true
	case c.Running:
		return diffRunning(want, here, op)
	case here.restarts(c) && want.Spec.Services[i.Service].Alone():
		// Nothing can replace it until it is gone.
		return op, false
	}
	op.ended(want)
	return op, true
}

// diffRunning is diffOne for a starting, ready or parked instance whose container is running.
func diffRunning(want state.Cluster, here Local, op Op) (Op, bool) {
	i := op.Instance
	c := op.Container
	found := healthFinding(here, c)
	turnedUnhealthy := found.Why != "" && i.Unhealthy == ""
	recovered := found.Why == "" && i.Unhealthy != "" && here.Healthy[i.ID]
	healthChanged := turnedUnhealthy || recovered
	switch {
	case c.PID == 0:
		op.Kind = OpInspect
	case here.detached(i, c):
		// Like a manual stop, this does not count against the sidecar.
		op.Kind = OpFail
		op.Why = ownerRestarted
		op.Container.Stopped = true
	case state.AwaitsPostStart(want, i):
		op.Kind = OpPostStart
	case i.Returning():
		op.Kind = OpUnpark
	case i.Role == state.RoleSpare && i.Phase != state.Starting:
		// It has just become healthy or was unpaused manually.
		op.Kind = OpPark
		parked := c.Paused && i.Phase == state.Parked
		return op, !parked && !state.StaleSite(want, i.Service, here.Host)
	case i.Resizing && want.Spec.Services[i.Service].Hash == i.Revision:
		op.Kind = OpRelimit
	case i.Phase == state.Ready && i.Role != state.RoleJob && healthChanged:
		op.Kind = OpHealth
		op.Why = found.Why
		op.Slow = found.Slow
	}
	return op, op.Kind != ""
}

// diffLeaving is diffOne for a draining or failed instance. An instance that has failed its health
// check may still be busy, so both get the drain time.
func diffLeaving(want state.Cluster, here Local, op Op) (Op, bool) {
	if reuse, due, kept := diffReusable(want, here, op); kept {
		return reuse, due
	}
	i := op.Instance
	c := op.Container
	op.End = drainEnd(want, here, i)
	if i.Reserve && c.Running {
		return op, false
	}
	switch {
	case i.Phase == state.Failed:
		op.Kind = OpClear
	case i.Parking && c.Running:
		op.Kind = OpPark
	default:
		op.Kind = OpRetire
	}
	if c.Running {
		return op, want.Unrouted(i, here.Host) || !here.Now.Before(op.End)
	}
	return op, i.Phase == state.Draining || !here.restarts(c)
}

// begin launches an assigned instance unless its container already exists.
func (o *Op) begin(want state.Cluster, exists bool) {
	switch c := o.Container; {
	case !exists, !c.Running && c.StartedAt.IsZero():
		// A container that was created but never started is left over from an
		// interrupted launch. The next launch removes it.
		o.Kind = OpLaunch
		o.Container = Container{}
	case c.Running:
		o.Kind = OpAdopt
	default:
		o.ended(want)
	}
}

// ended chooses the operation for an exited container. A job may exit, but any
// other service must not. A job that could also run forever completes only if
// it was seen to exit on its own, because a host shutdown stops everything.
func (o *Op) ended(want state.Cluster) {
	if completed(want, o.Instance, o.Container) {
		o.Kind = OpComplete
		return
	}
	o.Kind, o.Why = OpFail, exitReason(o.Container)
}

// completed reports whether the exit of a container completes its job or worker.
func completed(want state.Cluster, i state.Instance, c Container) bool {
	clean := c.ExitCode == 0 && !c.OOMKilled && !c.Stopped
	return clean && want.MayComplete(i) && (c.Exited || isJobRun(want, i))
}

// isJobRun reports whether an instance is meant to exit.
func isJobRun(want state.Cluster, i state.Instance) bool {
	s, _ := want.Service(i.Service)
	return i.Role == state.RoleJob || s.Once()
}

// healthFinding returns why an instance fails its health checks, or the zero Finding
// if no failure is known.
func healthFinding(here Local, c Container) Finding {
	if c.Health == HealthUnhealthy {
		return Finding{Why: "its Docker health check is failing"}
	}
	return here.Unhealthy[c.Instance]
}

// ConfirmTimeout limits how long a draining instance keeps serving while some nginx has
// not confirmed a configuration without it. Without a limit, one broken nginx would block
// every stop, and draining instances would pile up.
const ConfirmTimeout = 5 * time.Minute

// drainEnd returns when a draining instance is stopped even if it is still busy. The
// drain time of its own revision starts when every nginx has stopped routing to it.
func drainEnd(c state.Cluster, here Local, i state.Instance) time.Time {
	drain := c.DrainTimeOf(i)
	seen := cmp.Or(here.Seen[i.ID], here.Now)
	switch {
	case i.Address == "":
		return seen.Add(drain)
	case c.Unrouted(i, here.Host):
		return cmp.Or(here.Unrouted[i.ID], seen).Add(drain)
	}
	return seen.Add(max(drain, ConfirmTimeout))
}

// DrainTime returns the drain timeout of a service.
func DrainTime(c state.Cluster, service string) time.Duration {
	s, _ := c.Service(service)
	return cmp.Or(s.Drain, state.DefaultDrain)
}

// diffPartitioned returns the operations for a partitioned host. It only restarts
// exited containers that should be running. Restarting the same container on
// the same host cannot create a duplicate, and nothing else is known with
// enough certainty.
func diffPartitioned(want state.Cluster, here Local) []Op {
	var ops []Op
	for _, c := range here.Containers {
		i, known := want.Instances.Get(c.Instance)
		assignedHere := known && i.Host == here.Host && i.Container == c.ID
		shouldRun := i.Phase == state.Starting || i.Phase == state.Ready
		serves := assignedHere && shouldRun
		switch op := (Op{Instance: i, Container: c}); {
		case !serves:
		case c.Running && c.PID == 0:
			op.Kind = OpInspect
			ops = append(ops, op)
		case here.awaitsOwner(i):
		case c.Running && here.CutOff >= reviveAfter && here.detached(i, c):
			op.Kind = OpRevive
			op.Why = ownerRestarted
			ops = append(ops, op)
		case !c.Running && here.CutOff >= reviveAfter && !isJobRun(want, i) && !completed(want, i, c) && !mayBeReplaced(want, i):
			op.Kind = OpRevive
			op.Why = exitReason(c)
			ops = append(ops, op)
		}
	}
	return ops
}

// exitReason describes how a container exited.
func exitReason(c Container) string {
	if c.OOMKilled {
		return fmt.Sprintf("killed for running out of memory (exit code %d)", c.ExitCode)
	}
	why := fmt.Sprintf("its container stopped with exit code %d", c.ExitCode)
	if c.Stopped {
		why += " after docker stop or docker kill"
	}
	if c.Unseen {
		why += " while the host, Docker or supervisord was down"
	}
	// The container runtime may report an OOM kill after the exit, or never.
	if c.ExitCode == exitKilled && !c.Stopped && !c.Unseen {
		why += ", so it was probably killed for running out of memory"
	}
	return why
}
