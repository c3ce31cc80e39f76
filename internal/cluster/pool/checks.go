package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file tests that a new machine can do what a peak needs. The leader runs each check by
// sending steps to the machine and to the permanent hosts. No step runs the application.

const (
	// stepTimeout is the timeout for a step that fetches no image, and imageTimeout for the step that does.
	stepTimeout  = 2 * time.Minute
	imageTimeout = 5 * time.Minute
	// connectTimeout is the timeout for reaching a port. It includes the start of the listener.
	connectTimeout = 10 * time.Second
)

// The steps, as they are named between hosts.
const (
	stepDocker  = "docker"
	stepImage   = "image"
	stepListen  = "listen"
	stepConnect = "connect"
)

// CheckEngine runs the containers of the checks.
type CheckEngine interface {
	// TryImage creates a container from an image, and removes it without starting it.
	TryImage(ctx context.Context, image string) error
	// Listen calls use while a container accepts connections at an instance port of the gateway's IP
	// address. The gateway's port accepts connections too.
	Listen(ctx context.Context, gateway netip.AddrPort, use func(instance netip.AddrPort)) error
}

// Checker runs checks and their steps on one host.
type Checker struct {
	Name   string
	Engine CheckEngine
	// Ping checks that Docker responds, and Fetch ensures that it has an image.
	Ping  func(ctx context.Context) error
	Fetch func(ctx context.Context, image string) error
	// Dial opens and closes a TCP connection.
	Dial func(ctx context.Context, address string) error
	// Call runs a step on the host with the given cluster address.
	Call func(ctx context.Context, address string, step peer.CheckStep) error
}

// Run runs a check of a machine, and describes what has passed.
func (h Checker) Run(ctx context.Context, c state.Cluster, machine state.Host, check state.MachineCheck) (detail string, err error) {
	switch check {
	case state.CheckDocker:
		err := h.on(ctx, endOf(machine), peer.CheckStep{Kind: stepDocker})
		return "", hint(err, "check the machine image's daemon.json, and journalctl -u docker on the machine")
	case state.CheckImage:
		image := imageOf(c, machine)
		if image.Image == "" {
			return "the project has no image", nil
		}
		name := cmp.Or(image.Named, image.Image)
		err := h.on(ctx, endOf(machine), peer.CheckStep{Kind: stepImage, Image: image.Image, Source: image.Source()})
		return name, hint(err, "check the machine's disk space and Docker version, and that a permanent host has "+name)
	case state.CheckContainer:
		gateway, ok := plan.Gateway(machine)
		if !ok {
			return "", fmt.Errorf("it publishes its instances on %q, which other hosts cannot reach", machine.Address)
		}
		err := h.on(ctx, endOf(machine), peer.CheckStep{Kind: stepListen, Gateway: gateway})
		return "", hint(err, "check journalctl -u docker on the machine")
	case state.CheckPorts:
		return h.checkPorts(ctx, c, machine)
	}
	return "", fmt.Errorf("unknown check %q", check)
}

func hint(err error, advice string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; %s", err, advice)
}

func endOf(h state.Host) peer.CheckHost { return peer.CheckHost{Name: h.Name, Peer: h.Peer} }

// imageOf returns the container of a service that a peak would start on a machine, or else of any service.
func imageOf(c state.Cluster, machine state.Host) (other state.Container) {
	for _, s := range c.Services() {
		if s.Project != "" {
			continue
		}
		_, against := s.Placement.Against(machine)
		stays := against || c.NeedsPermanentHost(s) || c.Spec.HostDependency(s, c.Spec.HostPool) != ""
		if !stays && !s.Global && !s.Once() && s.SidecarOf() == "" {
			return s.Container
		}
		other = s.Container
	}
	return other
}

// checkPorts connects the machine and each permanent host that is in contact, in both directions.
func (h Checker) checkPorts(ctx context.Context, c state.Cluster, machine state.Host) (detail string, err error) {
	var names []string
	for _, other := range c.PermanentHosts() {
		if other.IsLost() {
			continue
		}
		names = append(names, other.Name)
		// The later steps use the cluster ports, so a closed cluster port must be found first.
		for _, check := range []func(ctx context.Context, from, to state.Host) error{h.reachDaemon, h.reachContainers} {
			if err := check(ctx, other, machine); err != nil {
				return "", err
			}
			if err := check(ctx, machine, other); err != nil {
				return "", err
			}
		}
	}
	return "to and from " + strings.Join(names, ", "), nil
}

func (h Checker) reachDaemon(ctx context.Context, from, to state.Host) error {
	port := peer.CheckPort{Address: to.Peer, Purpose: "the cluster port"}
	return h.on(ctx, endOf(from), peer.CheckStep{Kind: stepConnect, Ports: []peer.CheckPort{port}})
}

func (h Checker) reachContainers(ctx context.Context, from, to state.Host) error {
	gateway, ok := plan.Gateway(to)
	if !ok {
		return fmt.Errorf("%s publishes its instances on %q, which other hosts cannot reach; set its --address", to.Name, to.Address)
	}
	return h.on(ctx, endOf(to), peer.CheckStep{Kind: stepListen, Gateway: gateway, From: endOf(from)})
}

// on runs a step on a host.
func (h Checker) on(ctx context.Context, target peer.CheckHost, step peer.CheckStep) error {
	if target.Name == h.Name {
		return h.Step(ctx, step)
	}
	return h.Call(ctx, target.Peer, step)
}

// Step serves the call peer.Check.
func (h Checker) Step(ctx context.Context, step peer.CheckStep) error {
	timeout := stepTimeout
	if step.Kind == stepImage {
		timeout = imageTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch step.Kind {
	case stepDocker:
		return h.Ping(ctx)
	case stepImage:
		if err := h.Fetch(ctx, step.Source); err != nil {
			return err
		}
		return h.Engine.TryImage(ctx, step.Image)
	case stepListen:
		return h.listen(ctx, step)
	case stepConnect:
		var all sync.WaitGroup
		errs := make([]error, len(step.Ports))
		for n, port := range step.Ports {
			all.Go(func() { errs[n] = h.connect(ctx, port) })
		}
		all.Wait()
		return hint(errors.Join(errs...), "allow this TCP traffic between the hosts in their firewalls and security groups")
	}
	return fmt.Errorf("unknown step %q", step.Kind)
}

// listen publishes the ports of containers, and has step.From, or else this host, connect to them.
func (h Checker) listen(ctx context.Context, step peer.CheckStep) error {
	var unreachable error
	err := h.Engine.Listen(ctx, step.Gateway, func(instance netip.AddrPort) {
		unreachable = h.on(ctx, cmp.Or(step.From, peer.CheckHost{Name: h.Name}), peer.CheckStep{Kind: stepConnect, Ports: []peer.CheckPort{
			{Address: step.Gateway.String(), Purpose: "connections between services"},
			{Address: instance.String(), Purpose: "one of the instance ports 4000 to 32767"},
		}})
	})
	if err != nil {
		err = fmt.Errorf("%s cannot run a container: %w", h.Name, err)
	}
	return errors.Join(unreachable, err)
}

func (h Checker) connect(ctx context.Context, port peer.CheckPort) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	var first error
	for {
		err := h.Dial(ctx, port.Address)
		if err == nil {
			return nil
		}
		if first = cmp.Or(first, err); ctxtime.Sleep(ctx, 500*time.Millisecond) != nil {
			return fmt.Errorf("%s cannot connect to %s (%s): %w", h.Name, port.Address, port.Purpose, cause(first))
		}
	}
}

// cause returns the innermost error, without the address that the net package adds.
func cause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}
