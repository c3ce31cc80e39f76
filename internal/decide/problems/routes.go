package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/decide/plan"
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

// missingFiles returns a single problem for all hosts that cannot copy a service's files from its image.
func missingFiles(v View, name string) []Problem {
	s, _ := v.Cluster.Service(name)
	failures := imagefiles.Failures(v.Cluster, s)
	if len(failures) == 0 {
		return nil
	}
	var hosts []string
	for _, f := range failures {
		hosts = append(hosts, f.Host)
	}
	slices.Sort(hosts)
	first := failures[0]
	return []Problem{{
		Key: FilesMissing, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
		Summary: fmt.Sprintf("%s cannot copy %s from the image of %s: %s", strings.Join(slices.Compact(hosts), ", "), first.Dir, name, first.Error),
		Hint:    "every host needs the image and space for the files; check x-ingress.files[].image_dir, Docker and the disk",
	}}
}

// backendsHint returns the end of a hint about a site's responses, which names the services that could be their hidden
// cause. It is "" if there are none.
func backendsHint(v View, site string) string {
	const most = 3
	backends := plan.UnbalancedBackends(v.Cluster.For(site).Spec, site)
	if len(backends) == 0 {
		return ""
	}
	var names []string
	for _, s := range backends[:min(len(backends), most)] {
		names = append(names, s.Name)
	}
	if len(backends) > 1 {
		return fmt.Sprintf("; the cause may be in %s, whose responses nginx does not see: set x-ingress.internal for each that serves HTTP or gRPC",
			strings.Join(names, " or "))
	}
	return fmt.Sprintf("; the cause may be in %s, whose responses nginx does not see: if it serves HTTP, set %s", names[0], internalKey(backends[0]))
}

// internalKey returns the setting that makes a service internal.
func internalKey(s state.Service) string {
	if s.Ingress != nil || len(s.Container.Expose) != 1 {
		return "x-ingress.internal"
	}
	return "x-ingress: {internal: true, port: " + strings.TrimSuffix(s.Container.Expose[0], "/tcp") + "}"
}

// NameDown means that the load balancer that has a service's names does not work on a host.
const NameDown Key = "name_down"

func names(v View, host string) (all []Problem) {
	down := v.Facts[host].Names
	for _, service := range slices.Sorted(maps.Keys(down)) {
		all = append(all, Problem{
			Key: NameDown, Severity: state.SeverityError, Subject: AboutService.Subject(service),
			Summary: fmt.Sprintf("instances on %s may not reach %s by name, because its load balancer does not work: %s", host, service, down[service]),
			Hint:    "check the daemon's log: journalctl -u supervisord; while the load balancer cannot start, new instances take the name: supervisord restart " + service,
		})
	}
	return all
}

func readyOn(c state.Cluster, service, host string) bool {
	for i := range c.Replicas(service) {
		if i.Host == host && i.Phase == state.Ready {
			return true
		}
	}
	return false
}
