package compose

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/compose-spec/compose-go/v2/types"
	"github.com/supervisord/supervisord/internal/state"
)

// Side describes the side project that a file is parsed for. The services in its Spec have
// qualified names. Problems, warnings and builds use the names in the file.
type Side struct {
	// Name replaces the name key and COMPOSE_PROJECT_NAME.
	Name string
	// Preview is set if the project expires.
	Preview bool
	// Restricted rejects the keys that give access to a host or to another project. Bind mounts must
	// then be stored with the revision, which only Gather does.
	Restricted bool
	// Declared is the declaration that covers a preview, or nil.
	Declared *state.Previews
}

// ignores returns the reason why the key at p does not apply to the project, or "". Such a key is
// dropped before interpolation, so the project needs none of its variables and files.
func (s Side) ignores(p place) string {
	// A top-level extension may hold an anchor for services.
	inService := (len(p) == 3 && p[0] == "services") || (len(p) == 2 && strings.HasPrefix(p[0], "x-"))
	switch key := p[len(p)-1]; {
	case s.Name == "":
	case p[0] == "x-supervisor" && (s.Preview || (len(p) == 2 && key != "backup" && key != "previews")):
		return "cluster settings come from the main project"
	case s.Preview && inService && key == "x-backup":
		return "a preview has no backups"
	case s.Restricted && inService && key == "develop":
		// The loader would resolve its paths on the host.
		return "it applies only to docker compose watch"
	}
	return ""
}

// maxServiceName is the length of the longest name that servicePattern and nginx sites accept.
const maxServiceName = 63

// finishSide converts the spec of a valid file to the spec of a side project.
func (p *parser) finishSide() {
	if p.side.Preview {
		p.omitScheduledJobs()
		p.omitStandbys()
		p.shortenStops()
	}
	p.separateResources()
	if p.side.Declared != nil {
		p.moveHostnames()
	}
	if p.allowlist != nil {
		p.restrictValues()
	}
	services := map[string]state.Service{}
	for name, s := range p.spec.Services {
		s = qualified(p.side.Name, s)
		if len(s.Name) > maxServiceName {
			p.path(place{"services", name}, "the name "+s.Name+" is too long",
				fmt.Sprintf("at most %d characters, including the project's name", maxServiceName))
		}
		services[s.Name] = s
	}
	p.spec.Services = services
	var err error
	if p.spec, err = Rehash(p.spec); err != nil {
		p.path(nil, err.Error(), "")
	}
}

// separateResources keeps the project's networks and volumes apart from those of other projects.
func (p *parser) separateResources() {
	external := map[string]bool{}
	for key, n := range p.spec.Networks {
		p.restrictLabels(place{"networks", key}, n.Labels)
		if n.External {
			external[n.Name] = true
			p.warn(place{"networks", key}, "on an external network, each service has only the name "+p.side.Name+".SERVICE")
		}
	}
	for key, v := range p.spec.Volumes {
		p.restrictLabels(place{"volumes", key}, v.Labels)
	}
	for name, s := range p.spec.Services {
		for n, a := range s.Container.Networks {
			if external[a.Network] {
				s.Container.Networks[n].Aliases = []string{state.Qualify(p.side.Name, name)}
			}
		}
	}
}

// maxPreviewStop limits the drain and the grace period in a preview, because production may be waiting
// for the preview's memory.
const maxPreviewStop = 30 * time.Second

func (p *parser) shortenStops() {
	for name, s := range p.spec.Services {
		if max(s.Drain, s.Container.StopGrace) > maxPreviewStop {
			p.warn(place{"services", name}, "a preview limits stop_grace_period and x-ingress.drain to "+maxPreviewStop.String())
			s.Drain, s.Container.StopGrace = min(s.Drain, maxPreviewStop), min(s.Container.StopGrace, maxPreviewStop)
			p.spec.Services[name] = s
		}
	}
}

// omitScheduledJobs removes the services with x-schedule. Without the key alone, they would run
// with every release.
func (p *parser) omitScheduledJobs() {
	all := p.spec.Services
	for name, s := range all {
		if s.Scheduled() {
			p.warn(place{"services", name, "x-schedule"}, "the service is omitted: a preview runs no scheduled jobs")
			delete(all, name)
		}
	}
	for name, s := range all {
		s.DependsOn = slices.DeleteFunc(s.DependsOn, func(d state.Dependency) bool { return all[d.Service].Name == "" })
		all[name] = s
	}
	if len(all) == 0 {
		p.path(place{"services"}, "a preview runs no scheduled jobs", "at least one service without x-schedule")
	}
}

// omitStandbys removes the standbys, and gives their DNS names to the primaries.
func (p *parser) omitStandbys() {
	for name, s := range p.spec.Services {
		if !s.HasStandby() {
			continue
		}
		readOnly := state.ReadOnlyName(name)
		p.warn(place{"services", name, "x-database", "standby"},
			"ignored: a preview has no standby, so "+readOnly+" resolves to the primary")
		s.Database.Standby = false
		for n, a := range s.Container.Networks {
			s.Container.Networks[n].Aliases = slices.Sorted(slices.Values(append(a.Aliases, readOnly)))
		}
	}
}

// upstreamReference matches the start of a service's upstream in nginx directives, but not a
// path or variable that has the same prefix.
var upstreamReference = regexp.MustCompile(`(://|_pass\s+["']?|\bset\s+\$\w+\s+["']?)service_`)

// qualified qualifies the name of a service and its references to other services. DNS aliases stay as
// they are. It modifies the values that s points to.
func qualified(project string, s state.Service) state.Service {
	s.Name = state.Qualify(project, s.Name)
	s.Project = project
	for n, d := range s.DependsOn {
		s.DependsOn[n].Service = state.Qualify(project, d.Service)
	}
	if owner := s.SidecarOf(); owner != "" {
		s.Container.Networks[0].Network = types.ServicePrefix + state.Qualify(project, owner)
	}
	if s.Database != nil {
		s.Database.Name = s.Name
	}
	if m := s.OwnMetric; m != nil && m.In != "" {
		m.In = state.Qualify(project, m.In)
	}
	if in := s.Ingress; in != nil {
		in.Directives.Text = upstreamReference.ReplaceAllString(in.Directives.Text, "${0}"+state.Qualify(project, ""))
	}
	return s
}

// HostPaths returns the sorted host paths that a side project's containers, nginx and backups would use.
func HostPaths(spec state.Spec) []string {
	paths := []string{spec.Backup.Identity, spec.Backup.S3Credentials}
	for _, v := range spec.Volumes {
		paths = append(paths, v.Options["device"])
	}
	for _, s := range spec.Services {
		for _, m := range s.Container.Mounts {
			if m.Type == "bind" && m.Copy.ID == "" {
				paths = append(paths, m.Source)
			}
		}
		if s.Ingress != nil {
			for _, served := range s.Ingress.Own.Files {
				paths = append(paths, served.Dir)
			}
		}
	}
	slices.Sort(paths)
	return slices.DeleteFunc(paths, func(path string) bool { return !strings.HasPrefix(path, "/") })
}
