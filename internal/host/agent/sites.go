package agent

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Sites returns a host's load balancer configuration for a state and a cluster
// time: every service with an ingress, with its ready instances on all hosts.
// The generation is the state's index. next is when slow start next changes the
// weights or a wake times out, or zero if neither happens.
func Sites(c state.Cluster, listen []string, status string, now time.Time) (cfg lbconfig.Config, next time.Time) {
	cfg = lbconfig.Config{Generation: c.Index, Listen: listen, Status: status}
	cfg.Frontend = c.Spec.Nginx.Frontend
	if len(c.Spec.Nginx.Listen) > 0 {
		cfg.Listen = c.Spec.Nginx.Listen
	}
	cfg.Reserved = previewDomains(c)
	lists := map[string][]string{}
	for view := range c.Views() {
		lists[view.Scope()] = listPaths(view)
	}
	for name, s := range c.Services() {
		if s.Ingress == nil {
			continue
		}
		servers, cutOff, at := serversOf(c.In(s.Project), s, now)
		sleep, until := sleepOf(c, s, len(servers) > 0, now)
		for _, at := range []time.Time{at, until} {
			if !at.IsZero() && (next.IsZero() || at.Before(next)) {
				next = at
			}
		}
		scale, _ := c.Scales.Get(name)
		cfg.Sites = append(cfg.Sites, lbconfig.Site{
			Service: name, Ingress: *s.Ingress, Servers: servers, Closed: s.Ingress.Maintenance.On || scale.Stopped(),
			Project: s.Project, Sleep: sleep, Hidden: otherListPaths(lists[s.Project], s.Ingress),
			Reserve: append(reserveOf(c, s), cutOff...), Release: cachedRelease(c, s),
		})
	}
	return cfg, next
}

// cachedRelease returns lbconfig.Site.Release. Every service of the project counts, because a site may pass
// its requests on to another.
func cachedRelease(c state.Cluster, s state.Service) string {
	if len(s.Ingress.Static) == 0 {
		return ""
	}
	if c = c.In(s.Project); len(c.Rollout.Services) > 0 || c.Canary.Active() {
		return lbconfig.ReleaseChanging
	}
	// The cache outlives a project or cluster, whose successor has the same revisions.
	r, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	return fmt.Sprintf("%d-%d", c.Spec.Revision, r.At.Unix())
}

// listPaths returns the sorted values of x-ingress.domains.path in a project's services and in the definitions of
// their backends. Every phase counts, so a path is hidden before an instance gets requests.
func listPaths(c state.Cluster) (paths []string) {
	add := func(in *lbconfig.Ingress) {
		if in != nil && in.Domains != nil {
			paths = append(paths, in.Domains.Path)
		}
	}
	for _, s := range c.Spec.Services {
		if s.Ingress == nil {
			continue
		}
		add(s.Ingress)
		for _, i := range backendsOf(c, s) {
			add(ingressOf(c, i))
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// otherListPaths returns the list paths of a site's project, except its own. Any site may run the same application.
func otherListPaths(ofProject []string, in *lbconfig.Ingress) (paths []string) {
	for _, path := range ofProject {
		if in.Domains == nil || in.Domains.Path != path {
			paths = append(paths, path)
		}
	}
	return paths
}

// ingressOf returns the latest ingress that an instance's definition had, or nil. Revisions
// with the same definition can differ in their ingress.
func ingressOf(c state.Cluster, i state.Instance) (in *lbconfig.Ingress) {
	if s, ok := c.ServiceOf(i); ok && s.Hash == i.Revision {
		return s.Ingress
	}
	for r := range c.Releases.Values() {
		if s, ok := r.Spec.Services[i.Service]; ok && s.Hash == i.Revision {
			in = s.Ingress
		}
	}
	return in
}

// previewDomains returns the domains of all declared previews.
func previewDomains(c state.Cluster) (domains []string) {
	if d := c.Spec.Previews; d != nil {
		domains = append(domains, d.Domain)
	}
	for p := range c.Projects.Values() {
		if d := p.Spec.Previews; d != nil {
			domains = append(domains, d.Domain)
		}
	}
	return domains
}

// sleepOf returns the sleep settings of a service's site. until is when they change with time, or zero.
func sleepOf(c state.Cluster, s state.Service, hasServers bool, now time.Time) (sleep lbconfig.Sleep, until time.Time) {
	if !c.MaySleep(s.Name) || !s.WakesByRequest() {
		return sleep, until
	}
	sleep = lbconfig.Sleep{Timeout: s.StartTimeout(), Hold: !hasServers && c.HoldsRequests(s.Name)}
	last, asleep := c.SleepOf(s.Name)
	deadline := last.Since.Add(sleep.Timeout)
	inTime := asleep || now.Before(deadline)
	sleep.Healthy = sleep.Hold && inTime && !c.WakeFailed(s.Name) && !lacksData(c.In(s.Project), s, last)
	if inTime && (sleep.Hold || isStarting(c, s.Name)) {
		sleep.PerInstance = s.InFlightLimit()
		if !asleep {
			until = deadline
		}
	}
	return sleep, until
}

// lacksData reports whether a service, or another that sleeps with it, has its data on a lost host.
func lacksData(c state.Cluster, s state.Service, last state.Sleep) bool {
	for name, other := range c.Spec.Services {
		if name != s.Name && !(last.Project && c.Asleep(name)) {
			continue
		}
		if home, _ := c.Hosts.Get(c.HomeOf(other)); home.IsLost() {
			return true
		}
	}
	return false
}

func isStarting(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Assigned || i.Phase == state.Starting {
			return true
		}
	}
	return false
}

// backendsOf returns the instances that may serve a service's site: its own, and those of
// the services whose host names it takes over. A predecessor that is still in the file
// serves only until the service has a ready instance.
func backendsOf(c state.Cluster, s state.Service) []state.Instance {
	all := slices.Collect(c.Of(s.Name))
	ready := slices.ContainsFunc(all, func(i state.Instance) bool { return i.Phase == state.Ready && i.Role.Routed() && i.Address != "" })
	for _, old := range c.Predecessors(s) {
		if _, remains := c.Spec.Services[old.Name]; !remains || !ready {
			all = slices.AppendSeq(all, c.Replicas(old.Name))
		}
	}
	return all
}

// serversOf returns the backends of a service with their weights.
func serversOf(c state.Cluster, s state.Service, now time.Time) (servers, cutOff []lbconfig.Server, next time.Time) {
	var all []served
	for _, i := range backendsOf(c, s) {
		if i.Phase != state.Ready || !i.Role.Routed() || i.Address == "" || c.IdlesUntilSwap(i) {
			continue
		}
		over := s.Ingress.SlowStart
		if i.Warm() || i.Reinstated {
			over = 0
		}
		steps, due := ramp(now.Sub(i.PhaseAt), over)
		if at := i.PhaseAt.Add(due); due > 0 && (next.IsZero() || at.Before(next)) {
			next = at
		}
		server := lbconfig.Server{Instance: i.Name, Address: i.Address, Canary: i.Role == state.RoleCanary, Definition: i.Revision}
		server.Trial = onTrial(c, s, i)
		all = append(all, served{i, server, steps})
	}
	slices.SortFunc(all, func(a, b served) int {
		return cmp.Or(cmp.Compare(a.server.Instance, b.server.Instance), cmp.Compare(a.server.Address, b.server.Address))
	})
	all, cutOff = byWorkingLinks(c, all)
	weigh(all, c.Canary.Share, scaleOf(*s.Ingress))
	for _, one := range all {
		servers = append(servers, one.server)
	}
	return servers, cutOff, next
}

// Certifier supplies this host's TLS certificates.
type Certifier interface {
	// Certify fills in the TLS parts of a configuration: addresses,
	// certificates and the ACME challenge server. A name without any
	// certificate is omitted, so that only its site keeps its previous
	// configuration.
	Certify(ctx context.Context, c state.Cluster, cfg lbconfig.Config) lbconfig.Config
}

// certified returns cfg with its TLS settings filled in.
func (r *router) certified(ctx context.Context, c state.Cluster, cfg lbconfig.Config) lbconfig.Config {
	if r.Certify == nil {
		return cfg
	}
	return r.Certify.Certify(ctx, c, cfg)
}

// ImageFiles provides this host's copies of the directories that nginx serves from images.
type ImageFiles interface {
	// Resolve sets the directory of each entry of files that has an ImageDir, if this host has the files. It also
	// returns the value for state.Host.Files once nginx has the configuration, or nil if that is not known yet.
	Resolve(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus)
	// Changed receives a value when Resolve would return something else.
	Changed() <-chan struct{}
}

// withImageFiles returns cfg with the directories of this host, and the statuses to report.
func (r *router) withImageFiles(c state.Cluster, cfg lbconfig.Config) (lbconfig.Config, map[string]state.FilesStatus) {
	var statuses map[string]state.FilesStatus
	if r.ImageFiles != nil {
		cfg, statuses = r.ImageFiles.Resolve(c, cfg)
	}
	if h, _ := c.Hosts.Get(r.Host); statuses == nil {
		statuses = h.Files
	}
	return cfg, statuses
}

// withLastResorts gives each site without servers the instances that failed only because their host was
// lost. It omits the unreachable addresses, so that clients do not wait for a host that is really down.
func withLastResorts(cfg lbconfig.Config, c state.Cluster, unreachable []string) lbconfig.Config {
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		if len(site.Servers) > 0 {
			continue
		}
		for i := range c.Replicas(site.Service) {
			if c.IsLastResort(i) && !slices.Contains(unreachable, i.Address) {
				server := lbconfig.Server{Instance: i.Name, Address: i.Address, Definition: i.Revision}
				cfg.Sites[n].Servers = append(cfg.Sites[n].Servers, server)
			}
		}
	}
	return cfg
}

// reserveOf returns the servers that a release holds in reserve for a service.
func reserveOf(c state.Cluster, s state.Service) (servers []lbconfig.Server) {
	for i := range c.Replicas(s.Name) {
		if i.Reserve && !c.OnLostHost(i) {
			servers = append(servers, lbconfig.Server{Instance: i.Name, Address: i.Address, Definition: i.Revision})
		}
	}
	return servers
}

// onTrial reports whether an instance belongs to a canary, or to a release that may still be rolled back.
// c is the view of the service's project.
func onTrial(c state.Cluster, s state.Service, i state.Instance) bool {
	if s.Ingress.Health.IgnoreErrors {
		return false
	}
	if i.Role == state.RoleCanary {
		return true
	}
	if ro := c.Rollout; !ro.Active() || ro.Back || c.AcceptsErrors() {
		return false
	}
	good, retained := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	resized := i.Resizing || !i.ResizedAt.IsZero()
	return retained && !resized && i.Revision == s.Hash && s.Hash != good.Spec.Services[s.Name].Hash
}
