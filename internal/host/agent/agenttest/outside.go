package agenttest

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// This file simulates external events that affect an engine and its containers:
// crashes, operators and other programs.

// Crash makes a running container exit with the given code. It returns false if
// the container is not running.
func (e *Engine) Crash(id string, code int) bool { return e.kill(id, code, false) }

// OOM kills a running container as the OOM killer would.
func (e *Engine) OOM(id string) bool { return e.kill(id, 137, true) }

// OOMChild kills a process in a container, which keeps running.
func (e *Engine) OOMChild(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.emit(e.containers[id], agent.Event{Kind: agent.OOM})
}

func (e *Engine) kill(id string, code int, oom bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.containers[id]
	if !ok || !k.Running {
		return false
	}
	e.end(k, code, oom, Outside)
	return true
}

// FailProbes makes every health check fail with err, regardless of its target.
// nil restores normal checks.
func (e *Engine) FailProbes(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.probes = err
}

// SetSick makes a running container fail its health checks, or pass them again.
func (e *Engine) SetSick(id string, sick bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.containers[id]
	if !ok || !k.Running {
		return false
	}
	k.sick = sick
	e.health(k)
	return true
}

// StopByHand runs docker stop on a container that handles the signal and exits with code 0.
func (e *Engine) StopByHand(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.containers[id]
	if !ok || !k.Running {
		return false
	}
	e.emit(k, agent.Event{Kind: agent.Signalled})
	e.later(k, time.Second, func() { e.end(k, 0, false, Outside) })
	return true
}

// StartByHand starts a stopped container, as an operator might.
func (e *Engine) StartByHand(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.containers[id]
	if !ok || k.Running {
		return false
	}
	e.begin(k, Outside)
	return true
}

// RemoveByHand removes a container, even if it is running.
func (e *Engine) RemoveByHand(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, ok := e.containers[id]
	if !ok {
		return false
	}
	if k.Running {
		e.end(k, 137, false, Outside)
	}
	e.drop(k, Outside)
	return true
}

// AddForeign runs a container that does not belong to this cluster and returns
// its ID. address is its published "IP:port", or "" for none.
func (e *Engine) AddForeign(name, address string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.made++
	id := fmt.Sprintf("foreign%06d", e.made)
	k := &container{ID: id, Name: name, Address: address, foreign: true, restart: "unless-stopped"}
	e.containers[id] = k
	k.Running, k.PID, k.StartedAt, k.ended = true, 1000+e.made, time.Now(), make(chan struct{})
	return id
}

// AddOwn runs a container with our labels, like one left behind by a killed
// daemon.
func (e *Engine) AddOwn(l agent.Launch, address string) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.made++
	id := fmt.Sprintf("%s%06d", e.o.Host, e.made)
	k := &container{
		ID: id, Name: l.Name, Instance: l.Instance, Service: l.Service, Revision: l.Revision, Address: address,
		CPULimit: l.Spec.Resources.CPULimit, MemoryLimit: l.Spec.Resources.MemoryLimit, behave: e.o.Behave(l), checked: l.Spec.Healthcheck != nil}
	e.containers[id] = k
	e.begin(k, Outside)
	return id
}

// TakePort makes another program listen on an "IP:port", or release it.
func (e *Engine) TakePort(address string, taken bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if taken {
		e.foreignPorts[address] = true
	} else {
		delete(e.foreignPorts, address)
	}
}

// BreakStreams breaks all event streams.
func (e *Engine) BreakStreams() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.breakStreams()
}

func (e *Engine) breakStreams() {
	for w := range e.watchers {
		close(w.broken)
		delete(e.watchers, w)
	}
}

// Restart takes the engine down for a while, during which streams break and
// calls fail. If live is set, containers keep running (live-restore). Otherwise
// they all exit and stay stopped.
func (e *Engine) Restart(outage time.Duration, live bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.down != nil {
		return
	}
	down := make(chan struct{})
	e.down = down
	e.breakStreams()
	if !live {
		for _, k := range e.containers {
			if k.Running && !k.foreign {
				e.end(k, 0, false, Outside)
				k.staleUntil = time.Time{}
			}
		}
	}
	time.AfterFunc(outage, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.down = nil
		close(down)
	})
}
