package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// RouteBroken means that a route that worked has failed nearly every time since a release.
const RouteBroken Key = "route_broken"

// brokenRoutes reports the routes of a service whose evidence arrived too late to fail the release.
func brokenRoutes(v View, name string) []Problem {
	var worst traffic.Finding
	count := 0
	for _, f := range v.FailingRoutes {
		if f.Service != name || !f.Broken || f.OnTrial(v.Cluster.For(name).Rollout) {
			continue
		}
		if count++; f.After.Failed > worst.After.Failed {
			worst = f
		}
	}
	if count == 0 {
		return nil
	}
	summary := fmt.Sprintf("a route of %s has been failing since revision %d: %s", name, worst.Revision, worst)
	if count > 1 {
		summary += fmt.Sprintf(" (%d routes are affected)", count)
	}
	requests := "supervisord logs nginx --service " + name + " --level error"
	if worst.Routes > 0 {
		summary = fmt.Sprintf("%s has been failing since revision %d: %s", name, worst.Revision, worst)
		requests = "supervisord logs nginx --service " + name
	}
	rollback := v.commandFor(name, fmt.Sprint("rollback ", worst.Good))
	return []Problem{{
		Key: RouteBroken, Severity: state.SeverityError, Subject: AboutService.Subject(name), Summary: summary, Command: rollback,
		Hint: "see the requests with " + requests + ", then deploy a fix or run " + rollback,
	}}
}
