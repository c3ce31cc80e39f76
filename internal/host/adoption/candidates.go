package adoption

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Peers queries other hosts by address.
type Peers interface {
	Candidates(ctx context.Context, address string, named map[string]string) ([]state.Candidate, error)
}

// Probe runs a service's health check against a container. address is where
// nginx would reach it, or "" if nowhere. It returns nil if there is no check.
type Probe func(ctx context.Context, s state.Service, f Foreign, address string) error

// Candidates finds containers that could be adopted.
type Candidates struct {
	host    string
	cluster Cluster
	engine  Engine
	probe   Probe
	peers   Peers // nil in a single-host cluster
}

// NewCandidates returns a Candidates for a host.
func NewCandidates(host string, c Cluster, e Engine, probe Probe, p Peers) *Candidates {
	return &Candidates{host, c, e, probe, p}
}

// All returns the containers on all hosts that could be adopted. named maps
// "NAME" or "HOST/NAME" to a service.
func (a *Candidates) All(ctx context.Context, named map[string]string) ([]state.Candidate, error) {
	c, _ := a.cluster.Current()
	if !a.cluster.Connected() {
		return nil, &exchange.Error{Status: http.StatusServiceUnavailable, Message: "this host cannot reach the cluster; run adopt on another host"}
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	var all []state.Candidate
	var failed []string
	for h := range c.Hosts.Values() {
		if h.IsLost() {
			continue
		}
		wg.Go(func() {
			here, err := a.on(ctx, h, named)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, fmt.Sprintf("%s: %v", h.Name, err))
			}
			all = append(all, here...)
		})
	}
	wg.Wait()
	if len(failed) > 0 {
		slices.Sort(failed)
		return nil, &exchange.Error{Status: http.StatusServiceUnavailable, Message: "cannot list the containers on every host: " + strings.Join(failed, "; ")}
	}
	return all, nil
}

func (a *Candidates) on(ctx context.Context, h state.Host, named map[string]string) ([]state.Candidate, error) {
	mine := map[string]string{}
	for ref, service := range named {
		// A name may include its host.
		host, name, with := strings.Cut(ref, "/")
		switch {
		case !with:
			mine[ref] = service
		case host == h.Name:
			mine[name] = service
		}
	}
	if h.Name == a.host || a.peers == nil {
		return a.Here(ctx, mine)
	}
	return a.peers.Candidates(ctx, h.Peer, mine)
}

// Here returns the containers on this host that could be adopted: those that
// docker compose runs for the project, and those in named.
func (a *Candidates) Here(ctx context.Context, named map[string]string) ([]state.Candidate, error) {
	c, _ := a.cluster.Current()
	h, ok := c.Hosts.Get(a.host)
	if !ok {
		return nil, errors.New("this host is not part of the cluster yet")
	}
	found, err := a.engine.Project(ctx, c.Spec.Project)
	if err != nil {
		return nil, err
	}
	var all []state.Candidate
	for _, f := range found {
		if _, byName := named[f.Name]; !f.Running || byName {
			continue
		}
		k, err := a.candidate(ctx, c, h, f.Container, f.Service)
		if errors.Is(err, ErrNoContainer) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	for _, name := range slices.Sorted(maps.Keys(named)) {
		k, err := a.candidate(ctx, c, h, name, named[name])
		if errors.Is(err, ErrNoContainer) {
			// It may be on another host.
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

// candidate inspects one container and checks its health.
func (a *Candidates) candidate(ctx context.Context, c state.Cluster, h state.Host, ref, service string) (state.Candidate, error) {
	f, err := a.engine.Foreign(ctx, ref)
	if err != nil {
		return state.Candidate{}, err
	}
	s, ok := c.Spec.Services[service]
	if !ok {
		return state.Candidate{
			Service: service, Host: h.Name, Container: f.ID, Name: f.Name,
			Image: f.Image, Cannot: fmt.Sprintf("the compose file has no service %q", service),
		}, nil
	}
	k := Judge(c, h, s, f)
	for i := range c.Instances.Values() {
		if i.Container == f.ID {
			k.Adopted = i.Name
			k.Cannot = ""
			return k, nil
		}
	}
	if k.Cannot != "" {
		return k, nil
	}
	if err := a.probe(ctx, s, f, k.Address); err != nil {
		k.Unhealthy = err.Error()
	}
	return k, nil
}
