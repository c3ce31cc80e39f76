package compose

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/docker/go-units"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file checks combinations of keys.

// checkService checks one service in isolation.
func (b *builder) checkService(p place, s state.Service, config types.ServiceConfig) {
	b.checkStateful(p, s)
	b.checkPorts(p, s)
	b.checkReservations(p, s.Container.Resources)
	if s.Autoscale != nil {
		b.checkLimits(p, s)
	}
	if s.Parking != nil {
		checkParking(b.report, p, s)
	}
	if s.Ingress != nil {
		b.checkReachable(p, config)
		b.checkCache(p.child("x-ingress"), s)
		if users := s.Ingress.BasicAuth; strings.HasPrefix(users, "/") {
			if err := b.files.exists(users); err != nil {
				b.path(p.child("x-ingress", "basic_auth"), quotePath(users)+": "+reason(err), "an htpasswd file that nginx can read on every host")
			}
		}
	}
}

func (b *builder) outsideBounds(p place, s state.Service) {
	b.path(p, strconv.Itoa(s.Replicas)+" is outside the x-autoscale range",
		fmt.Sprintf("a number from min %d to max %d, or no replicas key to start at min", s.MinInstances(), s.Autoscale.Max))
}

func (b *builder) checkStateful(p place, s state.Service) {
	if !s.Stateful {
		return
	}
	const why = "the service writes to a volume, host directory or database file, so it runs as a single instance"
	if o := b.root.get("services").get(s.Name).get("deploy").get("update_config").get("order"); o != nil && o.text == "start-first" {
		b.at(p.child("deploy", "update_config", "order"), o, "the service is stateful, so it must run as a single instance", "stop-first")
	}
	switch {
	case s.Autoscale != nil:
		b.path(p.child("x-autoscale"), why, "read-only mounts, x-shared: host on a volume that several instances can write to, or no x-autoscale")
	case s.Replicas > 1:
		b.path(p.child("deploy", "replicas"), strconv.Itoa(s.Replicas)+": "+why, "1, read-only mounts, or x-shared: host on a volume that several instances can write to")
	}
}

// checkPorts rejects published host ports that are too few for all instances.
func (b *builder) checkPorts(p place, s state.Service) {
	most := s.Replicas
	if s.Autoscale != nil {
		most = s.Autoscale.Max
	}
	for _, port := range s.Container.Ports {
		if n := port.Count(); n > 0 && most > n {
			want := "x-ingress, or only the container port"
			if s.Ingress != nil && int(port.Target) == s.Ingress.Port {
				want = "no published port, because nginx forwards requests to all instances with x-ingress"
			}
			b.path(b.portPath(p.child("ports"), port), fmt.Sprintf("host port %s can serve only %d of up to %d instances", port.Published, n, most), want)
		}
	}
}

// checkAddresses rejects a fixed address for more than one instance. It selects
// stop-first updates if an old and a new instance would conflict over a port or
// address.
func (b *builder) checkAddresses(p place, s *state.Service, config types.ServiceConfig) {
	for key, n := range config.Networks {
		if n == nil || (n.Ipv4Address == "" && n.Ipv6Address == "") {
			continue
		}
		if s.Autoscale != nil || s.Replicas > 1 {
			b.path(p.child("networks", key), "a fixed address can serve only one instance", "no address, because other services reach this one by name")
		}
	}
	// Mounted files tie a service to one host, which may have no room for a second instance.
	if len(s.MountedFiles) > 0 && (config.NetworkMode == "host" || s.Placement.MaxPerHost == 1) {
		s.Update.StopFirst = true
	}
	most := s.Replicas
	if s.Autoscale != nil {
		most = s.Autoscale.Max
	}
	if n := s.Container.PerHost(); n > 0 && most >= n && !s.Stateful && !s.Update.StopFirst {
		s.Update.StopFirst = true
		order := p.child("deploy", "update_config", "order")
		if b.root.get("services").get(s.Name).get("deploy").get("update_config").get("order") != nil {
			b.warn(order, "instances cannot share a host port or address, so the old instance stops before the new one starts")
		}
	}
}

// portPath returns the place of the ports entry that publishes port.
func (b *builder) portPath(p place, port state.Port) place {
	v := b.value(p)
	if v == nil {
		return p
	}
	if b.portItems[v] == nil {
		put(&b.portItems, v, portIndex(v))
	}
	for _, key := range []state.Port{{Published: port.Published, Target: port.Target, Protocol: port.Protocol}, {Published: port.Published}} {
		if i, ok := b.portItems[v][key]; ok {
			return p.child(index(i))
		}
	}
	return p
}

// portIndex maps ports to the first item of a ports list that publishes them.
// Items in the long form are indexed by host port only.
func portIndex(list *value) map[state.Port]int {
	first := map[state.Port]int{}
	for i, it := range slices.Backward(list.items) {
		if f := it.get("published"); f != nil {
			first[state.Port{Published: f.text}] = i
		}
		// An invalid item has been reported and publishes nothing.
		configs, _ := types.ParsePortConfig(it.text)
		for _, c := range configs {
			first[state.Port{Published: c.Published, Target: c.Target, Protocol: c.Protocol}] = i
		}
	}
	return first
}

// value returns the value at p, or nil if there is none.
func (b *builder) value(p place) *value {
	v := b.root
	for _, part := range p {
		if next := v.get(part); next != nil {
			v = next
		} else {
			v = v.item(part)
		}
	}
	return v
}

// lacksIngress reports whether a service has no x-ingress, as opposed to an invalid one.
func (r *report) lacksIngress(s state.Service) bool {
	return s.Ingress == nil && !r.isBad(place{"services", s.Name, "x-ingress"})
}

// checkParking rejects parking if a paused instance would stall its clients or
// cause harm.
func checkParking(r *report, p place, s state.Service) {
	at := p.child("x-autoscale", "park")
	if s.Parking.For == 0 {
		at = p.child("x-autoscale", "spares")
	}
	const instead = "neither park nor spares"
	switch {
	case r.lacksIngress(s):
		r.path(at, "parking relies on nginx to detect when an instance is idle", "x-ingress, or "+instead)
	case s.Container.Resources.Memory() == 0:
		r.path(at, "a paused instance holds its memory, and no limit is set", "deploy.resources.limits.memory, or "+instead)
	case s.OneHost:
		r.path(at, "the instances share data, and a paused one may hold a lock on it", instead)
	case slices.ContainsFunc(s.Container.Ports, func(port state.Port) bool { return port.Count() > 0 }):
		r.path(at, "clients of the published ports would hang on a paused instance", "only x-ingress, or "+instead)
	case s.Container.Settings.Privileged:
		r.path(at, "a paused privileged container may hold resources that the host needs", "an unprivileged service, or "+instead)
	case s.Parking.Spares > s.Autoscale.Max-s.Autoscale.Min:
		r.path(p.child("x-autoscale", "spares"), strconv.Itoa(s.Parking.Spares)+" in addition to min "+strconv.Itoa(s.Autoscale.Min)+" exceeds max "+strconv.Itoa(s.Autoscale.Max),
			"at most "+strconv.Itoa(s.Autoscale.Max-s.Autoscale.Min)+", or a higher max")
	}
}

// checkParkedNames rejects parking for a service that others connect to by
// name, unless the name is a stable address, which skips parked instances.
// Docker's DNS still resolves to paused containers, which do not respond.
func checkParkedNames(b *builder, spec state.Spec) {
	callers := b.callers(spec)
	for _, name := range b.serviceNames() {
		if spec.Services[name].Parking == nil || plan.Balanced(spec, name) {
			continue
		}
		for _, other := range callers[name] {
			if other != name {
				b.path(place{"services", name, "x-autoscale"},
					"service "+quote(other)+" connects to "+quote(name)+" by name, and without a stable address that name resolves to paused instances",
					"deploy.endpoint_mode: vip, connections through nginx (x-ingress.hosts), or neither park nor spares")
				break
			}
		}
	}
}

func (b *builder) checkReservations(p place, res state.Resources) {
	at := p.child("deploy", "resources", "reservations")
	if res.MemoryLimit > 0 && res.MemoryReservation > res.MemoryLimit {
		b.path(at.child("memory"), units.BytesSize(float64(res.MemoryReservation))+" exceeds the limit",
			"at most "+units.BytesSize(float64(res.MemoryLimit)))
	}
	if res.CPULimit > 0 && res.CPUReservation > res.CPULimit {
		b.path(at.child("cpus"), fmt.Sprintf("%g exceeds the limit", res.CPUReservation), fmt.Sprintf("at most %g", res.CPULimit))
	}
}

// checkLimits warns if thresholds are relative to the host's resources, because
// other containers then affect them too.
func (b *builder) checkLimits(p place, s state.Service) {
	res := s.Container.Resources
	if s.Autoscale.Bands[autoscale.CPU].Above > 0 && res.CPULimit == 0 {
		b.warn(p.child("x-autoscale", "cpu"), "without deploy.resources.limits.cpus, 100% means all CPUs of the host until an instance saturates with fewer: set it to what an instance can use, such as 1 for a single-threaded application")
	}
	if s.Autoscale.Bands[autoscale.Memory].Above > 0 && res.MemoryLimit == 0 {
		b.warn(p.child("x-autoscale", "memory"), "without deploy.resources.limits.memory, 100% means all memory of the host")
	}
	if b.lacksIngress(s) && needsIngress(*s.Autoscale) {
		b.path(p.child("x-autoscale"), "requests and latency are measured by nginx, which sends no requests to this service", "x-ingress, or cpu, memory or in_flight thresholds")
	}
}

// checkReachable rejects an ingress on networks where Docker publishes no
// ports.
func (b *builder) checkReachable(p place, config types.ServiceConfig) {
	at := p.child("x-ingress")
	if config.NetworkMode == "bridge" || strings.HasPrefix(config.NetworkMode, types.ServicePrefix) {
		return
	}
	if config.NetworkMode != "" {
		b.path(at, "the engine cannot publish ports with network_mode: "+config.NetworkMode, "networks instead")
		return
	}
	for key := range config.Networks {
		if network, ok := b.project.Networks[key]; !ok || !network.Internal {
			return
		}
	}
	b.path(at, "the engine cannot publish ports on networks with internal: true",
		"at least one network for the service that is not internal")
}

// checkSpec checks the services against each other.
func (b *builder) checkSpec(spec state.Spec) {
	b.checkNames(spec)
	b.checkHosts(spec)
	b.checkTLS(spec)
	b.checkHostPorts(spec)
	b.checkDependencies(spec)
	checkParkedNames(b, spec)
	b.checkInternal(spec)
	b.checkSleep(spec)
	b.checkDatabases(spec)
	b.checkStandbys(spec)
	b.checkUnused()
}

var numbered = regexp.MustCompile(`^(.+)-[0-9]+$`)

// checkNames rejects a service whose name could collide with an instance of
// another service.
func (b *builder) checkNames(spec state.Spec) {
	for _, name := range b.serviceNames() {
		m := numbered.FindStringSubmatch(name)
		if m == nil {
			continue
		}
		if _, ok := spec.Services[m[1]]; ok {
			b.key(place{"services", name}, b.root.get("services").get(name),
				"the name conflicts with an instance of service "+quote(m[1]), "another name")
		}
	}
}

func (b *builder) checkHosts(spec state.Spec) {
	b.inheritAccess(spec)
	b.checkNginxPorts(spec)
	owner := map[string]string{}
	var sites []lbconfig.Site
	for _, name := range b.serviceNames() {
		in := spec.Services[name].Ingress
		if in == nil {
			continue
		}
		sites = append(sites, lbconfig.Site{Service: name, Ingress: *in})
		if len(in.Paths) > 0 {
			continue
		}
		for i, host := range in.Hosts {
			key := strings.ToLower(host)
			if other, ok := owner[key]; ok && other != name {
				b.path(place{"services", name, "x-ingress", "hosts", index(i)},
					quote(host)+" is already a hostname of service "+quote(other), "")
				continue
			}
			owner[key] = name
		}
	}
	for _, e := range lbconfig.FieldErrors(lbconfig.CheckParts(sites)) {
		b.path(place{"services", e.Service, "x-ingress"}.child(split(e.Field)...), e.Problem, "")
	}
	checkStatusPage(b.report, spec, sites)
}

// checkHostPorts rejects a host port that is published twice.
func (b *builder) checkHostPorts(spec state.Spec) {
	type taken struct{ ip, owner string }
	ports := map[string][]taken{}
	for _, name := range b.serviceNames() {
		for _, port := range spec.Services[name].Container.Ports {
			if port.Count() != 1 {
				continue
			}
			key := port.Published + "/" + port.Protocol
			for _, t := range ports[key] {
				if covers(t.ip, port.HostIP) || covers(port.HostIP, t.ip) {
					by := "service " + quote(t.owner) + ", and only one container can use a host port"
					if t.owner == name {
						by = "another entry of this service"
					}
					b.path(b.portPath(place{"services", name, "ports"}, port), "host port "+key+" is already published by "+by,
						"another port, or x-ingress to let nginx route requests by hostname or path")
					break
				}
			}
			ports[key] = append(ports[key], taken{port.HostIP, name})
		}
	}
}

// covers reports whether binding a port on ip also binds it on other.
func covers(ip, other string) bool {
	switch ip {
	case "":
		return true
	case "0.0.0.0":
		return !strings.Contains(other, ":")
	case "::":
		return other == "" || strings.Contains(other, ":")
	}
	return ip == other
}

// checkDependencies rejects unknown dependencies and cycles.
func (b *builder) checkDependencies(spec state.Spec) {
	all := b.root.get("services")
	acyclic := map[string]bool{}
	for _, name := range b.serviceNames() {
		at := place{"services", name, "depends_on"}
		for _, d := range spec.Services[name].DependsOn {
			if all.get(d.Service) == nil {
				b.path(b.listed(at, d.Service), "no such service: "+quote(d.Service), "")
			} else if !b.enabled(d.Service) {
				b.path(b.listed(at, d.Service), "service "+quote(d.Service)+" is disabled: none of its profiles is active",
					"required: false, or COMPOSE_PROFILES in .env with one of its profiles")
			}
		}
		if reachesNoCycle(spec, name, acyclic) || len(b.errs) > maxProblems {
			continue
		}
		if circle := findCycle(spec, name); circle != nil {
			b.path(b.listed(at, circle[1]), "services depend on each other in a cycle: "+strings.Join(circle, " → "), "")
		}
	}
}

// reachesNoCycle reports whether all dependency chains from a service end. It
// caches its results in known.
func reachesNoCycle(spec state.Spec, name string, known map[string]bool) bool {
	if _, visited := known[name]; !visited {
		known[name] = false
		known[name] = !slices.ContainsFunc(spec.Services[name].DependsOn, func(d state.Dependency) bool { return !reachesNoCycle(spec, d.Service, known) })
	}
	return known[name]
}

// findCycle returns a dependency cycle through start, or nil if there is none.
func findCycle(spec state.Spec, start string) []string {
	seen := map[string]bool{}
	var walk func(name string) []string
	walk = func(name string) []string {
		for _, d := range spec.Services[name].DependsOn {
			if d.Service == start {
				return []string{name, start}
			}
			if seen[d.Service] {
				continue
			}
			seen[d.Service] = true
			if rest := walk(d.Service); rest != nil {
				return append([]string{name}, rest...)
			}
		}
		return nil
	}
	return walk(start)
}

// checkDatabases rejects duplicate database names. Backups are named after the
// service or external database, so an external database with backups must not
// share a name with any service.
func (b *builder) checkDatabases(spec state.Spec) {
	taken := map[string]bool{}
	for name, s := range spec.Services {
		taken[name] = s.Database != nil
	}
	for i, db := range spec.Databases {
		p := place{"x-supervisor", "databases", index(i)}
		_, service := spec.Services[db.Name]
		switch {
		case taken[db.Name]:
			b.path(p.child("name"), quote(db.Name)+" is already a database", "another name")
		case service && db.Backup != nil:
			b.path(p.child("name"), quote(db.Name)+" is already a service, so their backups would be confused", "another name")
		}
		taken[db.Name] = true
		for _, v := range b.root.get("x-supervisor").get("databases").list() {
			if name := v.get("name"); name != nil && name.text == db.Name && db.Login.Image != "" {
				b.defaultVerify(v.get("backup"), db.Backup)
			}
		}
		b.checkBackup(p.child("backup"), db.Backup)
	}
}

// checkUnused warns about secrets and configs that no service uses.
func (b *builder) checkUnused() {
	if b.project == nil {
		return
	}
	used := map[string]bool{}
	for _, s := range b.project.Services {
		for _, ref := range s.Secrets {
			used["secrets/"+ref.Source] = true
		}
		for _, ref := range s.Configs {
			used["configs/"+ref.Source] = true
		}
	}
	for name := range b.builtWith {
		used["secrets/"+name] = true
	}
	warn := func(kind string, keys []string) {
		for _, key := range keys {
			if !used[kind+"/"+key] {
				b.warn(place{kind, key}, "not used by any service")
			}
		}
	}
	warn("secrets", slices.Sorted(maps.Keys(b.project.Secrets)))
	warn("configs", slices.Sorted(maps.Keys(b.project.Configs)))
}
