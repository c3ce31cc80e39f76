package sim

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// This file makes the calls that the command line makes for deploy, up and down.

func dryRun(n *node.Node, c state.Cluster, d exchange.Deploy, up bool) (diff.Diff, error) {
	spec, _, err := n.Releases.Preview(context.Background(), c, d, deploy.Pins{Names: simImages{}, Log: n.Leader.Logger})
	if err != nil {
		return diff.Diff{}, err
	}
	return diff.Deploy(c, spec, diff.Request{Up: up})
}

func stopOfDown(service string) state.Command {
	return state.StopService{Service: service, By: operator, Down: true}
}

func startedByUp(c state.Cluster) []string {
	return state.StartOrder(c.Down(), func(name string) bool { return c.Spec.Services[name].Stateful })
}

// exitCode returns the exit code of a deploy whose release is healthy, or false if the command is still waiting.
func exitCode(n *node.Node, c state.Cluster, waited time.Duration) (code int, exits bool) {
	open := n.Shortfalls(c, waited)
	if len(open) == 0 {
		open = n.BrokenPages(context.Background(), c, waited)
	}
	if slices.ContainsFunc(open, func(s plan.Shortfall) bool { return s.Final }) {
		return 1, true
	}
	return 0, len(open) == 0
}

func (w *world) addVisitor(_ *simHost, p *node.Parts) {
	p.Visit = func(_ context.Context, _ state.Service, i state.Instance) (plan.Visit, error) {
		w.guard.Lock()
		defer w.guard.Unlock()
		b := w.boxes[i.ID]
		switch {
		case !b.answers() || w.machines[b.host].away:
			return plan.Visit{}, errors.New("connection refused")
		case w.failsEveryRequest(w.latest, b):
			return plan.Visit{Path: "/", Status: http.StatusInternalServerError}, nil
		}
		return plan.Visit{Path: "/", Status: http.StatusOK}, nil
	}
}
