package state

import (
	"fmt"
	"iter"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A cluster runs one main project and any number of side projects. The services of a side
// project have qualified names, such as "staging.web", so all projects share the tables that
// are keyed by service. Only the revisions are separate: Cluster.In returns a view of the
// state that has one project's revisions in Spec, Releases and Rollout.

// Project is a side project.
type Project struct {
	Name    string    `json:"name"`
	Created time.Time `json:"created"`
	// Spec, Releases and Rollout are as in Cluster. Read them through Cluster.In.
	Spec     Spec           `json:"spec"`
	Releases Table[Release] `json:"releases,omitzero"`
	Rollout  Rollout        `json:"rollout,omitzero"`
	// Expire is the lifetime of a preview after its last deploy, and Expires is the end of that
	// lifetime. Both are zero for a permanent project.
	Expire  time.Duration `json:"expire,omitempty"`
	Expires time.Time     `json:"expires,omitzero"`
	// Idle is the time without requests after which the project sleeps, or 0 for never.
	Idle time.Duration `json:"idle,omitempty"`
	// Removal is zero until the project is removed.
	Removal ProjectRemoval `json:"removal,omitzero"`
}

// IsPreview reports whether the project expires.
func (p Project) IsPreview() bool { return p.Expire > 0 }

// projectName has no dot or underscore, which separate it from the names of services and volumes.
var projectName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,38}[a-z0-9])?$`)

// CheckProjectName returns an error if a side project cannot have the name.
func CheckProjectName(name string) error {
	if !projectName.MatchString(name) {
		return fmt.Errorf("project %q: expected up to 40 lowercase letters, digits and inner hyphens", name)
	}
	if strings.HasPrefix(name, "0-") {
		// Docker takes the shared gateway's default route from the network whose name sorts first.
		return fmt.Errorf("project %q: names that start with 0- are reserved", name)
	}
	return nil
}

// Qualify returns the cluster-wide name of a project's service. The main project is "".
func Qualify(project, service string) string {
	if project == "" {
		return service
	}
	return project + "." + service
}

// Unqualify is the inverse of Qualify.
func Unqualify(project, service string) string {
	return strings.TrimPrefix(service, Qualify(project, ""))
}

// LocalName returns the service's name in its compose file, which is also its DNS name.
func (s Service) LocalName() string { return Unqualify(s.Project, s.Name) }

// projectView marks a Cluster as the view of a side project, and holds the fields of the main
// project meanwhile.
type projectView struct {
	name     string
	spec     Spec
	releases Table[Release]
	rollout  Rollout
	canary   Canary
	rebuild  Rebuild
}

// Scope returns the side project whose revisions c has, or "" for the main project.
func (c Cluster) Scope() string { return c.view.scope() }

func (v *projectView) scope() string {
	if v == nil {
		return ""
	}
	return v.name
}

// In returns the view of a project, or of the main project for "". A project that does not
// exist has revision 0. The shared tables still have the rows of all projects; see Owns and Only.
// Cluster-wide settings, such as Spec.TLS, are only in the main project's spec.
func (c Cluster) In(project string) Cluster {
	c.switchTo(project)
	return c
}

// Main returns the view of the main project.
func (c Cluster) Main() Cluster { return c.In("") }

// For returns the view of the project that a service or instance belongs to.
func (c Cluster) For(name string) Cluster {
	c.switchTo(c.projectOf(name))
	return c
}

func (c *Cluster) switchTo(project string) {
	main := c.view
	if main.scope() == project {
		return
	}
	if main != nil {
		if c.Spec.Revision > 0 {
			p, _ := c.Projects.Get(main.name)
			p.Name = main.name
			p.Spec = c.Spec
			p.Releases = c.Releases
			p.Rollout = c.Rollout
			c.Projects = c.Projects.Put(p.Name, p)
		}
		c.view = nil
		c.Spec = main.spec
		c.Releases = main.releases
		c.Rollout = main.rollout
		c.Canary = main.canary
		c.Rebuild = main.rebuild
	}
	if project != "" {
		p, _ := c.Projects.Get(project)
		c.view = &projectView{project, c.Spec, c.Releases, c.Rollout, c.Canary, c.Rebuild}
		c.Spec = p.Spec
		c.Releases = p.Releases
		c.Rollout = p.Rollout
		c.Canary = Canary{}
		c.Rebuild = Rebuild{}
	}
}

// ProjectOf returns the side project of a service, an instance's name or ID, or any other key
// that starts with a service name. It returns "" for the main project, whose names may have dots too.
func (c Cluster) ProjectOf(name string) string { return c.projectOf(name) }

func (c *Cluster) projectOf(name string) string {
	prefix, rest, _ := strings.Cut(name, ".")
	// The main project's IDs of instances and tasks, such as "web-1.57", end in a number.
	qualified := strings.Trim(rest, "0123456789") != ""
	if qualified && (prefix == c.view.scope() || c.Projects.tree.get(prefix) != nil) {
		return prefix
	}
	return ""
}

// Owns reports whether a service or instance belongs to the project of this view.
func (c Cluster) Owns(name string) bool { return c.projectOf(name) == c.view.scope() }

// InPreview reports whether a service or instance belongs to a project that expires.
func (c Cluster) InPreview(name string) bool {
	p, _ := c.Projects.Get(c.projectOf(name))
	return p.IsPreview()
}

// scopes returns "" and the sorted names of the side projects.
func (c *Cluster) scopes() []string {
	names := []string{""}
	for row := c.Projects.tree.seek(""); row.next(); {
		names = append(names, row.key)
	}
	if !slices.Contains(names, c.view.scope()) {
		names = append(names, c.view.scope())
	}
	return names
}

// Views iterates over the views of the main project and then of the side projects, in name order.
func (c Cluster) Views() iter.Seq[Cluster] {
	return func(yield func(Cluster) bool) {
		for _, name := range c.scopes() {
			if !yield(c.In(name)) {
				return
			}
		}
	}
}

func (c *Cluster) servicesIn(project string) map[string]Service {
	switch project {
	case c.view.scope():
		return c.Spec.Services
	case "":
		return c.view.spec.Services
	}
	p, _ := c.Projects.Get(project)
	return p.Spec.Services
}

// Service returns the active definition of a service of any project.
func (c Cluster) Service(name string) (Service, bool) {
	s, ok := c.servicesIn(c.projectOf(name))[name]
	return s, ok
}

// Services iterates over the services of all projects, in the order of Views and then by name.
func (c Cluster) Services() iter.Seq2[string, Service] {
	return func(yield func(string, Service) bool) {
		for _, project := range c.scopes() {
			services := c.servicesIn(project)
			for _, name := range slices.Sorted(maps.Keys(services)) {
				if !yield(name, services[name]) {
					return
				}
			}
		}
	}
}

// Generation rises whenever the spec of any project changes. It is a key for caches.
func (c Cluster) Generation() uint64 {
	if c.view != nil {
		return c.view.spec.Revision + c.ProjectChanges
	}
	return c.Spec.Revision + c.ProjectChanges
}

// Only returns the view of a project without the rows of other projects' services. A side
// project also gets only its own events. The result is for reports, never for decisions.
func (c Cluster) Only(project string) Cluster {
	c.switchTo(project)
	if project == "" && c.Projects.Len() == 0 {
		return c
	}
	c.keepServices(c.Owns)
	c.Events = filter(c.Events, func(_ string, e Event) bool { return e.Project == project })
	return c
}

// keepServices drops the rows of all services for which keep is false.
func (c *Cluster) keepServices(keep func(service string) bool) {
	c.Scales, c.Failures, c.Jobs = filterKeys(c.Scales, keep), filterKeys(c.Failures, keep), filterKeys(c.Jobs, keep)
	c.Homes, c.Pairs, c.Progress = filterKeys(c.Homes, keep), filterKeys(c.Pairs, keep), filterKeys(c.Progress, keep)
	c.Suspicions, c.Adoptions = filterKeys(c.Suspicions, keep), filterKeys(c.Adoptions, keep)
	c.BackupLines, c.Tasks = filterKeys(c.BackupLines, keep), filterKeys(c.Tasks, keep)
	c.Archives, c.Pruning, c.Ledgers = filterKeys(c.Archives, keep), filterKeys(c.Pruning, keep), filterKeys(c.Ledgers, keep)
	c.DataHistories = filterKeys(c.DataHistories, keep)
	c.Instances = filter(c.Instances, func(_ string, i Instance) bool { return keep(i.Service) })
	c.Storage = filter(c.Storage, func(_ string, s Storage) bool { return keep(s.Service) })
	c.Backups = filter(c.Backups, func(_ string, b BackupRecord) bool { return keep(b.Service) })
	c.TaskResults = filter(c.TaskResults, func(_ string, r TaskResult) bool { return keep(r.Service) })
}

// DeployTarget selects the project of a deploy, dry run or rollback. The zero value is the main project.
type DeployTarget struct {
	Project string
	Options ProjectOptions
	// Restricted is set for a token that is limited to projects. Its compose files may use only
	// the keys that give no access to a host or to another project.
	Restricted bool
}

// LabelProject is the Docker label that names the side project of a container, network or volume.
const LabelProject = "io.supervisord.project"

// SideProject returns the side project that the spec's services belong to, or "" for the main project.
func (s Spec) SideProject() string {
	for _, service := range s.Services {
		return service.Project
	}
	return ""
}

// OwnedBy returns the volume with the label that allows the removal of a side project to delete it.
func (v Volume) OwnedBy(project string) Volume {
	if project == "" {
		return v
	}
	labels := map[string]string{}
	maps.Copy(labels, v.Labels)
	labels[LabelProject] = project
	v.Labels = labels
	return v
}

// NameOf returns the DNS name of a project's service on this network. It is the name in the
// compose file, unless the service has its qualified name there.
func (a Attachment) NameOf(project, service string) string {
	if slices.Contains(a.Aliases, service) {
		return service
	}
	return Unqualify(project, service)
}

// BackupSettingsOf returns the x-supervisor.backup key of a service's project. A side project
// inherits nothing, not even the daemon's environment.
func (c Cluster) BackupSettingsOf(service string) BackupSettings {
	c = c.For(service)
	settings := c.Spec.Backup
	settings.NoEnvironment = c.view != nil
	return settings
}

// BackedUp returns the services and external databases of all projects that have backups.
func (c Cluster) BackedUp() (names []string) {
	for spec := range c.activeSpecs() {
		names = append(names, spec.BackedUp()...)
	}
	return names
}

// checkBackupNames returns an error if the qualified name of a side project's service is the
// directory in which a target stores the WAL of another service.
func checkBackupNames(next Spec) error {
	for _, name := range next.BackedUp() {
		if other, reserved := strings.CutSuffix(name, ".wal"); reserved {
			return fmt.Errorf("the backups of %s would be in the WAL directory of a service named %s; rename the service", name, other)
		}
	}
	return nil
}
