package compose

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// checkStandbys rejects x-database.standby on services that cannot have a standby.
func (b *builder) checkStandbys(spec state.Spec) {
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		if !s.HasStandby() || b.project == nil {
			continue
		}
		p := place{"services", name, "x-database", "standby"}
		if problem, want := standbyObstacle(spec, s, b.serviceNames()); problem != "" {
			b.path(p, problem, want)
		}
	}
}

// standbyObstacle returns why a service cannot have a standby and what is expected instead,
// or empty strings.
func standbyObstacle(spec state.Spec, s state.Service, services []string) (problem, want string) {
	data := spec.DataOf(s.Name)
	named := func(name string) func(state.Attachment) bool {
		return func(a state.Attachment) bool { return slices.Contains(a.Aliases, name) }
	}
	switch {
	case s.Database.Engine != "postgres":
		return "only PostgreSQL can have a standby", "no standby key"
	case s.Once():
		return "a job cannot have a standby", "no standby key"
	case len(data) == 0:
		return "the primary and the standby each need their own storage", "a named volume or a host directory for the data, not on NFS or CIFS"
	case !slices.ContainsFunc(s.Container.Networks, named(s.Name)):
		return "clients must reach the database by its service name", "a compose network instead of network_mode"
	case slices.ContainsFunc(s.Container.Networks, named(s.Container.Settings.Hostname)):
		return "the standby would also answer to the hostname " + quote(s.Container.Settings.Hostname), "no hostname"
	case s.EndpointMode == state.EndpointVIP:
		return "the service's names lead to its primary only", "no deploy.endpoint_mode"
	case s.Ingress != nil:
		return "nginx does not follow a change of the primary", "no x-ingress"
	}
	readOnly := state.ReadOnlyName(s.Name)
	for _, name := range services {
		other := spec.Services[name]
		if name == readOnly || slices.ContainsFunc(other.Container.Networks, named(readOnly)) {
			return "service " + quote(name) + " has the standby's name " + quote(readOnly), "another name or alias"
		}
		at := slices.IndexFunc(data, func(m state.Mount) bool {
			return slices.ContainsFunc(other.Container.Mounts, func(o state.Mount) bool { return o.Contains(m) && m.Contains(o) })
		})
		if at >= 0 && name != s.Name {
			return "service " + quote(name) + " also mounts " + data[at].Place() + ", and would not follow a change of the primary", "storage that only the database mounts"
		}
		if name != s.Name && spec.ShareStorage(s, other) {
			return "service " + quote(name) + " mounts a directory around or inside the database's storage, and would not follow a change of the primary",
				"a separate volume or directory for the database"
		}
	}
	return "", ""
}
